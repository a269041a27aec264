package scenes

import (
	"context"
	"reflect"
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
		s.must(r.ProposeAsync(data, a.take))
	}
	return a
}

// sendBulk proposes n rows as bulk writes. It skips the scene before version 0.7, which has neither
// SubmitAsync nor Proposal.Bulk, and names both indirectly so that the other scenes compile there.
func (s *stage) sendBulk(r *engine.Raft, n int) *answers {
	submitter, ok := any(r).(interface {
		SubmitAsync(context.Context, engine.Proposal, func(engine.Result, error)) error
	})
	if !ok {
		s.Skip("this version has no bulk writes")
	}
	p, a := engine.Proposal{Data: row}, &answers{}
	reflect.ValueOf(&p).Elem().FieldByName("Bulk").SetBool(true)
	for range n {
		s.must(submitter.SubmitAsync(context.Background(), p, a.take))
	}
	return a
}

// pause is the mean time between two calls of a waiting client.
const pause = 10 * time.Millisecond
