package histories

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"github.com/millrace/millrace/engine"
)

var (
	forwardedSubmit = action{"forwarded Submit", anywhere, func(c *client) { c.submit(c.forwarding(), c.next()) }}
	streamWrite     = action{"stream", anywhere, (*client).stream}
)

var plainWrites = []action{
	{"Propose", onLeader, func(c *client) { c.write(c.newCall(engine.Proposal{}, c.next()), c.member.Propose) }},
	{"ProposeBatch", onLeader, (*client).proposeBatch},
	{"SubmitAsync that can't be canceled", onLeader, (*client).submitForGood},
	{"Submit", onLeader, func(c *client) { c.submit(c.options(), c.next()) }},
	{"SubmitAsync", onLeader, func(c *client) { c.submitMany(c.options) }},
	forwardedSubmit,
	{"forwarded SubmitAsync", anywhere, func(c *client) { c.submitMany(c.forwarding) }},
	{"Barrier", onLeader, (*client).barrier},
}

var writeActions = append([]action{
	poolWrite,
	briefSession,
	{"Session.Do", anywhere, inSession((*client).sessionDo)},
	{"Submit in a session", anywhere, inSession((*client).sessionSubmit)},
	{"SubmitAsync in a session", anywhere, inSession((*client).sessionSubmitAsync)},
	{"ProposeOnce", anywhere, inSession((*client).proposeOnce)},
	{"write before others", onLeader, func(c *client) { c.mix(c.options) }},
	{"forwarded write before others", anywhere, func(c *client) { c.mix(c.forwarding) }},
}, plainWrites...)

// next returns a new write. A few are large, since the intake copies those in another way.
func (c *client) next() *write {
	size := oneOf(c.random, 8, 16, 64, 512)
	if c.crowd != nil && c.crowd.isUniform {
		size = oneOf(c.random, 8, 16)
	} else if c.oneIn(300) {
		size = 80 << 10
	}
	return c.newWrite(size, c.resultSize(), c.sessionBytes)
}

func (c *client) resultSize() int {
	switch {
	case c.crowd != nil && c.crowd.resultSizes != nil:
		return oneOf(c.random, c.crowd.resultSizes...)
	case c.oneIn(30):
		return oneOf(c.random, sessionBytesMax/2, sessionBytesMax, sessionBytesMax+1)
	}
	return oneOf(c.random, 0, 8, 8, c.random.IntN(32), c.random.IntN(300))
}

// condition returns a leadership that may be out of date.
func (c *client) condition() engine.LeaderID {
	if c.leadership.IsZero() || c.oneIn(2) {
		// A node that has yet to join knows no leadership. The first node is always a founder.
		founder := c.members[0].Load()
		c.leadership = cmp.Or(c.member.Metrics().Vote.Leader, founder.Metrics().Vote.Leader)
	}
	return c.leadership
}

func (c *client) forwarding() engine.Proposal {
	p := engine.Proposal{Forward: true}
	if c.crowd != nil {
		p.IfLeader = oneOf(c.random, c.crowd.conditions...)
	} else if c.oneIn(8) {
		p.IfLeader = c.condition()
	}
	return p
}

func (c *client) options() engine.Proposal {
	return engine.Proposal{Bulk: c.oneIn(3), IfLeader: c.forwarding().IfLeader}
}

// proposal completes the options of a call, and sometimes adds a Committed hook.
func (c *client) proposal(p engine.Proposal, w *write) *call {
	made := c.newCall(p, w)
	if !p.Forward && c.oneIn(2) {
		made.options.Committed = func(id engine.LogID) {
			c.commit(made, id)
			runtime.Gosched() // so that reads can begin before the node's round has ended
		}
	}
	return made
}

func single(result engine.Result, err error) outcome {
	return outcome{results: []engine.Result{result}, err: err}
}

// write makes a blocking call, and then overwrites its buffer.
func (c *client) write(made *call, fn func(context.Context, []byte) (engine.Result, error)) *call {
	return c.block(made, func(ctx context.Context) outcome {
		data := payload(made.writes[0].number, made.writes[0].size)
		defer clear(data)
		return single(fn(ctx, data))
	})
}

type callback = func(engine.Result, error)

// writeAsync makes a call with a callback, and overwrites its buffer without waiting for that.
func (c *client) writeAsync(made *call, fn func([]byte, callback) error) *call {
	made.isAsync = true
	data := payload(made.writes[0].number, made.writes[0].size)
	c.begin(made)
	err := fn(data, func(result engine.Result, err error) {
		c.end(made, single(result, err))
		if made.member.isClosed.Load() {
			c.failf("%v got its callback after Close", made)
		} else if made.member.isClosing.Load() {
			c.saw("callback during Close")
		}
	})
	clear(data)
	if err != nil {
		c.end(made, outcome{err: err})
		if engine.FateOf(err) != engine.FateNotDone {
			c.failf("%v was not accepted, but its outcome is %v", made, engine.FateOf(err))
		}
	}
	return made
}

func (c *client) proposeBatch() {
	var writes []*write
	var datas [][]byte
	for range 1 + c.random.IntN(6) {
		w := c.next()
		writes, datas = append(writes, w), append(datas, payload(w.number, w.size))
	}
	c.block(c.newCall(engine.Proposal{}, writes...), func(ctx context.Context) outcome {
		results, err := c.member.ProposeBatch(ctx, datas)
		for _, data := range datas {
			clear(data)
		}
		clear(datas)
		return outcome{results: results, err: err}
	})
}

func (c *client) submitForGood() {
	for range oneOf(c.random, 1, 1, 3, 20) {
		c.submitAsync(context.Background(), engine.Proposal{}, c.next())
	}
}

func (c *client) submit(p engine.Proposal, w *write) *call {
	made := c.proposal(p, w)
	return c.write(made, func(ctx context.Context, data []byte) (engine.Result, error) {
		p := made.options
		p.Data = data
		return c.member.Submit(ctx, p)
	})
}

func (c *client) submitAsync(ctx context.Context, p engine.Proposal, w *write) *call {
	made := c.proposal(p, w)
	return c.writeAsync(made, func(data []byte, fn callback) error {
		p := made.options
		p.Data = data
		return c.member.SubmitAsync(ctx, p, fn)
	})
}

func (c *client) submitMany(options func() engine.Proposal) {
	for range oneOf(c.random, 1, 2, 4, 12) {
		ctx, _ := c.context()
		c.submitAsync(ctx, options(), c.next())
	}
}

// mix gives other calls the chance to overtake writes that still wait on the same member.
func (c *client) mix(options func() engine.Proposal) {
	c.submitMany(options)
	for range 2 {
		a := oneOf(c.random, plainWrites...)
		c.action = a.name
		a.run(c)
	}
}

func (c *client) stream() {
	c.submitAsync(context.Background(), engine.Proposal{Forward: true}, c.next())
}

// flood writes more than a slow state machine can apply before the deadlines.
func (c *client) flood() {
	ctx := c.timeout(200 * time.Millisecond)
	for range 8 {
		c.submitAsync(ctx, engine.Proposal{Forward: c.oneIn(4)}, c.next())
	}
}

func (c *client) barrier() {
	c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) outcome {
		id, err := c.member.Barrier(ctx)
		return outcome{barrier: id.Index, count: new(c.member.state.count()), err: err}
	})
}
