package safety

import (
	"math/rand/v2"

	"github.com/millrace/millrace/engine"
)

// plan is what goes wrong in a world.
type plan string

const (
	nothingWrong    plan = ""
	readsOldState   plan = "a leader reads without a quorum"
	losesEntries    plan = "appends are acknowledged before the sync"
	appliesTwice    plan = "a session forgets what it has done"
	doesRefused     plan = "what is refused takes effect"
	skipsEntry      plan = "a node leaves out an entry"
	tellsWrong      plan = "clients are told a wrong place"
	readsTooOld     plan = "a stale read is older than allowed"
	appendsByItself plan = "a list gets a value from nowhere"
)

// staleAge is how old a stale read may be, in steps.
const staleAge = 40

// world is a small cluster: one log, a value a time, and nodes that have applied it up to
// somewhere. Time passes by one a step.
type world struct {
	*rand.Rand
	plan    plan
	struck  int // how often the plan did
	log     []entry
	applied [3]int   // entries, on each node
	pending []entry  // of unknown outcome; may still get into the log
	longest []uint32 // as clients knew it at each step
}

type entry struct {
	value uint64
	at    int // committed
}

// caller is a client in the midst of a call, or between two.
type caller struct {
	*Recorder
	busy, served, reads bool
	value               uint64
	append              Append
	read                Read
}

// play lets clients use a world with a seed for so many steps. It returns what they saw, and the
// nodes' states.
func play(p plan, seed uint64, clients, steps int) (*History, []State, *world) {
	h, w := new(History), &world{Rand: rand.New(rand.NewPCG(seed, 0)), plan: p}
	callers := make([]*caller, clients)
	for i := range callers {
		callers[i] = &caller{Recorder: h.Recorder()}
	}
	for range steps {
		w.longest = append(w.longest, h.Longest())
		w.move()
		c := callers[w.IntN(clients)]
		switch {
		case !c.busy:
			w.call(c)
		case !c.served:
			w.serve(c)
		default:
			c.end()
		}
	}
	for _, c := range callers {
		if c.busy { // nobody waits for it any more
			c.read.Fate, c.append.Fate, c.append.Place = engine.FateUnknown, engine.FateUnknown, 0
			c.end()
		}
	}
	states := make([]State, len(w.applied))
	for i := range states {
		states[i] = w.state(i, len(w.log))
	}
	return h, states, w
}

// strikes reports whether a fault happens now, where it is planned.
func (w *world) strikes(p plan, chance int) bool {
	if w.plan != p || w.IntN(chance) > 0 {
		return false
	}
	w.struck++
	return true
}

// move lets nodes apply, and calls of unknown outcome take effect.
func (w *world) move() {
	node := w.IntN(len(w.applied))
	w.applied[node] += w.IntN(len(w.log) - w.applied[node] + 1)
	if i := len(w.pending) - 1; i >= 0 && w.IntN(50) == 0 {
		w.commit(w.pending[i].value)
		w.pending = w.pending[:i]
	}
	if len(w.log) > 10 && len(w.longest) > 500 && w.strikes(losesEntries, 300) {
		w.log = w.log[:len(w.log)-5]
		for i := range w.applied {
			w.applied[i] = min(w.applied[i], len(w.log))
		}
	}
	if w.strikes(appendsByItself, 500) {
		w.commit(1 << 40)
	}
}

func (w *world) commit(value uint64) {
	w.log = append(w.log, entry{value, len(w.longest)})
}

func (w *world) call(c *caller) {
	c.busy, c.served, c.reads = true, false, w.IntN(3) > 0
	if !c.reads {
		c.value = c.Next()
		c.append = Append{Least: c.history.Longest()}
		return
	}
	c.read = Read{Least: c.history.Longest(), Stale: w.IntN(2) == 0}
	if c.read.Stale {
		c.read.Least = w.longest[max(0, len(w.longest)-1-staleAge)]
	}
}

// serve does what a client has called for.
func (w *world) serve(c *caller) {
	c.served = true
	fate := engine.FateDone
	switch w.IntN(40) {
	case 0:
		fate = engine.FateUnknown
	case 1, 2:
		fate = engine.FateNotDone
	}
	c.append.Fate, c.read.Fate = fate, fate
	switch {
	case c.reads:
		w.read(&c.read)
	case fate == engine.FateUnknown:
		w.pending = append(w.pending, entry{value: c.value})
	case fate == engine.FateDone || w.strikes(doesRefused, 4):
		w.commit(c.value)
		if fate == engine.FateDone && w.IntN(20) > 0 { // now and then an answer is lost, though not that there was one
			c.append.Place = uint32(len(w.log))
			if w.strikes(tellsWrong, 50) {
				c.append.Place++
			}
		}
		if w.strikes(appliesTwice, 50) {
			w.commit(c.value)
		}
	}
}

func (w *world) read(r *Read) {
	node := w.IntN(len(w.applied))
	upTo := len(w.log)
	switch {
	case r.Stale && !w.strikes(readsTooOld, 4):
		for w.applied[node] < len(w.log) && w.log[w.applied[node]].at <= len(w.longest)-staleAge {
			w.applied[node]++
		}
		upTo = w.applied[node]
	case r.Stale, w.strikes(readsOldState, 4):
		upTo = w.applied[node] / 2
	default:
		w.applied[node] = upTo
	}
	r.Length = uint32(upTo)
}

func (c *caller) end() {
	if c.busy = false; c.reads {
		c.Read(c.read)
	} else {
		c.Append(c.append)
	}
}

// state returns what a node has once it has applied so many entries.
func (w *world) state(node, upTo int) State {
	s := State{Node: uint64(node + 1), Applied: uint64(upTo)}
	for i, e := range w.log[:upTo] {
		if node != 1 || i <= upTo/2 || w.struck > 0 || !w.strikes(skipsEntry, 1) {
			s.List = append(s.List, e.value)
		}
	}
	return s
}
