package histories

import (
	"fmt"
	"sort"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// history records the calls on a group, and the entries that its members apply.
//
// Owner: shared by clients, callbacks and state machines. mu guards it, and the outcomes in its
// calls and writes.
type history struct {
	*trial
	mu sync.Mutex
	// steps orders events, since many have the same virtual time.
	steps int64
	calls []*call
	// writes are in the order of their numbers, and applied in that of their positions, both from 1.
	writes, applied []*write
	// committed is the highest index that is known to be committed.
	committed engine.Index
}

// moment is the time of an event. Its step is 0 until the event has happened.
type moment struct {
	step int64
	time time.Time
}

// write is a unique command. Only in a session can it have several calls.
type write struct {
	number, size int
	calls        []*call

	// position is 0 until a member applies the write. The first one sets the fields below it.
	position  int
	id        engine.LogID
	entryTime time.Time
	appliedAt time.Time
}

// call is one call of a node's method, up to its return or callback.
type call struct {
	name    string
	client  *client
	member  *member
	role    string
	writes  []*write
	options engine.Proposal
	isAsync bool
	// committedBefore is an index that was committed before the call began.
	committedBefore engine.Index

	began, ended moment
	done         chan struct{}
	outcome
	// countAtEnd is the member's state when the call ended.
	countAtEnd int
	commits    []commit
}

// outcome is the answer to a call.
type outcome struct {
	err     error
	results []engine.Result
	// count is the state that a linearizable read saw, and nil for other calls.
	count   *int
	barrier engine.Index
	// logged has the numbers of the plain writes that ReadLog returned.
	logged map[engine.LogID]uint64
}

// commit is a call of [engine.Proposal].Committed.
type commit struct {
	moment
	id    engine.LogID
	count int
}

// String describes a call. It reads the outcome, so the call must have ended or mu be held.
func (c *call) String() string {
	text := fmt.Sprintf("%s by client %d on node %d (%s) of group %d, %s to %s", c.name, c.client.id,
		c.member.NodeID(), c.role, c.member.Group(), stamp(c.began.time), stamp(c.ended.time))
	if len(c.writes) > 0 {
		text += fmt.Sprintf(", write %d, Forward %t, Bulk %t, async %t", c.writes[0].number, c.options.Forward, c.options.Bulk, c.isAsync)
	}
	return fmt.Sprintf("[%s, error: %v]", text, c.err)
}

// now needs mu.
func (h *history) now() moment {
	h.steps++
	return moment{h.steps, time.Now()}
}

func (h *history) newWrite(size int) *write {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &write{number: len(h.writes) + 1, size: size}
	h.writes = append(h.writes, w)
	return w
}

func (h *history) begin(c *call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.began, c.committedBefore = h.now(), h.committed
	h.calls = append(h.calls, c)
	for _, w := range c.writes {
		w.calls = append(w.calls, c)
	}
}

func (h *history) end(c *call, o outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.ended.step != 0 {
		h.failf("%v got a second answer: %+v", c, o)
		return
	}
	c.ended, c.outcome = h.now(), o
	c.countAtEnd = c.member.state.count()
	close(c.done)
}

func (h *history) commit(c *call, id engine.LogID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.commits = append(c.commits, commit{h.now(), id, c.member.state.count()})
	h.committed = max(h.committed, id.Index)
}

// apply checks that all members apply the same intact writes in the same order, each of them once.
func (h *history) apply(node engine.NodeID, position int, e engine.Entry) {
	number := numberOf(e.Data)
	h.mu.Lock()
	defer h.mu.Unlock()
	if number == 0 || number > uint64(len(h.writes)) || len(e.Data) != h.writes[number-1].size {
		h.failf("node %d applies %d bytes at %v that nobody proposed: %.16x", node, len(e.Data), e.ID, e.Data)
		return
	}
	w := h.writes[number-1]
	if w.position == 0 && position == len(h.applied)+1 {
		w.position, w.id = position, e.ID
		w.entryTime, w.appliedAt = e.Time, time.Now()
		h.applied = append(h.applied, w)
		h.committed = max(h.committed, e.ID.Index)
	}
	if w.position != position || w.id != e.ID || !w.entryTime.Equal(e.Time) {
		h.failf("node %d applies %v at position %d (%v, %v), but it has position %d of %d (%v, %v)",
			node, w.calls, position, e.ID, e.Time, w.position, len(h.applied), w.id, w.entryTime)
	}
}

// appliedUntil returns how many writes were applied before the first that meets a condition.
func (h *history) appliedUntil(isLater func(*write) bool) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return sort.Search(len(h.applied), func(i int) bool { return isLater(h.applied[i]) })
}

func (h *history) appliedCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.applied)
}

// openCalls returns copies of the calls that have no answer yet.
func (h *history) openCalls() (open []*call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.calls {
		if c.ended.step == 0 {
			open = append(open, new(*c))
		}
	}
	return open
}
