package histories

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/engine"
)

const (
	// retryName is the name of calls of Session.Retry that repeat a command.
	retryName = "Session.Retry"
	closeName = "Session.Close"
)

var briefSession = action{"command of a brief session", anywhere, (*client).briefSession}

// briefSession opens a session for one command. It then acts as a client that has crashed before
// it could store the answer: it resumes the session on any node, and repeats the command. Often the
// session was closed meanwhile.
func (c *client) briefSession() {
	defer func(usual engine.SessionState) { c.session = usual }(c.session)
	if !c.openSession() {
		return
	}
	s := c.resume(c.session)
	serial, err := s.Reserve()
	c.must(err)
	stored := s.State()
	w := c.nextInSession(new(atomic.Int64))
	w.session = stored.ID
	attempt := func(ctx context.Context, data []byte) (engine.Result, error) {
		return s.Retry(ctx, serial, data)
	}
	c.write(c.command(w), attempt)

	isClosed := c.oneIn(2) && c.closeSession(stored)
	c.action, c.member = retryName, c.anyMember(c.random)
	s = c.resume(stored)
	c.write(c.command(w), attempt)
	if !isClosed {
		c.closeSession(stored)
	}
}

// closeSession calls any node, so that it can overtake the commands on another node's stream.
func (c *client) closeSession(state engine.SessionState) bool {
	c.action, c.member = closeName, c.anyMember(c.random)
	s := c.resume(state)
	return c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) outcome {
		if err := s.Close(ctx); err != nil {
			return outcome{err: err}
		}
		return outcome{closed: state.ID}
	}).err == nil
}

// sessionEnding is the first news that a session no longer exists.
type sessionEnding struct {
	told *call
	// applied counts the writes that any member had applied by then.
	applied int
}

// noteEndedSession records the session whose end a call has reported, if any. It needs mu.
func (h *history) noteEndedSession(c *call) {
	id := c.closed
	if expired, is := errors.AsType[*engine.SessionExpiredError](c.err); is {
		id = expired.Session
	}
	if _, isKnown := h.endings[id]; id != 0 && !isKnown {
		h.endings[id] = sessionEnding{c, len(h.applied)}
		h.unprobed = append(h.unprobed, id)
	}
}

// sendLateCommands sends a command to each session that has ended since the last time. A session
// that has come back would otherwise be noticed only if a command happened to be on its way.
//
// It must follow a fault soon, before evictions end such a session again.
func (c *cluster) sendLateCommands() {
	for _, g := range c.groups {
		g.mu.Lock()
		ended := g.unprobed
		g.unprobed = nil
		g.mu.Unlock()

		one := c.newClient(g)
		one.action = "late command"
		for _, id := range ended {
			if c.t.Failed() {
				return // further waits could trip the watchdog, whose panic would hide the failure
			}
			one.sendLateCommand(id)
		}
	}
}

func (c *client) sendLateCommand(id engine.SessionID) {
	w := c.nextInSession(new(atomic.Int64))
	w.session = id
	var made *call
	// A pool that opens its sessions in the background may use up CallsMax for a moment.
	c.eventually(func() bool {
		c.member = c.leader(c.random)
		made = c.command(w)
		made.timeout = waitTimeout
		c.begin(made)
		data := payload(w.number, w.size)
		c.end(made, single(c.member.ProposeOnce(c.timeout(waitTimeout), id, 1, data)))
		return !exceedsCallsMax(made.err)
	})
	if !is[*engine.SessionExpiredError](made.err) {
		c.failf("session %d had ended, but %v got no SessionExpiredError", id, made)
	}
}

// checkSessionEnd checks the promises that are made about an applied write when its session ends.
func (h *history) checkSessionEnd(w *write) {
	if w.position == 0 {
		return
	}
	if ending, hasEnded := h.endings[w.session]; hasEnded && w.position > ending.applied {
		h.failf("%v took effect after %v had reported the end of its session", w.calls, ending.told)
	}
	// Unlike ProposeOnce, Retry also speaks for the earlier attempts of its command.
	for _, c := range w.calls {
		if _, noEffect := sessionEnd(c.err); noEffect && c.name == retryName {
			h.failf("%v claims NoEffect, but its command was applied as %v", c, w.id)
		}
	}
}
