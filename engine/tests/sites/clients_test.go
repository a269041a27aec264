package sites

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// spread returns a call that chooses a group and a node, and calls that node. The choice changes
// after every crowd calls.
func (c scenario) spread(groups [][]*engine.Raft, at string, crowd int, callAt func(*engine.Raft) site.Call) site.Call {
	calls := make([][]site.Call, len(groups))
	for g, members := range groups {
		leader, near := g%c.LeaderHosts, members[:c.Nodes-1]
		nodes := map[string][]*engine.Raft{
			"leader": {near[leader]}, "follower": {near[(leader+1)%len(near)]}, "last": {members[c.Nodes-1]},
			"any": near, "all": members,
		}
		for _, r := range nodes[at] {
			calls[g] = append(calls[g], callAt(r))
		}
	}
	var count atomic.Uint64
	return func(ctx context.Context) error {
		d := newDice(1 + (count.Add(1)-1)/uint64(crowd))
		group := oneOf(d, calls...)
		if d.Float64() < c.Hot {
			group = calls[0]
		}
		return oneOf(d, group...)(ctx)
	}
}

// writeTo returns the scenario's write. From Settled on, it counts the outcomes in byNode.
func (c scenario) writeTo(t *testing.T, groups [][]*engine.Raft, byNode map[engine.NodeID]tally) site.Call {
	var began time.Time
	var mu sync.Mutex // guards byNode, since each call has its own goroutine
	data := c.payloads()
	write := c.spread(groups, c.At, max(1, c.Crowd), func(r *engine.Raft) site.Call {
		write := c.writeAt(t, r)
		return func(ctx context.Context) error {
			counts := time.Since(began) >= c.Settled
			if c.Period > 0 {
				<-time.After(c.Period - time.Since(began)%c.Period)
			}
			ctx, cancel := context.WithTimeout(ctx, c.Deadline)
			defer cancel()
			err := write(ctx, data())
			if counts {
				mu.Lock()
				defer mu.Unlock()
				byNode[r.NodeID()] = byNode[r.NodeID()].with(err)
			}
			return err
		}
	})
	began = time.Now() // only now, since opening sessions takes time
	return write
}

// payloads returns a source of data for writes. They differ, or a batch would compress to one
// write.
func (c scenario) payloads() func() []byte {
	const totalBytes = 1 << 20 // several batches
	random := rand.NewChaCha8([32]byte{})
	all := make([][]byte, 1+totalBytes/max(c.Size, 100))
	for i := range all {
		all[i] = make([]byte, c.Size)
		_, _ = random.Read(all[i][:int(c.RandomShare*float64(c.Size))]) // never fails
	}
	var count atomic.Uint64
	return func() []byte { return all[count.Add(1)%uint64(len(all))] }
}

type writeFunc func(ctx context.Context, data []byte) error

func (c scenario) writeAt(t *testing.T, r *engine.Raft) writeFunc {
	submit := site.Submit
	switch c.Call {
	case "SubmitAsync":
		submit = submitAsync
	case "committed":
		submit = submitUntilCommit
	case "Propose":
		return func(ctx context.Context, data []byte) error { return testbed.Err(r.Propose(ctx, data)) }
	case "ProposeBatch":
		return func(ctx context.Context, data []byte) error { return testbed.Err(r.ProposeBatch(ctx, [][]byte{data})) }
	case "pool":
		pool := engine.NewSessionPool(r)
		return func(ctx context.Context, data []byte) error { return testbed.Err(pool.Do(ctx, data)) }
	case "session":
		session, err := r.OpenSession(t.Context(), engine.Forwarding())
		if err != nil {
			t.Fatal(err)
		}
		return func(ctx context.Context, data []byte) error {
			return giveUpIfOpen(session, testbed.Err(r.Submit(ctx, engine.Proposal{Data: data, Session: session})))
		}
	}
	return func(ctx context.Context, data []byte) error {
		return submit(r, engine.Proposal{Data: data, Forward: true})(ctx)
	}
}

func giveUpIfOpen(session *engine.Session, err error) error {
	if open, is := errors.AsType[*engine.OpenCommandError](err); is {
		return errors.Join(err, session.GiveUp(open.Serial))
	}
	return err
}

func submitAsync(r *engine.Raft, p engine.Proposal) site.Call {
	return func(ctx context.Context) error { return submitAndAwait(ctx, r, p, make(chan error, 1)) }
}

// submitUntilCommit returns a call that succeeds once its entry is committed. It needs the leader.
func submitUntilCommit(r *engine.Raft, p engine.Proposal) site.Call {
	return func(ctx context.Context) error {
		answers := make(chan error, 2) // the commit and the result
		hooked := p
		hooked.Forward = false
		hooked.Committed = func(engine.LogID) { answers <- nil }
		return submitAndAwait(ctx, r, hooked, answers)
	}
}

// submitAndAwait sends a proposal's outcome to answers, and returns the first value from there.
func submitAndAwait(ctx context.Context, r *engine.Raft, p engine.Proposal, answers chan error) error {
	if err := r.SubmitAsync(ctx, p, func(_ engine.Result, err error) { answers <- err }); err != nil {
		return err
	}
	select {
	case err := <-answers:
		return err
	case <-ctx.Done():
		return &engine.UnknownError{Cause: ctx.Err()}
	}
}

func (c scenario) readAt(r *engine.Raft) site.Call {
	// A node that is behind is still fresh enough, but must renew that knowledge during a run.
	const ageMax = lagTime + 2*time.Second
	read := site.Read(r)
	switch c.Read {
	case "lease":
		read = func(ctx context.Context) error { return r.LeaseRead(ctx, func() error { return nil }) }
	case "stale":
		read = func(ctx context.Context) error { return testbed.Err(r.ReadStale(ctx, ageMax)) }
	}
	return read.Timeout(c.ReadDeadline)
}
