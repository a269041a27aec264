package simulation

import (
	"errors"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// client proposes entries, in a session if each must be applied only once.
//
// Owner: the run.
type client struct {
	w       *workload
	tries   int
	once    bool
	opening bool
	id      contract.SessionID // of its session, 0 for none
	serials uint64             // used in it
	// answered is the serial up to which it needs no more answers. open maps later serials to their
	// commands.
	answered uint64
	open     []sessionCommand
}

type sessionCommand struct {
	number uint64
	done   bool
}

// sessionTries is how often a command is proposed again.
const sessionTries = 6

// next proposes a few commands in the client's session, or opens one.
func (c *client) next() {
	switch {
	case c.opening:
	case c.id == 0:
		c.openSession()
	default:
		n := c.w.target()
		for range 1 + c.w.rng.IntN(c.w.s.shape.batch) {
			if len(c.open) < 8 {
				c.serials++
				number := c.w.add(op{tries: sessionTries, session: c, in: c.id, serial: c.serials})
				c.open = append(c.open, sessionCommand{number: number})
				c.w.submit(n, number)
			}
		}
	}
}

func (c *client) openSession() {
	w := c.w
	c.opening = true
	w.registered++
	id := w.registered
	p := pipeline.Proposal{Kind: codec.EntrySession, Data: replica.Registration(id, w.s.shape.sessionsMax, w.s.shape.sessionBytes)}
	n := w.target()
	w.s.note(34, uint64(n.id))
	w.put(n, attempt{opener: c}, &p, func(_ contract.Result, err error) { c.opened(id, err) })
}

// opened handles the answer to the opening of a session. If the outcome is unknown, the session is
// left to be evicted.
func (c *client) opened(id contract.SessionID, err error) {
	c.opening = false
	if err == nil {
		c.id, c.serials, c.answered, c.open = id, 0, 0, nil
		c.w.s.counts[CountSessions]++
	}
}

func (c *client) answeredTo(n *node, number uint64, r contract.Result, err error) {
	w, o := c.w, &c.w.ops[number]
	var lost *contract.UnknownError
	var expired *contract.SessionExpiredError
	var applied *contract.AppliedError
	switch {
	case err == nil:
		w.happened(n, number, r)
		c.done(number)
	case errors.As(err, &applied):
		if applied.LogID.Index != o.at.index {
			w.s.violate("node %d says that command %d was applied as %v, it was at %d", n.id, number, applied.LogID, o.at.index)
		}
		w.acknowledge(o)
		c.done(number)
	case errors.As(err, &expired):
		w.s.counts[CountExpired]++
		o.outcome = unknown
		if !o.mayHaveHappened {
			o.outcome = refused
		}
		if uint64(c.id) == uint64(expired.Session) {
			c.id = 0
		}
	case errors.As(err, &lost):
		o.mayHaveHappened = true
		c.again(number)
	case notDone(err):
		c.again(number)
	default:
		w.s.violate("node %d answers command %d with %v", n.id, number, err)
	}
}

// again repeats a command later under the same serial, or gives up.
func (c *client) again(number uint64) {
	w, o := c.w, &c.w.ops[number]
	if o.tries == 0 || w.s.healing || c.id != o.in {
		o.outcome = refused
		if o.mayHaveHappened {
			o.outcome = unknown
		}
		c.done(number)
		return
	}
	o.tries--
	w.s.after(exponential(w.rng, 300*time.Millisecond), func() {
		if w.s.healing || c.id != w.ops[number].in {
			w.ops[number].tries = 0
			c.again(number)
			return
		}
		w.s.counts[CountRepeats]++
		w.submit(w.target(), number)
	})
}

// done records that the client needs no answer to a command any more.
func (c *client) done(number uint64) {
	for i := range c.open {
		if c.open[i].number == number {
			c.open[i].done = true
		}
	}
	for len(c.open) > 0 && c.open[0].done {
		c.open = c.open[1:]
		c.answered++
	}
}
