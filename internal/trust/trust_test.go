package trust

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

const cluster = "prod/a b"

var quiet = slog.New(slog.DiscardHandler)

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// files returns the files of node 1 and their authority.
func files(t testing.TB, change ...func(*x509.Certificate)) (Source, *Authority) {
	t.Helper()
	a := must[*Authority](t)(NewAuthority("one"))
	i := must[*Issued](t)(a.Issue(cluster, 1, change...))
	return must[Source](t)(i.Write(t.TempDir(), "node", a)), a
}

func TestNamesAreRead(t *testing.T) {
	t.Parallel()
	c := &x509.Certificate{}
	for _, n := range []codec.NodeID{0, 1, 1<<64 - 1} {
		c.URIs = append(c.URIs, Name("x", cluster, n))
	}
	for _, other := range []string{ // none of these identifies anything here
		"spiffe://x/millrace/prod/peer/2", "spiffe://x/prod%2Fa%20b/peer/3", "https://x/millrace/prod%2Fa%20b/peer/4",
		"spiffe://x/millrace/prod%2Fa%20b/peer/05", "spiffe://x/millrace/prod%2Fa%20b/peer/6/7", "spiffe://x/millrace/prod%2Fa%20b/peer/0",
		"spiffe://x/millrace/prod/a%20b/peer/8", "spiffe://x", "spiffe:x", "spiffe://x/millrace/prod%2Fa%20b/peer/18446744073709551616",
	} {
		u := must[*x509.Certificate](t)(signedFor(t, other))
		c.URIs = append(c.URIs, u.URIs...)
	}
	p := PartyOf(c, cluster)
	if !p.Client || !slices.Equal(p.Nodes, []codec.NodeID{1, 1<<64 - 1}) {
		t.Errorf("read %+v", p)
	}
}

// signedFor returns a signed certificate with a name.
func signedFor(t testing.TB, name string) (*x509.Certificate, error) {
	a := must[*Authority](t)(NewAuthority("one"))
	i, err := a.Issue(cluster, 1, func(c *x509.Certificate) {
		u, err := c.URIs[0].Parse(name)
		if err != nil {
			t.Fatal(err)
		}
		c.URIs[0] = u
	})
	if err != nil {
		return nil, err
	}
	return i.Certificate, nil
}

// TestBadFilesAreNamed: errors name the file, the problem and the expected contents.
func TestBadFilesAreNamed(t *testing.T) {
	t.Parallel()
	alter := func(path func(*Source) string, f func([]byte) []byte) func(*testing.T, *Source) {
		return func(t *testing.T, s *Source) {
			data := must[[]byte](t)(os.ReadFile(path(s)))
			if err := os.WriteFile(path(s), f(data), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	certificate, key, authorities := func(s *Source) string { return s.Certificate }, func(s *Source) string { return s.Key }, func(s *Source) string { return s.Authorities }
	reissue := func(change func(*x509.Certificate)) func(*testing.T, *Source) {
		return func(t *testing.T, s *Source) { *s, _ = files(t, change) }
	}
	for name, c := range map[string]struct {
		change func(*testing.T, *Source)
		file   func(*Source) string
		say    string
	}{
		"missing":         {func(t *testing.T, s *Source) { s.Key = filepath.Join(t.TempDir(), "x.key") }, key, "no such file"},
		"none":            {func(_ *testing.T, s *Source) { s.Authorities = "" }, authorities, "no file is set"},
		"a directory":     {func(t *testing.T, s *Source) { s.Certificate = t.TempDir() }, certificate, "directory"},
		"other key":       {func(t *testing.T, s *Source) { other, _ := files(t); s.Key = other.Key }, key, "the key of another certificate"},
		"no key":          {func(_ *testing.T, s *Source) { s.Key = s.Certificate }, key, "BEGIN PRIVATE KEY"},
		"no certificate":  {func(_ *testing.T, s *Source) { s.Certificate = s.Key }, certificate, "BEGIN CERTIFICATE"},
		"other authority": {func(t *testing.T, s *Source) { other, _ := files(t); s.Authorities = other.Authorities }, certificate, "unknown authority"},
		"UTF-16":          {alter(authorities, func(b []byte) []byte { return append([]byte("\xff\xfe"), b...) }), authorities, "byte order mark"},
		"DER":             {alter(certificate, func([]byte) []byte { return []byte("0\x82\r\x01") }), certificate, "BEGIN CERTIFICATE"},
		"damaged":         {alter(certificate, func(b []byte) []byte { b[60]++; return b }), certificate, "certificate"},
		"large":           {alter(authorities, func([]byte) []byte { return make([]byte, 2<<20) }), authorities, "more than 1048576 bytes"},
		"empty":           {alter(authorities, func([]byte) []byte { return nil }), authorities, "BEGIN CERTIFICATE"},
		"joined without a line's end": {alter(authorities, func(b []byte) []byte {
			return append(bytes.TrimSuffix(b, []byte("\n")), b...)
		}), authorities, "of its 2 blocks can be read"},
		"the second cut off": {alter(authorities, func(b []byte) []byte { return append(b, b[:len(b)/2]...) }), authorities, "1 of its 2 blocks"},
		"passphrase": {alter(key, func([]byte) []byte {
			return PEM("ENCRYPTED PRIVATE KEY", []byte("sealed"))
		}), key, "it has a passphrase"},
		"passphrase, by openssl ec": {alter(key, func([]byte) []byte {
			return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: []byte("sealed"), Headers: map[string]string{
				"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00",
			}})
		}), key, "it has a passphrase"},
		"expired": {reissue(func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		}), certificate, "expired on"},
		"not yet valid": {reissue(func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }), certificate, "valid from"},
		"no name":       {reissue(func(c *x509.Certificate) { c.URIs = nil }), certificate, "spiffe://DOMAIN/millrace/prod%2Fa%20b/peer/1"},
		"another's":     {reissue(func(c *x509.Certificate) { c.URIs[0] = Name("x", cluster, 2) }), certificate, "it is for spiffe://x/millrace/prod%2Fa%20b/peer/2"},
		"half a use": {reissue(func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }),
			certificate, "clientAuth"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := files(t)
			c.change(t, &s)
			_, err := Open(s, cluster, 1, quiet)
			if err == nil || !strings.Contains(err.Error(), c.say) || !strings.Contains(err.Error(), c.file(&s)) || !strings.Contains(err.Error(), "want") {
				t.Errorf("%v\nwant the file %q, %q, and what is wanted", err, c.file(&s), c.say)
			}
		})
	}
}

func TestProgramsConfigIsChecked(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*tls.Config){
		"MaxVersion":         func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		"InsecureSkipVerify": func(c *tls.Config) { c.InsecureSkipVerify = true },
		"RootCAs":            func(c *tls.Config) { c.RootCAs = nil },
		"want only one of them": func(c *tls.Config) {
			c.InsecureSkipVerify, c.VerifyConnection = true, func(tls.ConnectionState) error { return nil }
		},
		"Certificates": func(c *tls.Config) { c.Certificates = nil },
		"peer/1":       func(c *tls.Config) { c.Certificates = ownConfig(t, 2).Certificates },
	} {
		c := ownConfig(t, 1)
		change(c)
		if _, err := Open(Source{Config: c}, cluster, 1, quiet); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v", want, err)
		}
	}
}

// ownConfig returns a configuration as a program could pass it.
func ownConfig(t testing.TB, node codec.NodeID) *tls.Config {
	t.Helper()
	a := must[*Authority](t)(NewAuthority("one"))
	return configBy(t, a, node)
}

func configBy(t testing.TB, a *Authority, node codec.NodeID) *tls.Config {
	t.Helper()
	return must[*Issued](t)(a.Issue(cluster, node)).Config(a)
}

// shake connects two sides and returns the error of each.
func shake(t testing.TB, server, client *tls.Config) (accepted, dialed error) {
	t.Helper()
	listener := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0")) // a pipe blocks when both sides write at once
	defer listener.Close()
	b := must[net.Conn](t)(net.Dial("tcp", listener.Addr().String()))
	defer b.Close()
	a := must[net.Conn](t)(listener.Accept())
	defer a.Close()
	done := make(chan error, 1)
	go func() {
		c := tls.Client(b, client)
		err := c.Handshake()
		if err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		done <- err
	}()
	s := tls.Server(a, server)
	if accepted = s.Handshake(); accepted == nil {
		_, accepted = s.Write([]byte("x"))
	}
	return accepted, <-done
}

// TestProgramsConfigIsUsed: functions that choose certificates and verify those of others are
// called, as libraries for certificate rotation need.
func TestProgramsConfigIsUsed(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	asked, verified := 0, 0
	hooked := configBy(t, a, 1)
	own := hooked.Certificates[0]
	hooked.Certificates, hooked.RootCAs, hooked.InsecureSkipVerify = nil, nil, true
	hooked.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { asked++; return &own, nil }
	hooked.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { asked++; return &own, nil }
	hooked.VerifyConnection = func(s tls.ConnectionState) error {
		verified++
		return s.PeerCertificates[0].CheckSignatureFrom(a.Certificate)
	}
	one := must[*Credentials](t)(Open(Source{Config: hooked}, cluster, 1, quiet))
	two := must[*Credentials](t)(Open(Source{Config: configBy(t, a, 2)}, cluster, 2, quiet))
	for _, c := range [][2]*Credentials{{one, two}, {two, one}} {
		if accepted, dialed := shake(t, c[0].Server(Peer), c[1].Client()); accepted != nil || dialed != nil {
			t.Errorf("%v, %v", accepted, dialed)
		}
	}
	if asked != 2 || verified != 2 {
		t.Errorf("the program was asked %d times for a certificate and %d times to verify one, want 2 each", asked, verified)
	}
	chosen := configBy(t, a, 1)
	chosen.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return configBy(t, a, 1), nil }
	choosing := must[*Credentials](t)(Open(Source{Config: chosen}, cluster, 1, quiet))
	client := must[*Credentials](t)(Open(Source{Config: configBy(t, a, 0)}, cluster, 0, quiet))
	if accepted, _ := shake(t, choosing.Server(Peer), client.Client()); accepted == nil {
		t.Error("a configuration that was chosen for a connection lets a client in as a peer")
	}
	if accepted, dialed := shake(t, choosing.Server(Client), client.Client()); accepted != nil || dialed != nil {
		t.Errorf("a client is refused as one: %v, %v", accepted, dialed)
	}
	for name, forget := range map[string]func(*tls.Config){
		"no authorities":  func(c *tls.Config) { c.RootCAs = nil },
		"no verification": func(c *tls.Config) { c.InsecureSkipVerify = true },
	} {
		careless := configBy(t, a, 1)
		careless.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			c := configBy(t, a, 1)
			forget(c)
			return c, nil
		}
		c := must[*Credentials](t)(Open(Source{Config: careless}, cluster, 1, quiet))
		if accepted, _ := shake(t, c.Server(Client), client.Client()); accepted == nil {
			t.Errorf("a configuration with %s is used for a connection", name)
		}
	}
}

// TestProgramsChecksGetTheChains: a program's check, for example for revoked certificates, gets the
// verified chains on both sides.
func TestProgramsChecksGetTheChains(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	revoked := func(chains [][]*x509.Certificate) error {
		for _, chain := range chains {
			if p := PartyOf(chain[0], cluster); p.Speaks(2) {
				return errors.New("revoked")
			}
		}
		return nil
	}
	two := must[*Credentials](t)(Open(Source{Config: configBy(t, a, 2)}, cluster, 2, quiet))
	for name, check := range map[string]func(*tls.Config){
		"VerifyPeerCertificate": func(c *tls.Config) {
			c.VerifyPeerCertificate = func(_ [][]byte, chains [][]*x509.Certificate) error { return revoked(chains) }
		},
		"VerifyConnection": func(c *tls.Config) {
			c.VerifyConnection = func(s tls.ConnectionState) error { return revoked(s.VerifiedChains) }
		},
	} {
		checking := configBy(t, a, 1)
		check(checking)
		one := must[*Credentials](t)(Open(Source{Config: checking}, cluster, 1, quiet))
		if accepted, _ := shake(t, one.Server(Peer), two.Client()); accepted == nil || accepted.Error() != "revoked" {
			t.Errorf("%s: accepted with error %v", name, accepted)
		}
		if _, dialed := shake(t, two.Server(Peer), one.Client()); dialed == nil || dialed.Error() != "revoked" {
			t.Errorf("%s: dialed with error %v", name, dialed)
		}
	}
}

// TestExpiredSaysTheSameAgain: the error is the same each time, so that the log can recognize it.
func TestExpiredSaysTheSameAgain(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	old := must[*Issued](t)(a.Issue(cluster, 2, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	}))
	one := must[*Credentials](t)(Open(Source{Config: configBy(t, a, 1)}, cluster, 1, quiet))
	_, err := shake(t, old.Config(a), one.Client())
	if err == nil || !strings.Contains(err.Error(), "has expired") || strings.Contains(err.Error(), "current time") {
		t.Errorf("error %v", err)
	}
}

// TestLookTakesWhatBecomesValid: a certificate may become valid only later, because the authority's
// clock is ahead.
func TestLookTakesWhatBecomesValid(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, a := files(t)
		var log bytes.Buffer
		c := must[*Credentials](t)(Open(s, cluster, 1, slog.New(slog.NewTextHandler(&log, nil))))
		next := must[*Issued](t)(a.Issue(cluster, 1, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }))
		must[Source](t)(next.Write(filepath.Dir(s.Certificate), "node", a))
		c.Look()
		c.Look()
		if n := strings.Count(log.String(), "can't be used"); n != 1 || strings.Contains(log.String(), "are used for new connections") {
			t.Errorf("before its time:\n%s", log.String())
		}
		time.Sleep(2 * time.Minute)
		c.Look()
		c.Look()
		if n := strings.Count(log.String(), "are used for new connections"); n != 1 || !c.current.Load().client.Certificates[0].Leaf.Equal(next.Certificate) {
			t.Errorf("it is not used once it is valid:\n%s", log.String())
		}
	})
}

// TestEndIsSaidInTime: the log warns of the certificate that expires first, also if the program
// provides it.
func TestEndIsSaidInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := must[*Authority](t)(NewAuthority("brief authority"))
		i := must[*Issued](t)(a.Issue(cluster, 1, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(10 * validity) }))
		var log bytes.Buffer
		c := must[*Credentials](t)(Open(Source{Config: i.Config(a)}, cluster, 1, slog.New(slog.NewTextHandler(&log, nil))))
		for _, step := range []struct {
			wait          time.Duration
			soon, expired int
		}{{0, 0, 0}, {validity * 8 / 10, 0, 0}, {validity * 15 / 100, 1, 0}, {validity * 4 / 100, 2, 0}, {validity, 2, 1}, {validity, 2, 1}} {
			time.Sleep(step.wait)
			c.Look()
			c.Look()
			if soon, expired := strings.Count(log.String(), "expires soon"), strings.Count(log.String(), "has expired"); soon != step.soon || expired != step.expired {
				t.Errorf("%v later: %d warnings that it expires soon, want %d, and %d that it has expired, want %d", step.wait, soon, step.soon, expired, step.expired)
			}
		}
		if !strings.Contains(log.String(), "brief authority") {
			t.Errorf("the log does not name the certificate:\n%s", log.String())
		}
	})
}

// TestLookTakesWhatIsGood: valid files are used, and invalid ones are logged once.
func TestLookTakesWhatIsGood(t *testing.T) {
	t.Parallel()
	s, a := files(t)
	var log bytes.Buffer
	c := must[*Credentials](t)(Open(s, cluster, 1, slog.New(slog.NewTextHandler(&log, nil))))
	before := c.Client()
	put := func(path string, data []byte) {
		t.Helper()
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	good := map[string][]byte{}
	for _, path := range []string{s.Certificate, s.Key} {
		good[path] = must[[]byte](t)(os.ReadFile(path))
	}
	said := func(what string, want int) {
		t.Helper()
		if n := strings.Count(log.String(), what); n != want {
			t.Errorf("%q is said %d times, want %d:\n%s", what, n, want, log.String())
		}
	}
	c.Look()
	said("level", 0)
	put(s.Key, []byte("nothing"))
	c.Look()
	c.Look()
	said("can't be used", 1)
	if err := os.Remove(s.Key); err != nil {
		t.Fatal(err)
	}
	c.Look()
	c.Look()
	said("can't be used", 2)
	if c.Client() != before {
		t.Error("an invalid file replaced the current certificate")
	}
	put(s.Key, good[s.Key])
	c.Look()
	said("are used for new connections", 1)
	soon := must[*Issued](t)(a.Issue(cluster, 1, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Minute) }))
	next := must[Source](t)(soon.Write(t.TempDir(), "next", a))
	put(s.Certificate, must[[]byte](t)(os.ReadFile(next.Certificate)))
	put(s.Key, must[[]byte](t)(os.ReadFile(next.Key)))
	for range 3 {
		c.Look()
	}
	said("are used for new connections", 2)
	said("expires soon", 1)
}

// TestDocumentedCommands runs the commands in the documentation as they are. A node must accept the
// resulting files.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	page := string(must[[]byte](t)(os.ReadFile("../../docs/security.md")))
	var commands strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1) {
		commands.WriteString(block[1])
	}
	if commands.Len() == 0 {
		t.Fatal("the page shows no commands")
	}
	version, err := exec.Command("openssl", "version").Output()
	if err != nil || !strings.HasPrefix(string(version), "OpenSSL 3") {
		t.Skipf("no OpenSSL 3 here: %s %v", version, err)
	}
	dir := t.TempDir()
	run := exec.Command("sh", "-euc", commands.String())
	run.Dir = dir
	if out, err := run.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	authority := readCertificate(t, dir, "authorities")
	if !authority.IsCA || authority.KeyUsage != x509.KeyUsageCertSign || len(authority.URIs) != 1 || authority.URIs[0].Path != "" {
		t.Errorf("the authority is no SPIFFE signing certificate: %v, key usage %v", authority.URIs, authority.KeyUsage)
	}
	for _, name := range []string{"node-1", "node-2", "node-3", "client", "operator", "node"} {
		leaf := readCertificate(t, dir, name)
		wantSVID(t, leaf)
		if err := CheckOperator(leaf, "prod"); (err == nil) == (name == "client") {
			t.Errorf("%s as an operator: %v", name, err)
		}
	}
	// curl and Prometheus verify a server in the usual way. A client must not pass for one.
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	for name, serves := range map[string]bool{"node-1": true, "node": true, "client": false, "operator": false} {
		for _, host := range []string{"10.0.0.1", "prod.example.org"} {
			if _, err := readCertificate(t, dir, name).Verify(x509.VerifyOptions{Roots: roots, DNSName: host}); (err == nil) != serves {
				t.Errorf("%s as the server %s: %v, want it accepted: %t", name, host, err, serves)
			}
		}
	}
	issued := must[*Issued](t)(must[*Authority](t)(NewAuthority("x")).Issue("prod", 1))
	wantSVID(t, issued.Certificate)
	s := Source{Certificate: filepath.Join(dir, "node-1.pem"), Key: filepath.Join(dir, "node-1.key"), Authorities: filepath.Join(dir, "authorities.pem")}
	c := must[*Credentials](t)(Open(s, "prod", 1, quiet))
	if accepted, dialed := shake(t, c.Server(Peer), c.Client()); accepted != nil || dialed != nil {
		t.Errorf("%v, %v", accepted, dialed)
	}
}

func readCertificate(t *testing.T, dir, name string) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode(must[[]byte](t)(os.ReadFile(filepath.Join(dir, name+".pem"))))
	return must[*x509.Certificate](t)(x509.ParseCertificate(block.Bytes))
}

// wantSVID checks what the X.509-SVID standard requires of a certificate that identifies something:
// one URI with a path, no authority, and a critical key usage for signatures only.
func wantSVID(t *testing.T, c *x509.Certificate) {
	t.Helper()
	critical := slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Critical && e.Id.String() == "2.5.29.15" })
	if len(c.URIs) != 1 || c.URIs[0].Path == "" || c.IsCA || !c.BasicConstraintsValid || !critical || c.KeyUsage != x509.KeyUsageDigitalSignature ||
		!slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
		t.Errorf("%v: no valid SVID: %v, authority %v, key usage %v (critical: %v), extended %v", c.Subject, c.URIs, c.IsCA, c.KeyUsage, critical, c.ExtKeyUsage)
	}
}

func TestPartyHasItsRoles(t *testing.T) {
	t.Parallel()
	for p, want := range map[*Party][3]bool{{}: {}, {Client: true}: {false, true, true}, {Nodes: []codec.NodeID{3}}: {true, false, true}, {Any: true}: {true, false, true},
		{Operator: true}: {false, false, true}} {
		if got := [3]bool{p.Is(Peer), p.Is(Client), p.Is(Anyone)}; got != want {
			t.Errorf("%+v is %v, want %v", p, got, want)
		}
	}
}

// TestOwnerOfACertificate without an ID: [OpenOwner] must take it, so it names a node.
func TestOwnerOfACertificate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name *url.URL
		node codec.NodeID
	}{{Name("x", "a b", 3), 3}, {Name("x", "a b", 0), 0}, {AnyName("x", "a b"), 1}, {OperatorName("x", "a b"), 0}} {
		leaf := &x509.Certificate{URIs: []*url.URL{{Scheme: "https", Host: "x"}, c.name}}
		cluster, node := ownerOf(leaf)
		if p := PartyOf(leaf, cluster); cluster != "a b" || node != c.node || !p.Speaks(node) {
			t.Errorf("%v belongs to node %d of %q, and speaks for it: %t", c.name, node, cluster, p.Speaks(node))
		}
	}
}

// TestFilesFromWindows: the second block of a bundle counts too, here the only authority that fits.
func TestFilesFromWindows(t *testing.T) {
	t.Parallel()
	for _, mark := range []string{"", "\ufeff"} {
		s, _ := files(t)
		other, _ := files(t)
		saved := func(path string) string {
			return mark + strings.ReplaceAll(string(must[[]byte](t)(os.ReadFile(path))), "\n", "\r\n")
		}
		for path, text := range map[string]string{
			s.Certificate: saved(s.Certificate), s.Key: saved(s.Key), s.Authorities: saved(other.Authorities) + saved(s.Authorities),
		} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := Open(s, cluster, 1, quiet); err != nil {
			t.Errorf("with CRLF and the mark %q: %v", mark, err)
		}
	}
}
