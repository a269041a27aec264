package trust

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// CheckClient returns an error unless the client of a connection has any role in the cluster.
// Another server has accepted that connection, perhaps by other authorities, so this repeats the
// checks of [Credentials.Server]. The handshake only proves that the client has the key.
func (c *Credentials) CheckClient(s *tls.ConnectionState) (err error) {
	if s == nil || len(s.PeerCertificates) == 0 {
		return errors.New("it has no certificate")
	}
	server := c.Server(Anyone)
	if choose := server.GetConfigForClient; choose != nil {
		// The hello is gone. If the program's function needs more of it, the fixed authorities apply.
		chosen, _ := withoutConnection("GetConfigForClient", func() (*tls.Config, error) {
			return choose(&tls.ClientHelloInfo{ServerName: s.ServerName, SupportedVersions: []uint16{s.Version}})
		})
		server = cmp.Or(chosen, server)
	}
	own := *s
	own.VerifiedChains = nil
	if server.ClientAuth == tls.RequireAndVerifyClientCert { // otherwise the program's hooks verify it
		authorities := &tls.Config{RootCAs: server.ClientCAs, Time: server.Time}
		if own.VerifiedChains, err = verify(s.PeerCertificates, authorities, x509.ExtKeyUsageClientAuth); err != nil {
			return err
		}
	}
	return callHooks(server, &own)
}

// callHooks calls the verification hooks of a configuration, as a handshake does.
func callHooks(config *tls.Config, s *tls.ConnectionState) error {
	if config.VerifyPeerCertificate != nil {
		var raw [][]byte
		for _, link := range s.PeerCertificates {
			raw = append(raw, link.Raw)
		}
		if err := config.VerifyPeerCertificate(raw, s.VerifiedChains); err != nil {
			return err
		}
	}
	if config.VerifyConnection != nil {
		return config.VerifyConnection(*s)
	}
	return nil
}
