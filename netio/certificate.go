package netio

import (
	"crypto/tls"
	"errors"
)

// CheckCertificate returns an error unless the client of a connection to one of the program's own
// servers is a node, client or operator of the cluster, by the current authorities of [Config].TLS.
func (t *TCP) CheckCertificate(s *tls.ConnectionState) error {
	if t.trust == nil {
		return errors.New("the node has no TLS, so it trusts no authority")
	}
	return t.trust.CheckClient(s)
}
