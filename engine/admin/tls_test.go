package admin

import (
	"crypto/x509"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/trust"
)

// TestNewCertificates: files that are replaced while the program runs are used for the next
// connection.
func TestNewCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority, err := trust.NewAuthority("of this test")
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		write := func() (*trust.Issued, trust.Source) {
			own, err := authority.Issue("orders", 1)
			if err != nil {
				t.Fatal(err)
			}
			files, err := own.Write(dir, "node", authority)
			if err != nil {
				t.Fatal(err)
			}
			return own, files
		}
		_, files := write()
		cfg := engine.Config{NodeID: 1, ClusterID: "orders", TLS: &engine.TLS{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities}}
		served, err := TLS(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			newer, _ := write()
			time.Sleep(lookInterval) // virtual
			now, err := served.GetConfigForClient(nil)
			if err != nil {
				t.Fatal(err)
			}
			if !now.Certificates[0].Leaf.Equal(newer.Certificate) {
				t.Error("the server shows an old certificate")
			}
		}
	})
	if _, err := TLS(engine.Config{NodeID: 1, ClusterID: "orders"}); err == nil {
		t.Error("TLS without certificates returns no error")
	}
	if _, err := TLS(engine.Config{NodeID: 2, ClusterID: "orders", TLS: &engine.TLS{Certificate: "nowhere"}}); err == nil {
		t.Error("TLS with files that don't exist returns no error")
	}
}

// TestCertificateForAnyNode: a node that draws its ID has a certificate without one, which its
// server shows.
func TestCertificateForAnyNode(t *testing.T) {
	authority, err := trust.NewAuthority("of this test")
	if err != nil {
		t.Fatal(err)
	}
	own, err := authority.Issue("orders", 1, func(c *x509.Certificate) { c.URIs = []*url.URL{trust.AnyName("x", "orders")} })
	if err != nil {
		t.Fatal(err)
	}
	files, err := own.Write(t.TempDir(), "node", authority)
	if err != nil {
		t.Fatal(err)
	}
	certificates := engine.TLS{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities}
	if _, err := TLS(engine.Config{ClusterID: "orders", TLS: &certificates}); err != nil {
		t.Error(err)
	}
	if _, err := ClientTLS(certificates); err != nil {
		t.Error(err)
	}
}
