package admin

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/trust"
)

const token = "the-token-of-these-tests"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func lone() engine.Config {
	return engine.Config{NodeID: 1, ClusterID: "orders", Log: engine.MemoryLog(), Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)}
}

// lead makes a node the only member of its group, and waits until it serves.
func lead(t *testing.T, node *engine.Raft) *engine.Raft {
	t.Helper()
	t.Cleanup(func() { _ = node.Close() }) // some tests make it fail
	if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	_ = node.Trigger().Elect() // saves the election timeout
	must(node.WaitLeader(t.Context()))
	return node
}

// call sends a request such as "GET status" from loopback.
func call(h http.Handler, line string, change ...func(*http.Request)) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	r := httptest.NewRequest(method, "http://127.0.0.1"+Path+path, strings.NewReader("{}"))
	r.RemoteAddr = "127.0.0.1:50000"
	for _, f := range change {
		f(r)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func bearing(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

var privileged = []string{
	"GET groups", "POST members", "POST transfer", "POST trust-clock", "POST accept", "POST lift-floor", "POST snapshot", "POST backup", "POST restore",
	"POST delete-group?group=1",
}

func TestOnlyTheStatusWithoutACredential(t *testing.T) {
	t.Setenv(trust.TokenVariable, token)
	host := must(engine.OpenHost(engine.HostConfig{Config: lone()}))
	t.Cleanup(func() { _ = host.Close() })
	group := lead(t, must(host.Open(1, engine.GroupConfig{}, stateless{})))
	local := func(r *http.Request) { r.Header.Set("X-Forwarded-For", "127.0.0.1") }
	for _, h := range []http.Handler{New(group, Config{}), NewHost(host, Config{DeleteGroup: host.Abandon})} {
		if w := call(h, "GET status"); w.Code != http.StatusOK {
			t.Errorf("the status: %d %s", w.Code, w.Body)
		}
		for _, line := range privileged {
			for _, visitor := range []func(*http.Request){local, bearing(""), bearing(token + "x")} {
				w := call(h, line, visitor)
				if w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), ways) || strings.Contains(w.Body.String(), token) {
					t.Errorf("%s: %d %s, want 401 and the ways in", line, w.Code, w.Body)
				}
			}
		}
		if w := call(h, "POST transfer", bearing(token), func(r *http.Request) { r.Host = "balancer.example" }); w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden {
			t.Errorf("with the token: %d %s", w.Code, w.Body)
		}
	}
}

func TestSourcesOfTheToken(t *testing.T) {
	var logged bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	node := lead(t, must(engine.Open(lone(), stateless{})))
	const other, short = "another-token-of-these-tests", "too-short"
	for name, c := range map[string]struct {
		variable string
		cfg      Config
		shown    string
		refusal  string
	}{
		"the setting":                 {other, Config{Token: token}, token, ""},
		"the variable that it beats":  {other, Config{Token: token}, other, "the token is not this node's"},
		"none":                        {"", Config{}, "", "started without a token"},
		"a short variable":            {short, Config{}, short, "MILLRACE_TOKEN: the token has 9 bytes, want 16"},
		"a short setting":             {token, Config{Token: short}, token, "the token has 9 bytes, want 16"},
		"the program has checked it":  {"", Config{AlreadyAuthenticated: true}, "", ""},
		"a variable with a line feed": {token + "\r\n", Config{}, token, ""},
	} {
		t.Setenv(trust.TokenVariable, c.variable)
		w := call(New(node, c.cfg), "GET groups", bearing(c.shown))
		if (w.Code == http.StatusOK) != (c.refusal == "") || !strings.Contains(w.Body.String(), c.refusal) {
			t.Errorf("%s: %d %s, want the refusal %q", name, w.Code, w.Body, c.refusal)
		}
	}
	if log := logged.String(); strings.Count(log, "accepts no token") != 2 || strings.Contains(log, short) || strings.Contains(log, token) {
		t.Errorf("the log has\n%swant the two short tokens reported, and none quoted", log)
	}
}

func named(uris ...*url.URL) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.URIs = uris }
}

func showing(own *trust.Issued) func(*http.Request) {
	chain := []*x509.Certificate{own.Certificate}
	return func(r *http.Request) {
		r.TLS = &tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}}
	}
}

// TestClientIsNoOperator: applications and monitoring have that certificate.
func TestClientIsNoOperator(t *testing.T) {
	t.Setenv(trust.TokenVariable, "")
	own, cfg := must(trust.NewAuthority("of the cluster")), lone()
	cfg.TLS = &engine.TLS{Config: must(own.Issue("orders", 1)).Config(own)}
	node, client := lead(t, must(engine.Open(cfg, quoting{}))), showing(must(own.Issue("orders", 0)))
	for _, h := range []http.Handler{New(node, Config{}), New(node, Config{Token: token})} {
		if w := call(h, "GET status", client); w.Code != http.StatusOK {
			t.Errorf("the status: %d %s", w.Code, w.Body)
		}
		for _, line := range privileged {
			w := call(h, line, client)
			if w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "/millrace/orders/operator") {
				t.Errorf("%s: %d %s, want 401 and the operator's URI", line, w.Code, w.Body)
			}
		}
	}
	h := New(node, Config{Token: token})
	if w := call(h, "GET groups", client, bearing(token)); w.Code != http.StatusOK {
		t.Errorf("with the token: %d %s", w.Code, w.Body)
	}
	_, _ = node.Propose(t.Context(), []byte("secret")) // stops the node
	<-node.Done()
	if got := call(h, "GET status", client).Body.String(); strings.Contains(got, "secret") {
		t.Errorf("a client reads %s", got)
	}
}

// vouching is a node whose own transport accepts every certificate.
type vouching struct{ identity }

func (vouching) ClusterID() string                           { return "orders" }
func (vouching) CheckCertificate(*tls.ConnectionState) error { return nil }

// TestOwnTransportChoosesOperators, unless a certificate has one of our roles.
func TestOwnTransportChoosesOperators(t *testing.T) {
	g := &gate{node: vouching{}}
	for uri, admitted := range map[*url.URL]bool{
		{Scheme: "spiffe", Host: "x", Path: "/staff"}: true,
		trust.Name("x", "orders", 0):                  false,
		trust.OperatorName("x", "others"):             false,
	} {
		err := g.checkOperator(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{{URIs: []*url.URL{uri}}}})
		if (err == nil) != admitted {
			t.Errorf("%v: %v, want it admitted: %t", uri, err, admitted)
		}
	}
}

// TestCertificatesOfOthers: the program's server may accept certificates that the node doesn't.
func TestCertificatesOfOthers(t *testing.T) {
	own, customers := must(trust.NewAuthority("of the cluster")), must(trust.NewAuthority("of the customers"))
	cfg := lone()
	cfg.TLS = &engine.TLS{Config: must(own.Issue("orders", 1)).Config(own)}
	secured := New(lead(t, must(engine.Open(cfg, stateless{}))), Config{Token: token})
	plain := New(lead(t, must(engine.Open(lone(), stateless{}))), Config{Token: token})
	operator, foreign := named(trust.OperatorName("x", "orders")), trust.OperatorName("x", "others")
	for name, c := range map[string]struct {
		handler http.Handler
		shown   *trust.Issued
		want    int
	}{
		"an operator":                   {secured, must(own.Issue("orders", 0, operator)), http.StatusOK},
		"a client that operates others": {secured, must(own.Issue("orders", 0, named(foreign, trust.Name("x", "orders", 0)))), http.StatusUnauthorized},
		"a node":                        {secured, must(own.Issue("orders", 2)), http.StatusOK},
		"another cluster's":             {secured, must(own.Issue("others", 0, named(foreign))), http.StatusUnauthorized},
		"one without a name":            {secured, must(own.Issue("orders", 0, named())), http.StatusUnauthorized},
		"another authority's":           {secured, must(customers.Issue("orders", 0, operator)), http.StatusUnauthorized},
		"a node without trust":          {plain, must(own.Issue("orders", 0, operator)), http.StatusUnauthorized},
	} {
		if w := call(c.handler, "GET groups", showing(c.shown)); w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, c.want)
		}
	}
}

type quoting struct{}

func (quoting) Apply(entries []engine.Entry, _ []engine.Result) error {
	return errors.New("unknown command " + string(entries[0].Data))
}

func TestStatusQuotesNoCommand(t *testing.T) {
	node := lead(t, must(engine.Open(lone(), quoting{})))
	_, _ = node.Propose(t.Context(), []byte("secret")) // stops the node
	<-node.Done()
	h := New(node, Config{Token: token})
	if got := call(h, "GET status").Body.String(); strings.Contains(got, "secret") || !strings.Contains(got, "state machine failed") {
		t.Errorf("a visitor reads %s", got)
	}
	if got := call(h, "GET status", bearing(token)).Body.String(); !strings.Contains(got, "unknown command secret") {
		t.Errorf("an operator reads %s", got)
	}
}

func TestRequestForAnotherNode(t *testing.T) {
	h := New(lead(t, must(engine.Open(lone(), stateless{}))), Config{AlreadyAuthenticated: true})
	for _, line := range append([]string{"GET status"}, privileged...) {
		line, _, _ = strings.Cut(line, "?")
		for _, query := range []string{"?node=2", "?node=1&cluster=others"} {
			if w := call(h, line+query); w.Code != http.StatusMisdirectedRequest {
				t.Errorf("%s%s: %d %s, want 421", line, query, w.Code, w.Body)
			}
		}
	}
	if w := call(h, "POST lift-floor?node=1&cluster=orders"); w.Code != http.StatusOK {
		t.Errorf("for this node: %d %s", w.Code, w.Body)
	}
}
