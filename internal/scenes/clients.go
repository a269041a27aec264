package scenes

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// answers counts the callbacks of asynchronous writes.
type answers struct{ all, failed atomic.Int64 }

func (a *answers) take(_ engine.Result, err error) {
	if err != nil {
		a.failed.Add(1)
	}
	a.all.Add(1)
}

// send proposes an entry n times without waiting.
func (s *stage) send(r *engine.Raft, n int, data []byte) *answers {
	a := &answers{}
	for range n {
		s.must(r.SubmitAsync(context.Background(), engine.Proposal{Data: data}, a.take))
	}
	return a
}

// sendBulk proposes n rows as bulk writes.
func (s *stage) sendBulk(r *engine.Raft, n int) *answers {
	a := &answers{}
	for range n {
		s.must(r.SubmitAsync(context.Background(), engine.Proposal{Data: row, Bulk: true}, a.take))
	}
	return a
}

// pause is the mean time between two calls of a waiting client.
const pause = 10 * time.Millisecond
