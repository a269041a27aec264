package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/trust"
)

func authority(t *testing.T) *trust.Authority {
	t.Helper()
	a, err := trust.NewAuthority("of this test")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// wrongToken returns a file with a token that no node accepts.
func wrongToken(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("not-the-token-of-these-tests"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestCertificates: operators and nodes of the cluster are admitted, and clients only to the status.
func TestCertificates(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(c *running) { c.signs = authority(t) })
	c.flags = append(c.flags, "--token-file", wrongToken(t)) // so that only the certificate counts
	client := c.flags
	c.start(4)
	c.do("add", "4="+c.peer(4))
	backup := filepath.Join(c.dir, "backup")
	c.do("backup", backup)
	c.do("restore", backup)
	node := c.certificate(2)
	c.flags = []string{"--cert", node.Certificate, "--key", node.Key, "--ca", node.Authorities, "--token-file", wrongToken(t)}
	c.do("transfer", "2")

	issued, err := c.signs.Issue(c.name, 0)
	if err != nil {
		t.Fatal(err)
	}
	monitoring, err := issued.Write(t.TempDir(), "client", c.signs)
	if err != nil {
		t.Fatal(err)
	}
	c.flags = []string{"--cert", monitoring.Certificate, "--key", monitoring.Key, "--ca", monitoring.Authorities, "--token-file", wrongToken(t)}
	c.do("status")
	if _, says := c.ends(exitUsage, "transfer", "1"); !strings.Contains(says, "want an operator's") {
		t.Errorf("with a client's certificate, transfer says %q", says)
	}

	refused := func(want string, flags ...string) {
		t.Helper()
		c.flags = flags
		if _, says := c.ends(exitFailed, "status"); !strings.Contains(says, want) {
			t.Errorf("with %q, status says %q, want %q", flags, says, want)
		}
	}
	refused("if it requires TLS, set --cert, --key and --ca")
	for name, by := range map[string]*trust.Authority{"others": c.signs, "orders": authority(t)} {
		own, err := by.Issue(name, 0)
		if err != nil {
			t.Fatal(err)
		}
		files, err := own.Write(t.TempDir(), "client", by, c.signs)
		if err != nil {
			t.Fatal(err)
		}
		want := "tls: "
		if name == "others" {
			want = "the certificate is for another node or client"
		}
		refused(want, "--cert", files.Certificate, "--key", files.Key, "--ca", files.Authorities)
	}

	plain := startCluster(t, 1)
	plain.flags = client
	if _, says := plain.ends(exitFailed, "status"); !strings.Contains(says, "HTTP response to HTTPS client") {
		t.Errorf("of a server without TLS, status says %q", says)
	}
	for want, flags := range map[string][]string{
		"--cert is missing": {"--key", client[3]},
		fmt.Sprintf("--cert %q: it contains no", client[3]): {"--cert", client[3]},
		fmt.Sprintf("--key %q: it contains no", client[1]):  {"--cert", client[1]},
		`--ca "nowhere": ` + notFound():                     {"--cert", client[1], "--key", client[3], "--ca", "nowhere"},
	} {
		plain.flags = flags
		if _, says := plain.ends(exitUsage, "status"); !strings.Contains(says, want) {
			t.Errorf("with %q, status says %q, want %q", flags, says, want)
		}
	}
}
