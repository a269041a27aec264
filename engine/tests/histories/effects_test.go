package histories

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// TestSessionsThatEnd checks NoEffect. Each write has only one call, so [history.checkFate] can
// refute that call's claim.
func TestSessionsThatEnd(t *testing.T) {
	once := action{"ProposeOnce", anywhere, func(c *client) {
		c.inEndingSession(func(ctx context.Context, data []byte) (engine.Result, error) {
			return c.member.ProposeOnce(ctx, c.session.ID, c.session.Next, data)
		})
	}}
	do := action{"Session.Do", anywhere, func(c *client) {
		c.inEndingSession(func(ctx context.Context, data []byte) (engine.Result, error) {
			return c.resume(c.session).Do(ctx, data)
		})
	}}
	w := workload{sessionsMax: 61, endsSessions: true}
	w.parts = append(w.parts, func(c *cluster) {
		for _, f := range []fault{flapping, series} {
			c.meet(crowd{name: "sessions", clients: 32, steps: 8, actions: []action{once, do}}, withEvictions(f))
		}
	})
	for _, a := range []action{once, do} {
		for _, err := range []string{"*contract.SessionExpiredError", "*contract.SessionAnsweredError"} {
			w.events = append(w.events, a.name+": "+err+" without effect", a.name+": "+err+" after an effect")
		}
	}
	runSeeds(t, layouts, w)
}

// inEndingSession proposes the next command of the client's session, which may have been evicted.
// Sometimes the command after it is sent meanwhile, as by a client that has given up.
func (c *client) inEndingSession(propose func(context.Context, []byte) (engine.Result, error)) {
	if c.session.ID == 0 && !c.openSession() {
		return
	}
	if c.oneIn(3) {
		defer c.overtake(oneOf(c.random, 0, 2*c.roundTrip, electionTimeout))()
	}
	made := c.write(c.command(c.nextInSession(new(atomic.Int64))), propose)
	c.session.Next += 2
	if is[*engine.SessionExpiredError](made.err) {
		c.session.ID = 0
	}
}

// overtake proposes the command after the next one at the leader, after a delay.
func (c *client) overtake(delay time.Duration) (wait func()) {
	w, state := c.nextInSession(new(atomic.Int64)), c.session
	// This call has its own goroutine, so it is not ordered with those of c.
	made := new(*c).command(w)
	made.name, made.member = "overtaking ProposeOnce", c.leader(c.random)
	made.timeout = waitTimeout
	time.AfterFunc(delay, func() {
		c.begin(made)
		c.end(made, single(made.member.ProposeOnce(c.timeout(waitTimeout), state.ID, state.Next+1, payload(w.number, w.size))))
	})
	return func() { <-made.done }
}

// sessionEnd reports whether a call found its session or its serial number gone, and the error's
// NoEffect.
func sessionEnd(err error) (ended, noEffect bool) {
	switch err := err.(type) {
	case *engine.SessionExpiredError:
		return true, err.NoEffect
	case *engine.SessionAnsweredError:
		return true, err.NoEffect
	}
	return false, false
}

func (c *call) mayHaveEffect() bool {
	_, noEffect := sessionEnd(c.err)
	return !noEffect && engine.FateOf(c.err) != engine.FateNotDone
}
