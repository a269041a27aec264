package histories

import (
	"fmt"
	"sort"
	"sync"
	"sync/atomic"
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
	// writes are in the order of their numbers, and applied in that of their positions, both
	// from 1.
	writes, applied []*write
	// committed is the highest index that is known to be committed.
	committed engine.Index
	// batches has the numbers of the messages that were batches of blocking calls.
	batches map[uint64]bool
	// faults counts the faults that have begun.
	faults atomic.Int64
	// endings has the sessions that are known to have ended, and unprobed those of them that have
	// had no late command yet.
	endings  map[engine.SessionID]sessionEnding
	unprobed []engine.SessionID
	// unsavedAt has the times of [history.noteUnsavedSessions].
	unsavedAt []time.Time
}

// moment is the time of an event. Its step is 0 until the event has happened.
type moment struct {
	step int64
	time time.Time
}

// write is a unique command. Only in a session can it have several calls.
type write struct {
	number, size int
	resultSize   int
	calls        []*call
	// sessionBytes adds up the results with which this one may share a session's cache, including
	// itself. It is nil for a write outside of a session.
	sessionBytes *atomic.Int64
	// session is set only for a command of a session that the test closes, or knows to have ended.
	session engine.SessionID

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
	// hadNoLog is set for ReadLog on a member whose log was empty.
	hadNoLog bool
	// timeout is the time that a blocking call had until its deadline, or codec.NoTimeout.
	timeout time.Duration
	// wasInBatch is set once a blocking call has been forwarded together with others.
	wasInBatch bool
	// faultsBefore counts the faults that began before the call.
	faultsBefore int64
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
	// lagged is set if a pool had no chance to take a lost result from its own node.
	lagged bool
	// closed is the session that the call has closed.
	closed engine.SessionID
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

func (c *call) took() time.Duration { return c.ended.time.Sub(c.began.time) }

// now needs mu.
func (h *history) now() moment {
	h.steps++
	return moment{h.steps, time.Now()}
}

func (h *history) newWrite(size, resultSize int, sessionBytes *atomic.Int64) *write {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &write{number: len(h.writes) + 1, size: size, resultSize: resultSize, sessionBytes: sessionBytes}
	if sessionBytes != nil {
		sessionBytes.Add(int64(resultSize))
	}
	h.writes = append(h.writes, w)
	return w
}

func (h *history) begin(c *call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.began, c.committedBefore = h.now(), h.committed
	c.faultsBefore = h.faults.Load()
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
	h.noteEndedSession(c)
	if c.err == nil && len(c.writes) > 0 {
		h.sawIf(h.faults.Load() >= c.faultsBefore+2, "write succeeded after several faults")
		h.sawIf(c.took() > 2*forwardTimeout, "write succeeded after a long fault")
	}
	close(c.done)
}

func (h *history) commit(c *call, id engine.LogID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.commits = append(c.commits, commit{h.now(), id, c.member.state.count()})
	h.committed = max(h.committed, id.Index)
}

// writeOf returns the write that has exactly this data, or nil. It needs mu.
func (h *history) writeOf(data []byte) *write {
	number := numberOf(data)
	if number == 0 || number > uint64(len(h.writes)) || len(data) != h.writes[number-1].size {
		return nil
	}
	return h.writes[number-1]
}

// apply checks that all members apply the same intact writes in the same order, each of them once.
func (h *history) apply(node engine.NodeID, position int, e engine.Entry) (resultSize int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := h.writeOf(e.Data)
	if w == nil {
		h.failf("node %d applies %d bytes at %v that nobody proposed: %.16x", node, len(e.Data), e.ID, e.Data)
		return 0
	}
	if w.position == 0 && position == len(h.applied)+1 {
		w.position, w.id = position, e.ID
		w.entryTime, w.appliedAt = e.Time, time.Now()
		w.calls[0].member.effects.Add(1)
		h.applied = append(h.applied, w)
		h.committed = max(h.committed, e.ID.Index)
	}
	if w.position != position || w.id != e.ID || !w.entryTime.Equal(e.Time) {
		h.failf("node %d applies %v at position %d (%v, %v), but it has position %d of %d (%v, %v)",
			node, w.calls, position, e.ID, e.Time, w.position, len(h.applied), w.id, w.entryTime)
	}
	return w.resultSize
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
