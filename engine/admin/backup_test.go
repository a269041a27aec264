package admin

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace/millrace/engine"
)

// large has a state that takes many writes to send.
type large struct{ stateless }

func (large) Snapshot() (engine.SnapshotSource, error) {
	return source{bytes.NewReader(make([]byte, 3<<20))}, nil
}

func (large) Restore(io.Reader) error { return nil }

type source struct{ io.WriterTo }

func (source) Close() error { return nil }

// middleware wraps the handler as programs do.
type middleware struct{ recovers, dropsLength, passesDeadlines bool }

// cutting ends the request in the middle of the answer, as a node that stops does.
type cutting struct {
	http.ResponseWriter
	middleware
	cut func()
}

func (c cutting) Write(p []byte) (int, error) {
	if c.dropsLength {
		c.Header().Del("Content-Length")
	}
	if len(p) > 32<<10 {
		defer c.cut()
	}
	return c.ResponseWriter.Write(p)
}

func (c cutting) Unwrap() http.ResponseWriter {
	if !c.passesDeadlines {
		return nil
	}
	return c.ResponseWriter
}

func TestBackupCutShort(t *testing.T) {
	cfg := lone()
	cfg.SnapshotDir = t.TempDir()
	host := must(engine.OpenHost(engine.HostConfig{Config: cfg}))
	t.Cleanup(func() { _ = host.Close() })
	lead(t, must(host.Open(1, engine.GroupConfig{}, large{})))
	h := NewHost(host, Config{AlreadyAuthenticated: true})

	whole := call(h, "POST backup")
	if stated := whole.Result().ContentLength; whole.Code != http.StatusOK || stated != int64(whole.Body.Len()) {
		t.Fatalf("a whole backup has status %d and %d bytes, and states %d", whole.Code, whole.Body.Len(), stated)
	}
	if whole.Header().Get("Connection") != "" {
		t.Error("a whole backup closes its connection, so a host's would need a handshake for each group")
	}
	// Each of these defeats two of the three signs of a missing end.
	for _, m := range []middleware{{recovers: true}, {dropsLength: true}, {recovers: true, dropsLength: true, passesDeadlines: true}} {
		for _, http2 := range []bool{false, true} {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if m.recovers {
					defer func() { _ = recover() }()
				}
				ctx, cancel := context.WithCancel(r.Context())
				defer cancel()
				h.ServeHTTP(cutting{w, m, cancel}, r.WithContext(ctx))
			}))
			server.EnableHTTP2 = http2
			server.StartTLS()
			var got int64
			answer, err := server.Client().Post(server.URL+Path+"backup", "", nil)
			if err == nil {
				got, err = io.Copy(io.Discard, answer.Body)
				_ = answer.Body.Close()
			}
			if err == nil {
				t.Errorf("%+v, HTTP/2 %t: a clean end after %d of %d bytes", m, http2, got, whole.Body.Len())
			}
			server.Close()
		}
	}
}
