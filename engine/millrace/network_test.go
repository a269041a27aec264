package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/trust"
)

// afar runs work as a command does, but connects to a local server whatever the address is.
func afar(server string, work func(context.Context, *cluster) error, flags ...string) error {
	var c cluster
	cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	c.addFlags(cmd, "")
	cmd.RunE = c.runs(func(ctx context.Context, _ *cobra.Command, _ []string) error {
		c.client.Transport.(*http.Transport).DialContext = func(ctx context.Context, kind, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, kind, server)
		}
		return work(ctx, &c)
	})
	cmd.SetArgs(flags)
	return cmd.Execute()
}

func TestTokenInClearNeedsInsecure(t *testing.T) {
	t.Parallel()
	node := startCluster(t, 1).nodes[1].web.Handler
	var arrived atomic.Bool
	server := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			arrived.Store(true)
		}
		node.ServeHTTP(w, r)
	})
	status := func(ctx context.Context, c *cluster) error { return c.statuses(ctx, c.at[0], new(budget)).err }
	groups := func(ctx context.Context, c *cluster) error {
		_, err := c.inGroup(1).groupsHeld(ctx, &view{address: c.at[0]})
		return err
	}
	for flags, sent := range map[string]bool{
		"--at 192.0.2.1:8001": false, "--at http://[2001:db8::1]": false, "--at 192.0.2.1:8001 --insecure": true,
		"--at localhost:8001": true, "--at [::1]:8001": true, "--at 0.0.0.0:8001": true,
	} {
		arrived.Store(false)
		if err := afar(server, status, strings.Fields(flags)...); err != nil {
			t.Errorf("%s: the status fails: %v", flags, err)
		}
		err := afar(server, groups, strings.Fields(flags)...)
		if arrived.Load() != sent || (err == nil) != sent || (err != nil && !strings.Contains(err.Error(), "--insecure")) {
			t.Errorf("%s: the token was sent: %t, want %t; %v", flags, arrived.Load(), sent, err)
		}
	}
}

func TestLoopbackNameStaysOnLoopback(t *testing.T) {
	t.Parallel()
	for to, allowed := range map[string]bool{"127.0.1.1:1": true, "[::1]:1": true, "192.0.2.1:1": false, "[fe80::1%eth0]:1": false} {
		if err := onlyLoopback("tcp", to, nil); (err == nil) != allowed {
			t.Errorf("%s: %v, want it allowed: %t", to, err, allowed)
		}
	}
}

// ownHTTPS serves a handler as a program with its own certificate does. It returns the address, and
// a file with the authority.
func ownHTTPS(t *testing.T, handler http.Handler) (address, authority string) {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	authority = filepath.Join(t.TempDir(), "authority.pem")
	if err := os.WriteFile(authority, trust.PEM("CERTIFICATE", server.Certificate().Raw), 0o600); err != nil {
		t.Fatal(err)
	}
	return server.Listener.Addr().String(), authority
}

func TestProgramsOwnHTTPS(t *testing.T) {
	t.Parallel()
	address, ca := ownHTTPS(t, http.StripPrefix("/ops", startCluster(t, 1).nodes[1].web.Handler))
	address += "/ops"
	millrace(t, 0, "backup", filepath.Join(t.TempDir(), "backup"), "--at", address, "--ca", ca)
	millrace(t, 0, "lift-floor", "--at", "https://"+address+"/", "--ca", ca)
	// The system's authorities don't know this server.
	if _, says := millrace(t, exitFailed, "status", "--at", "https://"+address); !strings.Contains(says, "certificate") {
		t.Errorf("without --ca, status says %q", says)
	}
	// The certificate is valid for example.com, but not for example.org.
	for host, valid := range map[string]bool{"example.com": true, "example.org": false} {
		err := afar(strings.TrimSuffix(address, "/ops"), func(ctx context.Context, c *cluster) error {
			_, err := c.groupsHeld(ctx, &view{address: c.at[0]})
			return err
		}, "--at", "https://"+host+"/ops", "--ca", ca)
		if (err == nil) != valid {
			t.Errorf("as %s: %v, want success: %t", host, err, valid)
		}
	}
	for want, flags := range map[string][]string{
		"other flags ask for TLS": {"--at", "http://" + address, "--ca", ca},
		`--ca "nowhere": `:        {"--at", address, "--ca", "nowhere"},
		`--at has "ftp://a:1"`:    {"--at", "ftp://a:1"},
	} {
		if _, says := millrace(t, exitUsage, append(flags, "status")...); !strings.Contains(says, want) {
			t.Errorf("with %q, status says %q, want %q", flags, says, want)
		}
	}
}

// TestSchemeOfAMember: its URL can turn TLS on, but not off.
func TestSchemeOfAMember(t *testing.T) {
	t.Parallel()
	member, _ := ownHTTPS(t, http.NotFoundHandler())
	for scheme, want := range map[string]string{"https": "certificate", "http": "if it requires TLS"} {
		const status = `{"cluster": "a", "node": 1, "role": "leader", "members": [{"id": 1}, {"id": 2, "admin": %q, "data": "%s://%[1]s/"}]}`
		first := fake(t, fmt.Sprintf(status, member, scheme), nil)
		if out, _ := millrace(t, 0, "status", "--json", "--at", first); !strings.Contains(out, want) {
			t.Errorf("of a member with %s, status prints %s, want %q", scheme, out, want)
		}
	}
	n := network{allTLS: true}
	n.noteMember(&admin.Member{Admin: member, Data: "http://" + member})
	if got := n.schemeOf(member); got != "https" {
		t.Errorf("although the flags ask for TLS, the scheme is %s", got)
	}
}
