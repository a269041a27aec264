package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/engine/admin"
)

// motion counts transferred bytes, and records when the count last changed. The transfer, the
// progress display and the timeout use it from different goroutines.
type motion struct {
	mu    sync.Mutex
	bytes int64
	what  string // shown instead of the count
	last  time.Time
}

func newMotion() *motion { return &motion{last: time.Now()} }

// say shows a text instead of the number of bytes, until that number changes.
func (m *motion) say(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.what, m.last = what, time.Now()
}

func (m *motion) add(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes, m.what, m.last = m.bytes+int64(bytes), "", time.Now()
}

// idleTime returns the time since the last progress.
func (m *motion) idleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.last)
}

// String returns the progress for people.
func (m *motion) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.what != "" || m.bytes == 0 {
		return m.what
	}
	return size(m.bytes)
}

// counting returns a reader that counts what is read from it.
func (m *motion) counting(from io.Reader) io.Reader { return &countedReader{from, m} }

type countedReader struct {
	from io.Reader
	to   *motion
}

func (r *countedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.to.add(n)
	return n, err
}

// stuckError is the cause for which [cluster.watchRequest] ends a request.
type stuckError time.Duration

func (e stuckError) Error() string {
	return fmt.Sprintf("gave up after %v without progress", time.Duration(e))
}

// watchRequest returns a context for a long request to a node. It ends when no bytes have moved and
// the node has not answered other requests for c.timeout. While no bytes move, tell says what the
// node is doing. Call end when the request is over.
func (c *cluster) watchRequest(ctx context.Context, to target, moved *motion, tell func(*admin.Status) string) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	// Goroutine: checks that the node still answers; ended and awaited by end.
	watching.Go(func() {
		for pause(ctx, time.Second/2) == nil {
			var s admin.Status
			if moved.idleTime() < time.Second/2 {
				continue
			}
			if c.ask(ctx, http.MethodGet, to, "status", nil, &s) == nil {
				moved.say(tell(&s))
			} else if moved.idleTime() > c.timeout {
				cancel(stuckError(c.timeout))
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}
