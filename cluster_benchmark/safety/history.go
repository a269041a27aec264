package safety

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Append is an append to the list, of the value that [Recorder.Next] returned.
type Append struct {
	Place uint32 // position returned to the client, from 1; 0 if none was returned
	Least uint32 // [History.Longest] before the call
	Fate  engine.Fate
}

// Read is a read of the length of the list.
type Read struct {
	Length uint32
	// Least is [History.Longest] before the call. For a stale read, it must be taken earlier by at
	// least the allowed staleness.
	Least uint32
	Stale bool
	By    string // the kind of call and the node, for output
	Fate  engine.Fate
}

// History has the calls of all clients of a run.
type History struct {
	longest atomic.Uint32

	// mu guards the fields below, since clients register and report violations concurrently.
	mu        sync.Mutex
	recorders []*Recorder
	wrong     Findings // answers that contradict a length observed before their call
}

// Longest returns the highest length or position that any client has received. Every linearizable
// operation that starts later must find the list at least that long. It is safe for concurrent use.
func (h *History) Longest() uint32 { return h.longest.Load() }

// told records a length or position that a client has received.
func (h *History) told(length uint32) {
	for before := h.Longest(); before < length && !h.longest.CompareAndSwap(before, length); before = h.Longest() {
	}
}

// Recorder records the calls of one client. Each call is either checked immediately or stored in a
// few bytes, so that a run can last for days.
//
// Owner: the client's goroutine until it exits, then [History.Check].
type Recorder struct {
	history *History
	number  int
	book    Book
	serial  uint64 // serial number of the latest append
	reads   Count
	stale   Count
}

// Recorder returns a recorder for the next client, numbered from 0.
func (h *History) Recorder() *Recorder {
	h.mu.Lock()
	defer h.mu.Unlock()
	number := len(h.recorders)
	r := &Recorder{history: h, number: number, book: NewBook(number, IdentityBytes)}
	h.recorders = append(h.recorders, r)
	return r
}

// Next returns the value for the client's next append: the client's number in the upper 32 bits,
// and a serial number in the lower. The client must pass the outcome to [Recorder.Append].
func (r *Recorder) Next() (value uint64) {
	r.serial = r.book.issued
	r.book.issued++
	return r.book.client<<32 | r.serial
}

// Append records the outcome of the latest append, once it has finished or been abandoned.
func (r *Recorder) Append(a Append) {
	switch a.Fate {
	case engine.FateNotDone:
		r.book.Refuse(r.serial)
	case engine.FateDone:
		if a.Place == 0 {
			r.book.unplaced.Add(r.serial)
		} else {
			r.book.Acknowledge(r.serial, codec.LogID{Index: codec.Index(a.Place)})
		}
		if a.Place != 0 && a.Place <= a.Least {
			r.fault(tooEarly, "client %d was told place %d; %d values had been there before it called", r.number, a.Place, a.Least)
		}
		r.history.told(a.Place)
	default:
		r.book.Unknown(r.serial)
	}
}

// Read records a read.
func (r *Recorder) Read(a Read) {
	count, what := &r.reads, tooShort
	if a.Stale {
		count, what = &r.stale, tooOld
	}
	count.add(a.Fate)
	switch {
	case a.Fate != engine.FateDone:
	case a.Length < a.Least:
		r.fault(what, "client %d was told that there are %d values, %s; %d had been there before it asked", r.number, a.Length, a.By, a.Least)
	default:
		r.history.told(a.Length)
	}
}

func (r *Recorder) fault(what, format string, args ...any) {
	r.history.mu.Lock()
	defer r.history.mu.Unlock()
	r.history.wrong.Fault(what, format, args...)
}

// newListMachine replays a node's list into a machine, so that [Check] can verify it. The machine's
// sum only covers writes whose position was returned to a client. Positions can therefore be
// checked even if some writes have an unknown outcome.
func newListMachine(node uint64, list []uint64, books []*Book) *Machine {
	m := NewMachine(len(books), IdentityBytes)
	m.name = fmt.Sprint("node ", node)
	m.told = func(client, serial uint64) bool {
		b := books[client]
		return !b.unknown.Has(serial) && !b.unplaced.Has(serial)
	}
	data := make([]byte, IdentityBytes)
	for i, value := range list {
		PutIdentity(data, value>>32, value&math.MaxUint32)
		m.apply(&codec.Entry{ID: codec.LogID{Index: codec.Index(i + 1)}, Data: data})
	}
	return m
}

// Findings is the result of the checks.
type Findings struct {
	Faults   []Fault  // one element for each kind of violation found
	Unproven []string // reasons why the check is inconclusive

	Appends, Reads, StaleReads Count
}

// Fault is a violation.
type Fault struct {
	What     string
	Times    int
	Examples []string // details of the first few occurrences; each may span several lines
}

// Violations.
const (
	altered   = "the list lacks an acknowledged append, or has one elsewhere or twice, or one that was refused or never made"
	tooEarly  = "an append was placed before values that existed when it was called"
	tooShort  = "a linearizable read found the list shorter than it had been"
	tooOld    = "a stale read is older than allowed"
	shrunk    = "the list is shorter in the end than a client had found it"
	different = "nodes that applied the same have different states"
)

const examplesMax = 3 // examples kept per fault; more would be repetitive

// Fault adds a violation.
func (v *Findings) Fault(what, format string, args ...any) {
	i := slices.IndexFunc(v.Faults, func(f Fault) bool { return f.What == what })
	if i < 0 {
		i, v.Faults = len(v.Faults), append(v.Faults, Fault{What: what})
	}
	f := &v.Faults[i]
	if f.Times++; len(f.Examples) < examplesMax {
		f.Examples = append(f.Examples, fmt.Sprintf(format, args...))
	}
}

func (v *Findings) unproven(format string, args ...any) {
	v.Unproven = append(v.Unproven, fmt.Sprintf(format, args...))
}

// Add merges the findings of another history into v, prefixing their messages with name.
func (v *Findings) Add(other Findings, name string) {
	for _, f := range other.Faults {
		for _, e := range f.Examples {
			v.Fault(f.What, "%s", name+e)
		}
		i := slices.IndexFunc(v.Faults, func(known Fault) bool { return known.What == f.What })
		v.Faults[i].Times += f.Times - len(f.Examples)
	}
	for _, why := range other.Unproven {
		v.Unproven = append(v.Unproven, name+why)
	}
	v.Appends.join(other.Appends)
	v.Reads.join(other.Reads)
	v.StaleReads.join(other.StaleReads)
}

// UnknownShareMax is the part of the appends that may have an unknown outcome. Above it, too many
// results are possible for the checks to mean anything.
const UnknownShareMax = 0.1

// Count has the number of calls with each outcome.
type Count struct{ Done, NotDone, Unknown int }

func (c *Count) add(f engine.Fate) {
	switch f {
	case engine.FateDone:
		c.Done++
	case engine.FateNotDone:
		c.NotDone++
	default:
		c.Unknown++
	}
}

func (c *Count) join(other Count) {
	c.Done += other.Done
	c.NotDone += other.NotDone
	c.Unknown += other.Unknown
}

// Check checks the history against the states of all nodes. Each state must be taken after the
// clients have stopped and after its node has served a linearizable read, so that it includes every
// acknowledged write.
func (h *History) Check(states []State) Findings {
	v := Findings{}
	v.Add(h.wrong, "")
	var books []*Book
	for _, r := range h.recorders {
		books = append(books, &r.book)
		v.Reads.join(r.reads)
		v.StaleReads.join(r.stale)
		v.Appends.join(Count{int(r.book.Acknowledged()), int(r.book.refused.Len()), int(r.book.unknown.Len())})
	}
	states = slices.SortedStableFunc(slices.Values(states), furthestFirst)
	v.compareAll(states)
	if len(states) == 0 {
		v.unproven("no node's state was looked at")
	} else {
		furthest := &states[0]
		for _, why := range Check(books, []*Machine{newListMachine(furthest.Node, furthest.List, books)}, nil).Reasons {
			v.Fault(altered, "%s", why)
		}
		if told, has := h.Longest(), len(furthest.List); int(told) > has {
			v.Fault(shrunk, "there were %d values, and node %d has %d in the end", told, furthest.Node, has)
		}
	}
	if v.Appends.Done == 0 {
		v.unproven("nothing was acknowledged")
	}
	if share := float64(v.Appends.Unknown) / float64(max(v.Appends.Done+v.Appends.Unknown, 1)); share > UnknownShareMax {
		v.unproven("%.0f %% of the appends have an unknown outcome, want at most %.0f %%", 100*share, 100*UnknownShareMax)
	}
	return v
}

// State is the state of a node.
type State struct {
	Node    uint64
	Applied uint64 // index of the last applied entry
	List    []uint64
}

func furthestFirst(a, b State) int { return cmp.Compare(b.Applied, a.Applied) }

// Compare returns the violations among states that were taken while clients were still writing. It
// allows a state to lag behind the others.
func Compare(states ...State) Findings {
	v := Findings{}
	v.compareAll(slices.SortedStableFunc(slices.Values(states), furthestFirst))
	return Findings{Faults: v.Faults}
}

// compareAll compares states that are sorted by descending applied index. Each list must be a
// prefix of the previous one, and equal to it if their applied indexes are equal.
func (v *Findings) compareAll(states []State) {
	for i := 1; i < len(states); i++ {
		first, second := &states[i-1], &states[i]
		a, b, at := first.List, second.List, 0
		for at < min(len(a), len(b)) && a[at] == b[at] {
			at++
		}
		switch {
		case at < len(b) || at < len(a) && first.Applied == second.Applied:
			v.Fault(different, "node %d has %d values up to index %d, node %d %d up to %d, of which the first %d are the same",
				first.Node, len(a), first.Applied, second.Node, len(b), second.Applied, at)
		case at < len(a):
			v.unproven("node %d had applied up to index %d only, and lacks some of what node %d has up to %d", second.Node, second.Applied, first.Node, first.Applied)
		}
	}
}
