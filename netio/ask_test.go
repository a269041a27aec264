package netio

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/trust"
)

// echo answers a request with itself, and names the node that asked.
func echo(_ context.Context, from codec.Handshake, request []byte) []byte {
	return fmt.Appendf(nil, "%d %v %s", from.From, from.Incarnation, request)
}

func neverAnswer(ctx context.Context, _ codec.Handshake, _ []byte) []byte {
	<-ctx.Done()
	return nil
}

// answering starts a node that takes requests.
func answering(t *testing.T, cfg Config, answer func(context.Context, codec.Handshake, []byte) []byte) *TCP {
	t.Helper()
	s := newSink()
	s.answer = answer
	return start(t, cfg, s)
}

// TestAsk: the answer comes with the handshake of the node that gives it. Neither becomes a peer of
// the other, and a node may ask itself.
func TestAsk(t *testing.T) {
	t.Parallel()
	a, b := answering(t, testConfig(1), echo), answering(t, testConfig(2), echo)
	for _, size := range []int{0, 5, QuestionBytesMax - 100} {
		for _, to := range []*TCP{a, b} {
			request := bytes.Repeat([]byte("?"), size)
			from, answer, err := a.Ask(t.Context(), to.Addr(), request)
			if err != nil {
				t.Fatal(err)
			}
			if want := fmt.Sprintf("1 %v %s", incarnation(1), request); string(answer) != want {
				t.Errorf("%d bytes: the answer is %.100q, want %.100q", size, answer, want)
			}
			if from.From != to.cfg.Node || from.Incarnation != to.cfg.Incarnation || from.Address != to.Addr() {
				t.Errorf("it comes from %+v", from)
			}
		}
	}
	if s := b.Stats(); s.ConnectionsIn != 0 || s.Accepted != 0 || len(*b.peers.Load()) != 0 {
		t.Errorf("the node that asked became a peer: %+v", s)
	}
}

// TestAskRefused: the error says why there is no answer, at once.
func TestAskRefused(t *testing.T) {
	t.Parallel()
	a := start(t, testConfig(1), newSink())
	silent := answering(t, testConfig(4), neverAnswer)
	other := start(t, testConfig(3), newSink(), func(tr *TCP) { tr.cfg.ClusterID = "prod" })
	earlier := fakePeer(t, func(codec.Handshake) *codec.Handshake { return nil }, func(net.Conn) {})
	for name, c := range map[string]struct {
		address, says string
		is            error
	}{
		"takes none":          {start(t, testConfig(2), newSink()).Addr(), "node 2 there does not answer join requests", ErrRefused},
		"nobody there":        {loopback.Address(t), "refused", nil},
		"panics":              {answering(t, testConfig(5), func(context.Context, codec.Handshake, []byte) []byte { panic("oops") }).Addr(), "EOF", nil},
		"an earlier version":  {earlier, "too old", nil},
		"another cluster":     {other.Addr(), `belongs to cluster "prod", want "test"`, ErrRefused},
		"nothing that dials":  {"nowhere", "missing port", nil},
		"an answer too large": {answering(t, testConfig(6), func(context.Context, codec.Handshake, []byte) []byte { return make([]byte, QuestionBytesMax+1) }).Addr(), "limit 65536", codec.ErrCorrupt},
	} {
		if _, _, err := a.Ask(t.Context(), c.address, nil); err == nil || !strings.Contains(err.Error(), c.says) || c.is != nil && !errors.Is(err, c.is) {
			t.Errorf("%s: %v, want %q in it", name, err, c.says)
		}
	}
	if _, _, err := a.Ask(t.Context(), silent.Addr(), make([]byte, QuestionBytesMax+1)); !errors.Is(err, codec.ErrTooLarge) {
		t.Errorf("a question that is too large: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := a.Ask(ctx, silent.Addr(), nil); !errors.Is(err, context.Canceled) {
		t.Errorf("with an ended context: %v", err)
	}
}

// TestAskTimesOut: the asker's HandshakeTimeout ends the wait for a handshake, and for an answer.
func TestAskTimesOut(t *testing.T) {
	onPipes(t, func(t *testing.T) {
		slow, mute := newPipeListener(), newPipeListener()
		answering(t, pipeConfig(2, slow, noRoute), neverAnswer)
		// Goroutine: ends when the asker closes its connection.
		go func() {
			c := <-mute.conns
			if secured {
				c = tls.Server(c, tlsAs(2))
			}
			readAll(c)
		}()
		for l, says := range map[*pipeListener]string{slow: "timeout", mute: "too old"} {
			cfg := pipeConfig(1, newPipeListener(), dialPipe(l, new(atomic.Bool)))
			cfg.HandshakeTimeout = time.Second
			a, began := start(t, cfg, newSink()), time.Now()
			_, _, err := a.Ask(t.Context(), l.Addr().String(), nil)
			if !errors.Is(err, os.ErrDeadlineExceeded) || !strings.Contains(err.Error(), says) {
				t.Errorf("%v, want a timeout with %q in it", err, says)
			}
			if took := time.Since(began); took != cfg.HandshakeTimeout {
				t.Errorf("%v after %v, want it after %v", err, took, cfg.HandshakeTimeout)
			}
		}
	})
}

// anyNode returns a certificate that names only the cluster.
func anyNode(t *testing.T) *trust.Issued {
	return issue(t, nil, 1, func(c *x509.Certificate) { c.URIs = []*url.URL{trust.AnyName("x", testCluster)} })
}

// TestAskWithCertificates: a certificate without an ID serves any node, one with an ID only that
// node.
func TestAskWithCertificates(t *testing.T) {
	t.Parallel()
	config := func(id codec.NodeID, i *trust.Issued) Config {
		cfg := plainConfig(id)
		cfg.TLS = tlsOf(t, i)
		return cfg
	}
	any, named := answering(t, config(9, anyNode(t)), echo), answering(t, config(1, issue(t, nil, 1)), echo)
	for _, pair := range [][2]*TCP{{any, named}, {named, any}, {any, any}} {
		if _, _, err := pair[0].Ask(t.Context(), pair[1].Addr(), nil); err != nil {
			t.Errorf("node %d asks node %d: %v", pair[0].cfg.Node, pair[1].cfg.Node, err)
		}
	}
	connect(t, any, 1, named.Addr())
	connect(t, named, 9, any.Addr())

	liar := start(t, config(1, issue(t, nil, 1)), newSink(), func(tr *TCP) { tr.cfg.Node = 2 })
	if _, _, err := liar.Ask(t.Context(), any.Addr(), nil); !errors.Is(err, ErrRefused) {
		t.Errorf("node 2 with the certificate of node 1: %v", err)
	}
	until(t, "the refusal to be counted", func() bool { return any.Stats().By[RefusedTLS] == 1 })
	plain := start(t, plainConfig(3), newSink())
	if _, _, err := plain.Ask(t.Context(), any.Addr(), nil); err == nil {
		t.Error("a node without a certificate got an answer")
	}
}
