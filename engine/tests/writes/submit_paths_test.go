package writes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// submitPath is one of the ways of a [engine.Proposal] to the log, each of which passes its data
// and options on by itself.
type submitPath struct {
	node    *engine.Raft
	session *engine.Session
	async   bool
	forward bool
}

// submit returns the outcome of a proposal. It overwrites the data as soon as the call has
// returned.
func (s submitPath) submit(ctx context.Context, p engine.Proposal) error {
	p.Session, p.Forward = s.session, s.forward
	if !s.async {
		defer clear(p.Data)
		return testbed.Err(s.node.Submit(ctx, p))
	}
	outcome := make(chan error, 1)
	if err := s.node.SubmitAsync(ctx, p, func(_ engine.Result, err error) { outcome <- err }); err != nil {
		return err
	}
	clear(p.Data)
	return <-outcome
}

func eachSubmitPath(t *testing.T, test func(*testing.T, *testbed.Cluster, submitPath)) {
	t.Parallel()
	for i := range 8 {
		path, inSession := submitPath{async: i&1 != 0, forward: i&2 != 0}, i&4 != 0
		t.Run(fmt.Sprintf("async=%v,forward=%v,session=%v", path.async, path.forward, inSession), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := startDistant(t)
				path.node = c.Leader()
				if path.forward {
					_, path.node = c.Follower()
				}
				if inSession {
					path.session = testbed.Resume(t, path.node, engine.SessionState{ID: c.OpenSession(), Next: 1})
				}
				test(t, c, path)
			})
		})
	}
}

// The context ends while the write is on its way. A blocking call then doesn't know the outcome, a
// callback still gets it, and the entry has the data of the time of the call.
func TestWriteOutlivesItsContextAndBuffer(t *testing.T) {
	eachSubmitPath(t, func(t *testing.T, c *testbed.Cluster, path submitPath) {
		for i, data := range []string{"small", strings.Repeat("large", 10_000)} {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(distantTrip/4, cancel)
			err := path.submit(ctx, engine.Proposal{Data: []byte(data)})
			if (path.async && err != nil) || (!path.async && !errors.As(err, new(*engine.UnknownError))) {
				t.Errorf("%.5s: the outcome is %v", data, err)
			}
			c.Agree(i + 1)
			if !c.Machines[1].Holds(data) {
				t.Errorf("%.5s: other data was applied", data)
			}
		}
	})
}

func TestEveryPathKeepsTheOptions(t *testing.T) {
	eachSubmitPath(t, func(t *testing.T, c *testbed.Cluster, path submitPath) {
		now := c.Propose("first").LogID.Leader
		other := now
		other.Term++
		err := path.submit(t.Context(), engine.Proposal{Data: []byte("other"), IfLeader: other})
		if !errors.As(err, new(*engine.LeadershipError)) {
			t.Errorf("under another leadership: %v, want a LeadershipError", err)
		}

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		err = path.submit(ended, engine.Proposal{Data: []byte("ended")})
		if !errors.Is(err, context.Canceled) || errors.As(err, new(*engine.UnknownError)) {
			t.Errorf("with an ended context: %v, want its error", err)
		}

		var commits atomic.Int32
		p := engine.Proposal{Data: []byte("late"), IfLeader: now}
		if !path.forward {
			p.Committed = func(engine.LogID) { commits.Add(1) }
		}
		if err := path.submit(t.Context(), p); err != nil || (!path.forward && commits.Load() != 1) {
			t.Errorf("under this leadership: %v, after %d calls of Committed", err, commits.Load())
		}
		if sm := c.Machines[c.Leader().NodeID()]; sm.Len() != 2 || !sm.Holds("late") {
			t.Errorf("the leader has applied %d entries, want the first and the last", sm.Len())
		}
	})
}

// Close lets an accepted write complete, and refuses later ones while it waits.
func TestCloseOnEveryPath(t *testing.T) {
	eachSubmitPath(t, func(t *testing.T, _ *testbed.Cluster, path submitPath) {
		outcomes := make(chan error, 2)
		go func() { outcomes <- path.submit(t.Context(), engine.Proposal{Data: []byte("late")}) }()
		synctest.Wait()
		go func() { outcomes <- path.node.Close() }()
		synctest.Wait()
		err := path.submit(t.Context(), engine.Proposal{Data: []byte("refused")})
		if !errors.Is(err, engine.ErrStopped) || errors.As(err, new(*engine.UnknownError)) {
			t.Errorf("a write during Close: %v, want %v", err, engine.ErrStopped)
		}
		if err := errors.Join(<-outcomes, <-outcomes); err != nil {
			t.Errorf("the accepted write, or Close: %v", err)
		}
	})
}

// A write whose context can't end stays, also if it is traced and waits in the queue. Barrier
// returns once all such writes are applied.
func TestAcceptedAsyncWritesStay(t *testing.T) {
	t.Parallel()
	for _, trace := range []*engine.CallTrace{nil, {}} {
		testbed.Watched(t, func(t *testing.T) {
			sm := testbed.NewRegister()
			r := testbed.OpenAlone(t, lateRegister{sm}, func(cfg *engine.Config) {
				cfg.UnappliedBytesMax = 1 << 20
				cfg.Observers = append(cfg.Observers, func(string, engine.NodeID) engine.Observer {
					return engine.Observer{Trace: func(context.Context, engine.TracedCall) *engine.CallTrace { return trace }}
				})
			})
			ctx, cancel := context.WithCancel(t.Context())
			datas := append([]string{"late"}, slices.Repeat([]string{strings.Repeat("x", 16<<10)}, 200)...)
			for _, data := range datas {
				buffer := []byte(data)
				if err := r.SubmitAsync(context.WithoutCancel(ctx), engine.Proposal{Data: buffer}, func(engine.Result, error) {}); err != nil {
					t.Fatal(err)
				}
				clear(buffer)
				synctest.Wait()
			}
			cancel()
			if err := r.SubmitAsync(ctx, engine.Proposal{Data: nil}, func(engine.Result, error) {}); !errors.Is(err, context.Canceled) {
				t.Errorf("with an ended context: %v", err)
			}
			if _, err := r.Barrier(t.Context()); err != nil || !slices.Equal(sm.Datas, datas) {
				t.Errorf("Barrier: %v, with %d entries applied, want the %d accepted ones", err, sm.Len(), len(datas))
			}
		})
	}
}
