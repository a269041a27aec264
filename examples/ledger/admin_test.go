package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/examples/ledger/accounts"
)

// newAuthority returns a function that issues certificates with the URIs
// spiffe://example.org/millrace/PATH.
func newAuthority(t *testing.T) (issue func(paths ...string) engine.TLS) {
	write := func(kind string, bytes []byte) string {
		file := filepath.Join(t.TempDir(), "file.pem")
		check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600))
		return file
	}
	from, to := time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	root := &x509.Certificate{
		Subject: pkix.Name{CommonName: "authority"}, NotBefore: from, NotAfter: to,
		IsCA: true, BasicConstraintsValid: true,
	}
	rootPublic, rootKey, err := ed25519.GenerateKey(nil)
	check(t, err)
	authorities := write("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, root, root, rootPublic, rootKey)))
	return func(paths ...string) engine.TLS {
		leaf := &x509.Certificate{NotBefore: from, NotAfter: to}
		for _, path := range paths {
			leaf.URIs = append(leaf.URIs, must(url.Parse("spiffe://example.org/millrace/"+path)))
		}
		public, key, err := ed25519.GenerateKey(nil)
		check(t, err)
		return engine.TLS{
			Certificate: write("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, leaf, root, public, rootKey))),
			Key:         write("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key))),
			Authorities: authorities,
		}
	}
}

// serveAdmin serves the routes of a node at an address, and returns their address on loopback.
func serveAdmin(t *testing.T, address string, files engine.TLS) string {
	config := engine.Config{ClusterID: "test", NodeID: 1, Dir: t.TempDir(), Listen: "127.0.0.1:0", TLS: &files}
	operators := must(listenAdmin(address, &config))
	node := must(engine.Open(config, accounts.New()))
	stop := operators.start(node)
	t.Cleanup(func() {
		stop()
		check(t, node.Close())
	})
	check(t, node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	must(node.WaitLeader(t.Context()))
	return fmt.Sprint("127.0.0.1:", operators.listener.Addr().(*net.TCPAddr).Port)
}

// httpStatus returns 0 if there is no response.
func httpStatus(client *http.Client, method, url string) int {
	response, err := client.Do(must(http.NewRequest(method, url, nil)))
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

func TestAdminBeyondLoopbackAdmitsOnlyOperators(t *testing.T) {
	issue := newAuthority(t)
	node := issue("test/peer")
	address := serveAdmin(t, ":0", node)
	foreign := newAuthority(t)("test/peer")
	for name, c := range map[string]struct {
		files           engine.TLS
		backup, metrics int
	}{
		"any node":                        {node, http.StatusOK, http.StatusOK},
		"node 2":                          {issue("test/peer/2"), http.StatusOK, http.StatusOK},
		"an operator":                     {issue("test/operator"), http.StatusOK, http.StatusOK},
		"a client":                        {issue("test/client"), http.StatusUnauthorized, http.StatusOK},
		"a client that is another's node": {issue("test/client", "other/peer"), http.StatusUnauthorized, http.StatusOK},
		"a client without a URI":          {issue(), 0, 0},
		"another cluster's node":          {issue("other/peer"), 0, 0},
		"another authority's node":        {foreign, 0, 0},
	} {
		// The client accepts the server in any case, so that each refusal is the server's.
		config := &tls.Config{InsecureSkipVerify: true}
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(c.files.Certificate, c.files.Key))}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		for request, want := range map[string]int{
			"GET /millrace/v1/status": c.metrics, "POST /millrace/v1/backup": c.backup, "GET /metrics": c.metrics,
		} {
			method, path, _ := strings.Cut(request, " ")
			if got := httpStatus(client, method, "https://"+address+path); got != want {
				t.Errorf("%s, %s: status %d, want %d", name, request, got, want)
			}
		}
	}
	command := &http.Client{Transport: &http.Transport{TLSClientConfig: must(admin.ClientTLS(node)), DisableKeepAlives: true}}
	if got := httpStatus(command, "GET", "https://"+address+"/millrace/v1/status"); got != http.StatusOK {
		t.Errorf("as the millrace command asks: status %d", got)
	}
	if got := httpStatus(http.DefaultClient, "GET", "http://"+address+"/millrace/v1/status"); got == http.StatusOK {
		t.Error("the routes are served without TLS")
	}
}

func TestAdminOnLoopbackNeedsTheToken(t *testing.T) {
	const token = "the token of this test"
	t.Setenv("MILLRACE_TOKEN", token)
	routes := "http://" + serveAdmin(t, "127.0.0.1:0", newAuthority(t)("test/peer")) + admin.Path
	if got := httpStatus(http.DefaultClient, "GET", routes+"status"); got != http.StatusOK {
		t.Errorf("the status gets %d", got)
	}
	for given, want := range map[string]int{"": http.StatusUnauthorized, token: http.StatusOK} {
		request := must(http.NewRequest("POST", routes+"backup", nil))
		request.Header.Set("Authorization", "Bearer "+given)
		response := must(http.DefaultClient.Do(request))
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("a backup with the token %q gets %d, want %d", given, response.StatusCode, want)
		}
	}
}

// After a lost quorum, the data belongs to a cluster with a new name.
func TestClusterFlagOpensDataUnderAnotherName(t *testing.T) {
	var peers []string
	for range 3 {
		silent := must(net.Listen("tcp", "127.0.0.1:0"))
		defer silent.Close()
		peers = append(peers, silent.Addr().String())
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for name, flags := range map[string][]string{"ledger": nil, "ledger2": {"-cluster", "ledger2"}} {
		dir := t.TempDir()
		node := must(engine.Open(engine.Config{ClusterID: name, NodeID: 1, Dir: dir, Listen: "127.0.0.1:0"}, accounts.New()))
		check(t, node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
		check(t, node.Close())
		args := []string{"-dir", dir, "-listen", "127.0.0.1:0", "-raft", "127.0.0.1:0", "-join", strings.Join(peers, ",")}
		if err := run(stopped, slices.Concat(args, []string{"-cluster", "other"})); err == nil {
			t.Errorf("the data of %s opened under another name", name)
		}
		check(t, run(stopped, slices.Concat(args, flags)))
	}
	if _, err := parseOptions([]string{"-cluster", ""}); err == nil {
		t.Error("an empty name was accepted")
	}
}
