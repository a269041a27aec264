package node

import (
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/trust"
)

func newAuthority(t *testing.T, name string) *trust.Authority {
	t.Helper()
	a, err := trust.NewAuthority(name)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// identityOf writes the certificate of a node, or, for 0, a client, its key, its authority and
// others into one file.
func identityOf(t *testing.T, by *trust.Authority, node codec.NodeID, others ...*trust.Authority) string {
	t.Helper()
	i, err := by.Issue("by-hand", node)
	if err != nil {
		t.Fatal(err)
	}
	s, err := i.Write(t.TempDir(), "own", by)
	if err != nil {
		t.Fatal(err)
	}
	var whole []byte
	for _, part := range []string{s.Certificate, s.Key, s.Authorities} {
		data, err := os.ReadFile(part)
		if err != nil {
			t.Fatal(err)
		}
		whole = append(whole, data...)
	}
	for _, o := range others {
		whole = append(whole, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: o.Certificate.Raw})...)
	}
	file := filepath.Join(t.TempDir(), "identity.pem")
	if err := os.WriteFile(file, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestNodesWithTLS: a client with a certificate is served as any other, and nobody else is.
func TestNodesWithTLS(t *testing.T) {
	t.Parallel()
	own, other := newAuthority(t, "own"), newAuthority(t, "another")
	_, addresses := startNodes(t, 3, setting.StoreMemory, func(c *Config) {
		file := identityOf(t, own, c.Node)
		c.Certificate, c.Key, c.Authorities = file, file, file
	})
	client := identityOf(t, own, 0)
	if d, err := Describe(t.Context(), addresses, client); err != nil || d.Net != setting.NetTLS {
		t.Errorf("described as %+v, %v", d, err)
	}
	s := scenario(3, 8, 32, setting.StoreMemory)
	s.Connect, s.Net = true, setting.NetTLS
	c, err := Connect(t.Context(), s, addresses, client)
	if err != nil {
		t.Fatal(err)
	}
	r := startLoad(t, c, s)
	r.more()
	v, _, err := r.finish()
	proven(t, v, err)

	for name, identity := range map[string]string{"a plain client": "", "one by another authority": identityOf(t, other, 0)} {
		if _, err := Describe(t.Context(), addresses, identity); err == nil {
			t.Errorf("%s is served", name)
		}
	}
	var refused *setting.ValueError
	if _, err := Describe(t.Context(), addresses, identityOf(t, own, 1)); !errors.As(err, &refused) || !strings.Contains(err.Error(), "/client") {
		t.Errorf("a node as a client: %v, want an error that names what a client has", err)
	}
}
