package live

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// forwardCall is a blocking write that is forwarded to the leader. It is pooled after a success, to
// avoid allocations. It is not pooled after an error, since the replica may still refer to it.
type forwardCall struct {
	*Caller
	sending
	request replica.Forward
	// timeout is for Config.ForwardTimeout. It is nil until a context has had no earlier
	// deadline.
	timeout *time.Timer
}

// reusedBytesMax is the largest copy of a proposal that an idle [forwardCall] keeps.
const reusedBytesMax = 16 << 10

func (srv *Server) newForwardCall() *forwardCall {
	if c, found := srv.forwardCalls.Get().(*forwardCall); found {
		return c
	}
	c := &forwardCall{Caller: NewCaller("the leader's answer to a proposal")}
	c.request = replica.Forward{Caller: c.Caller, Claim: c.claim, Release: c.release}
	return c
}

func (srv *Server) reuseForwardCall(c *forwardCall) {
	f, data := &c.request, c.request.Proposal.Data
	*f = replica.Forward{Caller: f.Caller, Claim: f.Claim, Release: f.Release}
	if cap(data) <= reusedBytesMax {
		f.Proposal.Data = data[:0]
	}
	c.state.Store(notSent)
	srv.forwardCalls.Put(c)
}

func (c *forwardCall) startTimeout(d time.Duration) <-chan time.Time {
	if c.timeout == nil {
		c.timeout = time.NewTimer(d)
	} else {
		c.timeout.Reset(d)
	}
	return c.timeout.C
}

// forward sends a proposal to the leader that this node knows, and waits for the response.
func (srv *Server) forward(ctx context.Context, p *pipeline.Proposal, t *Trace) (contract.Result, error) {
	c, timeout, err := srv.postForward(ctx, p, t)
	if err != nil {
		return contract.Result{}, err
	}
	result, err := srv.awaitForward(ctx, c, timeout)
	timerIdle := true
	if timeout != nil {
		timerIdle = c.timeout.Stop()
	}
	if timerIdle && err == nil {
		srv.reuseForwardCall(c)
	}
	return result, err
}

// postForward hands a proposal to the loop. The timeout is nil if ctx ends before ForwardTimeout.
// It is separate from [Server.forward], so that its large frame is off the stack during the wait.
func (srv *Server) postForward(
	ctx context.Context, p *pipeline.Proposal, t *Trace,
) (*forwardCall, <-chan time.Time, error) {
	t.forwards(srv.Status().Leader.ID)
	c := srv.newForwardCall()
	f := &c.request
	// Copy the data: the replica may still send it after the caller has given up.
	data := append(f.Proposal.Data, p.Data...)
	f.Proposal = pipeline.Proposal{Data: data, Kind: p.Kind, IfLeader: p.IfLeader, Observe: t.observe()}
	f.Parent, f.TraceState = t.parent(), t.state()
	var timeout <-chan time.Time
	f.Timeout = TimeLeft(ctx)
	if f.Timeout == 0 || f.Timeout > srv.Config.ForwardTimeout {
		f.Timeout = srv.Config.ForwardTimeout
		timeout = c.startTimeout(f.Timeout)
	}
	if !srv.Box.Forward(f) {
		return nil, nil, srv.StoppedErr()
	}
	return c, timeout, nil
}

// TimeLeft returns the time until a context's deadline, at least a nanosecond, or 0 if it has none.
func TimeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(1, time.Until(deadline))
	}
	return 0
}

// sending records whether a forwarded proposal may have reached a leader. The loop's claim races
// with the caller's withdraw, and the winner decides whether a canceled write certainly had no
// effect or has an unknown outcome.
type sending struct{ state atomic.Int32 }

const (
	notSent   = iota // it waits for a leader, or was refused
	maybeSent        // a leader may have it
	withdrawn        // the caller gave up while no leader had it
)

func (s *sending) claim() bool    { return s.state.CompareAndSwap(notSent, maybeSent) }
func (s *sending) release()       { s.state.CompareAndSwap(maybeSent, notSent) }
func (s *sending) withdraw() bool { return s.state.CompareAndSwap(notSent, withdrawn) }

// awaitForward waits for the response, the end of ctx, or the timeout. It does not select on
// srv.Stopped, since all callers would contend for that channel's lock. A stopping node responds to
// every forwarded call instead.
func (srv *Server) awaitForward(ctx context.Context, c *forwardCall, timeout <-chan time.Time) (contract.Result, error) {
	select {
	case o := <-c.reply:
		return o.result, o.err
	case <-ctx.Done():
		return srv.leaveForward(c, &contract.ContextError{Err: ctx.Err(), Cause: context.Cause(ctx), What: c.What})
	case <-timeout:
		return srv.leaveForward(c, &contract.ContextError{Err: context.DeadlineExceeded, Cause: replica.ErrNoAnswer})
	}
}

// leaveForward returns the outcome of a call whose caller can wait no longer.
func (srv *Server) leaveForward(c *forwardCall, ended *contract.ContextError) (contract.Result, error) {
	// The answer may have arrived at the same moment, and is better than an unknown outcome.
	if o, ok := c.answered(); ok {
		return o.result, o.err
	}
	return contract.Result{}, srv.abandonForward(c, ended)
}

// abandonForward tells the replica that the caller has given up, and returns the caller's error.
func (srv *Server) abandonForward(c *forwardCall, ended *contract.ContextError) error {
	var cause error = ended
	defer srv.Box.PostMember(func(m *replica.Inbox) { m.Abandon(&c.request, cause) })
	if c.withdraw() {
		// No leader has the proposal, and none will get it now, so it certainly has no effect.
		now := srv.Status()
		ended.What = now.Awaits()
		if now.Leader.ID != 0 {
			ended.What = fmt.Sprintf("the leader, node %d, to accept a proposal", now.Leader.ID)
		}
		return ended
	}
	if ended.Cause == replica.ErrNoAnswer {
		cause = replica.ErrNoAnswer
	}
	return &contract.UnknownError{Cause: cause}
}
