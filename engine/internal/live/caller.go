package live

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// Caller is a call that waits for an answer of the member. Only the first answer counts: one may be
// on its way from the applier when another ends the wait.
type Caller struct {
	reply chan outcome
	What  string // completes "waiting for ..."
	// committed is the entry whose Apply the answer waits for, if any. The loop sets it, so the
	// caller may read it only once Server.roundsEnded is closed.
	committed codec.LogID
}

// outcome is the answer to a caller.
type outcome struct {
	result contract.Result
	err    error
}

// NewCaller returns a call whose errors say that it waited for what.
func NewCaller(what string) *Caller { return &Caller{reply: make(chan outcome, 1), What: what} }

// Answer implements [replica.Caller].
func (c *Caller) Answer(result contract.Result, err error) {
	select {
	case c.reply <- outcome{result, err}:
	default:
	}
}

// answered returns an answer that has already arrived, false if there is none.
func (c *Caller) answered() (outcome, bool) {
	select {
	case o := <-c.reply:
		return o, true
	default:
		return outcome{}, false
	}
}

// Request passes a request to the leader's member and waits for the answer.
func (srv *Server) Request(ctx context.Context, c *Caller, a replica.Request) (codec.LogID, error) {
	if ctx.Err() != nil {
		return codec.LogID{}, pipeline.EndedWaiting(ctx, c.What)
	}
	if !srv.Status().Leads {
		return codec.LogID{}, srv.NotLeader()
	}
	if !srv.Box.PostRequest(a) {
		return codec.LogID{}, srv.StoppedErr()
	}
	done := ctx.Done()
	var roundsEnded <-chan struct{}
	for {
		select {
		case o := <-c.reply:
			return o.result.LogID, nameWait(c.What, o.err)
		case <-done:
			// Only the member knows whether the request has had an effect, so ask it to cancel the
			// request, and keep waiting for its answer.
			done, roundsEnded = nil, srv.roundsEnded
			srv.Box.PostRequest(replica.Cancel{Caller: c, Cause: pipeline.ContextEnded(ctx)})
		case <-roundsEnded:
			// Nobody reads the cancellation, and the state machine or the disk may delay the node's
			// stop for any length of time.
			return c.giveUp(ctx)
		case <-srv.Stopped:
			// An answer may have arrived while the node ended.
			if o, ok := c.answered(); ok {
				return o.result.LogID, nameWait(c.What, o.err)
			}
			return codec.LogID{}, srv.StoppedErr()
		}
	}
}

// giveUp returns the outcome of a request whose context has ended, after the member's last round.
func (c *Caller) giveUp(ctx context.Context) (codec.LogID, error) {
	if o, ok := c.answered(); ok {
		return o.result.LogID, nameWait(c.What, o.err)
	}
	ended := pipeline.EndedWaiting(ctx, c.What)
	if c.committed.IsZero() {
		// The member never saw the request, so it has had no effect.
		return codec.LogID{}, ended
	}
	return codec.LogID{}, &contract.UnknownError{LogID: c.committed, Cause: ended}
}

// nameWait adds what the call was waiting for to a context's error that doesn't say it, also within
// an [contract.UnknownError].
func nameWait(what string, err error) error {
	switch e := err.(type) {
	case *contract.UnknownError:
		return &contract.UnknownError{LogID: e.LogID, Cause: nameWait(what, e.Cause)}
	case *contract.ContextError:
		if e.What == "" {
			return &contract.ContextError{Err: e.Err, Cause: e.Cause, What: what}
		}
	}
	if err == context.Canceled || err == context.DeadlineExceeded {
		return &contract.ContextError{Err: err, Cause: err, What: what}
	}
	return err
}

// Command passes one input to the consensus core. It returns an error if the core rejects the
// input, or if the node has stopped.
func (srv *Server) Command(in consensus.Input) error {
	c := NewCaller("")
	if !srv.Box.PostRequest(replica.Command{Caller: c, Input: in}) {
		return srv.StoppedErr()
	}
	select {
	case o := <-c.reply:
		return o.err
	case <-srv.Stopped:
	}
	// An answer may have arrived while the node ended.
	if o, ok := c.answered(); ok {
		return o.err
	}
	return srv.StoppedErr()
}

// RequestDurable passes a request to the member of any node and waits until its result is durable.
// Errors are those of [Server.Await] and of the answer.
func (srv *Server) RequestDurable(ctx context.Context, c *Caller, a replica.Request) error {
	o, err := srv.Await(ctx, c.What, c.reply, func() bool { return srv.Box.PostRequest(a) })
	return cmp.Or(err, o.err)
}

// Await calls begin, which starts something that will answer on reply, of capacity 1, and returns
// the answer. begin returns false if the node has ended. Errors: the context's, if it had ended
// before; an [contract.UnknownError], if it ended later; one that wraps [contract.ErrStopped], if
// nothing was begun.
func (srv *Server) Await[T any](ctx context.Context, what string, reply <-chan T, begin func() bool) (answer T, err error) {
	if ctx.Err() != nil {
		return answer, pipeline.EndedWaiting(ctx, what)
	}
	if !begin() {
		return answer, srv.StoppedErr()
	}
	select {
	case answer = <-reply:
		return answer, nil
	case <-ctx.Done():
		return answer, &contract.UnknownError{Cause: pipeline.EndedWaiting(ctx, what)}
	case <-srv.Stopped:
	}
	// An answer may have arrived while the node ended.
	select {
	case answer = <-reply:
		return answer, nil
	default:
		return answer, srv.StoppedErr()
	}
}

// ask returns what fn finds in the loop, after the next round. After an error, nothing has
// happened.
func (srv *Server) ask[T any](ctx context.Context, fn func(*loop) T) (T, error) {
	reply := make(chan T, 1)
	answer, err := srv.Await(ctx, "", reply, func() bool {
		return srv.afterRound(func(l *loop) { reply <- fn(l) })
	})
	return answer, AsNotDone(err)
}

// AsNotDone turns an error of [Server.Await] into one that means that nothing happened, for
// operations that have no effect of their own.
func AsNotDone(err error) error {
	if unknown, ok := err.(*contract.UnknownError); ok {
		return unknown.Cause
	}
	return err
}

func (srv *Server) Transfer(ctx context.Context, target codec.NodeID, choose replica.Choice) error {
	c := NewCaller("the leadership to be transferred")
	noLeader := &contract.ContextError{Err: context.DeadlineExceeded, Cause: context.DeadlineExceeded, What: c.What}
	_, err := srv.Request(ctx, c, replica.Transfer{
		Caller: c, Target: target, Choose: choose, Timeout: TimeLeft(ctx), NoLeader: noLeader,
	})
	return srv.LogCall("TransferLeadership", err, "peer", target)
}
