package trust

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

var errByHook = errors.New("the program refuses it")

// verifier decides on the other side's certificate, given the chains that were verified before.
type verifier func(leaf []byte, chains [][]*x509.Certificate) error

func acceptAll([]byte, [][]*x509.Certificate) error { return nil }

// hooks has a function for each verification hook of a tls.Config, which sets that hook.
var hooks = map[string]func(*tls.Config, verifier){
	"VerifyPeerCertificate": func(c *tls.Config, verify verifier) {
		c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
			return verify(raw[0], chains)
		}
	},
	"VerifyConnection": func(c *tls.Config, verify verifier) {
		c.VerifyConnection = func(s tls.ConnectionState) error {
			return verify(s.PeerCertificates[0].Raw, s.VerifiedChains)
		}
	},
}

// direction connects node 1, which has the configuration own, with a side that has the
// configuration other. It returns the error of node 1.
type direction func(t *testing.T, own, other *tls.Config) error

func openNode1(t *testing.T, own *tls.Config) *Credentials {
	t.Helper()
	return must[*Credentials](t)(Open(Source{Config: own}, cluster, 1, quiet))
}

func accept(t *testing.T, own, other *tls.Config) error {
	accepted, _ := shake(t, openNode1(t, own).Server(Peer), other)
	return accepted
}

var directions = map[string]direction{
	"dialing": func(t *testing.T, own, other *tls.Config) error {
		_, dialed := shake(t, other, openNode1(t, own).Client())
		return dialed
	},
	"accepting": accept,
	"accepting with a chosen configuration": func(t *testing.T, own, other *tls.Config) error {
		outer := own.Clone()
		for _, set := range hooks {
			set(outer, acceptAll)
		}
		outer.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return own, nil }
		return accept(t, outer, other)
	},
	"accepting when none is chosen": func(t *testing.T, own, other *tls.Config) error {
		own.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, nil }
		return accept(t, own, other)
	},
}

// trusting returns a configuration that shows the certificate of c and accepts any.
func trusting(c *tls.Config) *tls.Config {
	own := &c.Certificates[0]
	return &tls.Config{
		InsecureSkipVerify:   true,
		Certificates:         c.Certificates,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil },
		CurvePreferences:     []tls.CurveID{tls.X25519}, // the cheapest
	}
}

// hookCase is one hook in one direction. base returns a new configuration of node 1.
type hookCase struct {
	set     func(*tls.Config, verifier)
	connect direction
	base    func() *tls.Config
}

// eachHook runs a test for each hook and direction, with and without InsecureSkipVerify.
func eachHook(t *testing.T, a *Authority, test func(*testing.T, hookCase)) {
	verifying := configBy(t, a, 1)
	skipping := verifying.Clone()
	skipping.InsecureSkipVerify = true
	skipping.RootCAs = nil
	for hook, set := range hooks {
		for name, connect := range directions {
			for _, base := range []*tls.Config{verifying, skipping} {
				name := fmt.Sprintf("%s/%s/InsecureSkipVerify=%v", hook, name, base.InsecureSkipVerify)
				t.Run(name, func(t *testing.T) { test(t, hookCase{set, connect, base.Clone}) })
			}
		}
	}
}

// TestEachHookDecides: a hook is called once, with the other side's certificate, and its refusal
// ends the handshake, even if the other hook accepts.
func TestEachHookDecides(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	other := trusting(configBy(t, a, 2))
	eachHook(t, a, func(t *testing.T, c hookCase) {
		wantVerdict := func(own *tls.Config, verdict error) {
			t.Helper()
			calls := 0
			c.set(own, func(leaf []byte, chains [][]*x509.Certificate) error {
				calls++
				if !bytes.Equal(leaf, other.Certificates[0].Certificate[0]) {
					t.Error("the hook did not get the other side's certificate")
				}
				if (len(chains) == 0) != own.InsecureSkipVerify {
					t.Errorf("the hook got %d verified chains", len(chains))
				}
				return verdict
			})
			if err := c.connect(t, own, other); !errors.Is(err, verdict) || calls != 1 {
				t.Errorf("got %v after %d calls of the hook, want %v after one", err, calls, verdict)
			}
		}
		for _, verdict := range []error{nil, errByHook} {
			wantVerdict(c.base(), verdict)

			both := c.base()
			for _, set := range hooks {
				set(both, acceptAll)
			}
			wantVerdict(both, verdict)
		}
	})
}

// TestHookThatAcceptsSkipsNoCheck: the name in the certificate still counts, and so does its
// authority, unless InsecureSkipVerify leaves that to the hook.
func TestHookThatAcceptsSkipsNoCheck(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	client := trusting(configBy(t, a, 0))
	foreign := trusting(configBy(t, must[*Authority](t)(NewAuthority("another")), 2))
	eachHook(t, a, func(t *testing.T, c hookCase) {
		own := c.base()
		c.set(own, acceptAll)
		if err := c.connect(t, own, client); err == nil {
			t.Error("a client's certificate was accepted as a peer's")
		}
		if err := c.connect(t, own, foreign); (err == nil) != own.InsecureSkipVerify {
			t.Errorf("a certificate of another authority: got error %v", err)
		}
	})
}

func TestErrorOfGetConfigForClientRefuses(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	for _, chosen := range []*tls.Config{nil, configBy(t, a, 1)} {
		own := configBy(t, a, 1)
		own.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return chosen, errByHook }
		if err := accept(t, own, trusting(configBy(t, a, 2))); !errors.Is(err, errByHook) {
			t.Errorf("got %v, want %v", err, errByHook)
		}
	}
}

// TestProgramsClockDecides: the other side's certificate has expired by Config.Time alone.
func TestProgramsClockDecides(t *testing.T) {
	t.Parallel()
	a := must[*Authority](t)(NewAuthority("one"))
	end := time.Now().Add(time.Hour)
	other := must[*Issued](t)(a.Issue(cluster, 2, func(c *x509.Certificate) { c.NotAfter = end }))
	for name, connect := range directions {
		own := configBy(t, a, 1)
		own.Time = func() time.Time { return end.Add(time.Minute) }
		err := connect(t, own, trusting(other.Config(a)))
		if err == nil || !strings.Contains(err.Error(), "has expired") {
			t.Errorf("%s: got %v, want that the certificate has expired", name, err)
		}
	}
}
