package trust

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// shown returns the certificates that a node shows when it accepts a connection and when it dials.
func shown(t *testing.T, c *Credentials, a *Authority) (accepting, dialing *x509.Certificate) {
	t.Helper()
	see := func(to **x509.Certificate) *tls.Config {
		other := must[*Issued](t)(a.Issue(cluster, 2)).Config(a)
		other.InsecureSkipVerify, other.ClientAuth = true, tls.RequireAnyClientCert
		other.VerifyConnection = func(s tls.ConnectionState) error { *to = s.PeerCertificates[0]; return nil }
		return other
	}
	if accepted, dialed := shake(t, c.Server(Peer), see(&accepting)); accepted != nil || dialed != nil {
		t.Fatalf("node 1 accepts: %v, %v", accepted, dialed)
	}
	if accepted, dialed := shake(t, see(&dialing), c.Client()); accepted != nil || dialed != nil {
		t.Fatalf("node 1 dials: %v, %v", accepted, dialed)
	}
	return accepting, dialing
}

// TestFunctionsComeBeforeCertificates: a node shows the same certificate on both sides, even if the
// program sets only one of the functions, and after the first of Certificates has expired.
// Certificates are used when a function returns none.
func TestFunctionsComeBeforeCertificates(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	first, newer := must[*Issued](t)(a.Issue(cluster, 1)), must[*Issued](t)(a.Issue(cluster, 1))
	old := must[*Issued](t)(a.Issue(cluster, 1, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	}))
	web := must[*Issued](t)(a.Issue("another", 1))
	type get = func() (*tls.Certificate, error)
	returns := func(i *Issued) get {
		own := i.Config(a).Certificates[0]
		own.Leaf = nil
		return func() (*tls.Certificate, error) { return &own, nil }
	}
	accept := func(c *tls.Config, f get) {
		c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f() }
	}
	dial := func(c *tls.Config, f get) {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return f() }
	}
	for name, c := range map[string]struct {
		fixed  *Issued
		change func(*tls.Config)
		want   *Issued
		says   string
	}{
		"no function":    {first, func(*tls.Config) {}, first, ""},
		"both":           {first, func(c *tls.Config) { accept(c, returns(newer)); dial(c, returns(newer)) }, newer, ""},
		"both, later":    {old, func(c *tls.Config) { accept(c, returns(newer)); dial(c, returns(newer)) }, newer, ""},
		"one, to accept": {first, func(c *tls.Config) { accept(c, returns(newer)) }, newer, ""},
		"one, to dial":   {first, func(c *tls.Config) { dial(c, returns(newer)) }, newer, ""},
		"one, to dial, which looks at what is asked for": {first, func(c *tls.Config) {
			c.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				own, _ := returns(newer)()
				return own, r.SupportsCertificate(own)
			}
		}, newer, ""},
		"one, to accept, which looks at what is offered": {first, func(c *tls.Config) {
			c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				own, _ := returns(newer)()
				return own, hello.SupportsCertificate(own)
			}
		}, newer, ""},
		"none is returned": {first, func(c *tls.Config) {
			accept(c, func() (*tls.Certificate, error) { return nil, nil })
		}, first, "no certificate"},
		"it fails": {first, func(c *tls.Config) {
			dial(c, func() (*tls.Certificate, error) { return nil, errors.New("no vault") })
		}, first, "no vault"},
		"that of a web server": {first, func(c *tls.Config) { accept(c, returns(web)) }, first, "another"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log bytes.Buffer
			base := c.fixed.Config(a)
			c.change(base)
			one := must[*Credentials](t)(Open(Source{Config: base}, cluster, 1, slog.New(slog.NewTextHandler(&log, nil))))
			accepting, dialing := shown(t, one, a)
			if !accepting.Equal(c.want.Certificate) || !dialing.Equal(c.want.Certificate) {
				t.Errorf("shows the expected certificate when it accepts: %t; when it dials: %t", accepting.Equal(c.want.Certificate), dialing.Equal(c.want.Certificate))
			}
			if n := strings.Count(log.String(), "\n"); c.says == "" && n != 0 || c.says != "" && (n != 1 || !strings.Contains(log.String(), c.says)) {
				t.Errorf("log, want one line with %q, or none:\n%s", c.says, log.String())
			}
			if one.Look(); strings.Contains(log.String(), "expire") {
				t.Errorf("the log warns of a certificate that is no longer used:\n%s", log.String())
			}
		})
	}
}

// TestFunctionThatNeedsAConnection: a function that panics without a connection doesn't prevent the
// use of Certificates.
func TestFunctionThatNeedsAConnection(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	base := configBy(t, a, 1)
	var from net.Addr
	newer := configBy(t, a, 1).Certificates[0]
	base.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		from = hello.Conn.RemoteAddr()
		return &newer, nil
	}
	accepting, dialing := shown(t, must[*Credentials](t)(Open(Source{Config: base}, cluster, 1, quiet)), a)
	if from == nil || !accepting.Equal(newer.Leaf) || !dialing.Equal(base.Certificates[0].Leaf) {
		t.Errorf("asked from %v", from)
	}
}

// TestFunctionsWithoutCertificates: without Certificates, the function's certificate is shown, or
// its error returned.
func TestFunctionsWithoutCertificates(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	base := configBy(t, a, 1)
	base.Certificates = nil
	base.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, nil }
	base.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, nil }
	one := must[*Credentials](t)(Open(Source{Config: base}, cluster, 1, quiet))
	two := must[*Credentials](t)(Open(Source{Config: configBy(t, a, codec.NodeID(2))}, cluster, 2, quiet))
	if accepted, _ := shake(t, one.Server(Peer), two.Client()); accepted == nil || !strings.Contains(accepted.Error(), "no certificate") {
		t.Errorf("node 1 accepts: %v", accepted)
	}
	if found, err := one.Client().GetClientCertificate(&tls.CertificateRequestInfo{}); found != nil || err == nil || !strings.Contains(err.Error(), "no certificate") {
		t.Errorf("node 1 dials with %v: %v", found, err)
	}
}
