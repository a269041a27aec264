package histories

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/engine"
)

// inSession returns an action that proposes commands of the client's session, retries the open ones
// on other nodes, and abandons the rest.
func inSession(propose func(*client, *engine.Session) []*call) func(*client) {
	return func(c *client) {
		if c.session.ID == 0 && !c.openSession() {
			return
		}
		s := c.resume(c.session)
		// The commands of this step acknowledge all earlier ones, and so have the cache to
		// themselves.
		c.sessionBytes = new(atomic.Int64)
		defer func() { c.sessionBytes = nil }()
		for _, made := range propose(c, s) {
			open, isOpen := errors.AsType[*engine.OpenCommandError](made.err)
			if !isOpen {
				continue
			}
			c.action, c.member = retryName, c.anyMember(c.random)
			s = c.resume(s.State())
			c.write(c.command(made.writes[0]), func(ctx context.Context, data []byte) (engine.Result, error) {
				return s.Retry(ctx, open.Serial, data)
			})
		}
		for _, serial := range s.State().Open {
			c.must(s.GiveUp(serial))
		}
		c.session = s.State()
	}
}

// sharedSessionWrite proposes a command in the session of a crowd, and retries it a few times.
var sharedSessionWrite = action{"Submit in a shared session", anywhere, func(c *client) {
	p := c.forwarding()
	p.Session = c.crowd.session
	w := c.nextInSession(&c.crowd.sessionBytes)
	for range 3 {
		err := c.submit(p, w).err
		open, isOpen := errors.AsType[*engine.OpenCommandError](err)
		if !isOpen {
			c.sawIf(isFull(err), "session full")
			return
		}
		p.Serial = open.Serial
	}
	c.must(p.Session.GiveUp(p.Serial))
}}

// isFull reports whether a call found no room among the open commands of a session or a pool.
func isFull(err error) bool {
	return errors.Is(err, engine.ErrBusy) && !is[*engine.BusyError](err) && !is[*engine.OverloadError](err) && !exceedsCallsMax(err)
}

func (c *client) nextInSession(sessionBytes *atomic.Int64) *write {
	c.sessionBytes = sessionBytes
	defer func() { c.sessionBytes = nil }()
	return c.next()
}

func (c *client) must(err error) {
	if err != nil {
		c.failf("%s by client %d: %v", c.action, c.id, err)
	}
}

func (c *client) openSession() bool {
	made := c.newCall(engine.Proposal{})
	made.name = "OpenSession"
	return c.block(made, func(ctx context.Context) outcome {
		s, err := c.member.OpenSession(ctx, engine.Forwarding())
		if err == nil {
			c.session = s.State()
		}
		return outcome{err: err}
	}).err == nil
}

func (c *client) resume(state engine.SessionState) *engine.Session {
	s, err := engine.ResumeSession(c.member.Raft, state, engine.Forwarding())
	c.must(err)
	return s
}

func (c *client) command(w *write) *call { return c.newCall(engine.Proposal{Forward: true}, w) }

func (c *client) sessionDo(s *engine.Session) []*call {
	return []*call{c.write(c.command(c.next()), s.Do)}
}

func (c *client) sessionSubmit(s *engine.Session) []*call {
	serial, err := s.Reserve()
	c.must(err)
	return []*call{c.submit(engine.Proposal{Session: s, Serial: serial, Forward: true}, c.next())}
}

func (c *client) sessionSubmitAsync(s *engine.Session) (calls []*call) {
	for range 1 + c.random.IntN(4) {
		ctx, _ := c.context()
		calls = append(calls, c.submitAsync(ctx, engine.Proposal{Session: s, Forward: true}, c.next()))
	}
	for _, made := range calls {
		<-made.done
	}
	return calls
}

// proposeOnce repeats its command whatever the answer was, like a client that never received it.
func (c *client) proposeOnce(s *engine.Session) []*call {
	serial, err := s.Reserve()
	c.must(err)
	w := c.next()
	for range 2 {
		c.write(c.command(w), func(ctx context.Context, data []byte) (engine.Result, error) {
			return c.member.ProposeOnce(ctx, s.ID(), serial, data)
		})
		c.member = c.anyMember(c.random)
	}
	return nil
}
