package trust

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// A program's tls.Config may contain functions that return a certificate for each connection, as
// well as fixed Certificates. crypto/tls always calls GetClientCertificate, but GetCertificate only
// if the client names a host, which nodes don't, or if there are no Certificates. A node would then
// show the new certificate when it dials and the old one when it accepts, and lose its peers when
// the old one expires. Here both sides follow one rule: first the function, then Certificates.

const fallbackInterval = time.Minute

// chooses reports whether functions of the program return certificates.
func chooses(base *tls.Config) bool {
	return base.GetCertificate != nil || base.GetClientCertificate != nil
}

// chosenToAccept returns the GetCertificate to use for such a program. If GetClientCertificate is
// its only function, that serves both sides.
func (c *Credentials) chosenToAccept(base *tls.Config) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	get := base.GetCertificate
	if get == nil {
		get = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return withoutConnection("GetClientCertificate", func() (*tls.Certificate, error) {
				return base.GetClientCertificate(&tls.CertificateRequestInfo{SignatureSchemes: hello.SignatureSchemes, Version: tls.VersionTLS13})
			})
		}
	}
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		found, err := get(hello)
		return c.orFixed(base, found, err)
	}
}

// chosenToDial returns the corresponding GetClientCertificate.
func (c *Credentials) chosenToDial(base *tls.Config) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	get := base.GetClientCertificate
	if get == nil {
		get = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return withoutConnection("GetCertificate", func() (*tls.Certificate, error) {
				return base.GetCertificate(&tls.ClientHelloInfo{SignatureSchemes: request.SignatureSchemes, SupportedVersions: []uint16{tls.VersionTLS13}})
			})
		}
	}
	return func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		found, err := get(request)
		return c.orFixed(base, found, err)
	}
}

// withoutConnection calls a function that was written for the other side of a handshake. It may
// panic, because the connection and the context are missing.
func withoutConnection[T any](name string, get func() (*T, error)) (found *T, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			found, err = nil, fmt.Errorf("%s panicked; as the only function it is called for incoming and outgoing connections: %v", name, cause)
		}
	}()
	return get()
}

// orFixed returns the certificate from a function. If the function failed, or returned a
// certificate for another name, as in a configuration shared with a web server, it returns the
// first of Certificates.
func (c *Credentials) orFixed(base *tls.Config, found *tls.Certificate, err error) (*tls.Certificate, error) {
	if err == nil {
		err = c.isOwn(found)
	}
	switch {
	case err == nil:
		return found, nil
	case len(base.Certificates) > 0:
		c.reportFixed(err)
		return &base.Certificates[0], nil
	case found != nil && len(found.Certificate) > 0:
		return found, nil // the other side refuses it and says why
	}
	return nil, err
}

// isOwn returns an error unless a certificate identifies this side.
func (c *Credentials) isOwn(found *tls.Certificate) error {
	if found == nil || len(found.Certificate) == 0 {
		return errors.New("it returned no certificate")
	}
	leaf := found.Leaf
	if leaf == nil {
		var err error
		if leaf, err = x509.ParseCertificate(found.Certificate[0]); err != nil {
			return err
		}
	}
	if p := PartyOf(leaf, c.cluster); !p.Speaks(c.node) {
		return fmt.Errorf("%s, want the URI %s among its subject alternative names", names(leaf), wantedName(c.cluster, c.node))
	}
	return nil
}

// reportFixed logs that a function returned no usable certificate. It may be called for every
// connection.
func (c *Credentials) reportFixed(err error) {
	now := time.Now().UnixNano()
	if last := c.fixedAt.Load(); (last == 0 || now-last >= int64(fallbackInterval)) && c.fixedAt.CompareAndSwap(last, now) {
		c.log.Warn("TLS.Config's function returned no certificate for this node; using the first of its Certificates; "+
			"correct the function", "error", err)
	}
}
