package engine

import (
	"crypto/tls"
	"errors"

	"github.com/millrace/millrace/engine/internal/optional"
)

// CheckCertificate returns an error unless the client of a connection to one of the program's
// servers has the certificate of a node or client of this cluster. It verifies the certificate by
// [Config].TLS, whichever authorities that server trusts. Without Config.TLS it always fails.
func (r *Raft) CheckCertificate(s *tls.ConnectionState) error { return r.owner.checkCertificate(s) }

// CheckCertificate is [Raft.CheckCertificate] for a host.
func (h *Host) CheckCertificate(s *tls.ConnectionState) error { return h.checkCertificate(s) }

func (o *owner) checkCertificate(s *tls.ConnectionState) error {
	checker, ok := o.transport.(optional.CertificateChecker)
	if !ok {
		return errors.New("the node has its own Transport, so it trusts no authority")
	}
	return checker.CheckCertificate(s)
}
