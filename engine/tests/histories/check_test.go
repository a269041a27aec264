package histories

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
)

// check examines a complete history, after its nodes were closed.
func (h *history) check() {
	if h.t.Failed() {
		return // the history may have gaps
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.calls {
		h.checkError(c)
		h.checkRefusal(c)
		h.checkPrompt(c)
		h.checkResults(c)
		h.checkCommitted(c)
		h.checkLogged(c)
		h.checkWitness(c)
	}
	for _, w := range h.writes {
		h.checkFate(w)
		h.checkSessionEnd(w)
	}
	h.noteWaitingReads()
	h.checkSequence()
	h.checkOrder()
	h.checkLinearizable()
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// checkError checks that a call failed only in a way that its documentation allows.
func (h *history) checkError(c *call) {
	if c.err == nil {
		h.saw(c.name + " on a " + c.role)
		return
	}
	h.saw(fmt.Sprintf("%T", c.err))
	isAllowed := true
	switch engine.ClassOf(c.err) {
	case engine.ClassUnknown:
		isAllowed = is[*engine.UnknownError](c.err) || is[*engine.OpenCommandError](c.err)
		if ended, noEffect := sessionEnd(c.err); ended {
			isAllowed = h.endsSessions || (c.writes[0].session != 0 && is[*engine.SessionExpiredError](c.err))
			h.sawIf(noEffect, fmt.Sprintf("%s: %T without effect", c.name, c.err))
			h.sawIf(c.writes[0].position > 0, fmt.Sprintf("%s: %T after an effect", c.name, c.err))
		}
	case engine.ClassRefused:
		isAllowed = is[*engine.ForwardError](c.err) || (c.name == "ProposeBatch" && errors.Is(c.err, engine.ErrTooLarge))
	case engine.ClassRetry:
		isAllowed = !c.options.Bulk || !is[*engine.OverloadError](c.err)
	case engine.ClassBroken:
		isAllowed = c.member.lostPower.Load()
	case engine.ClassDone:
		isAllowed = h.checkLostResult(c)
	}
	if !isAllowed {
		h.failf("%v has an unexpected error of class %q", c, engine.ClassOf(c.err))
	}
}

// checkLostResult checks the entry that an [engine.AppliedError] names, and reports whether a limit
// explains the error.
func (h *history) checkLostResult(c *call) bool {
	applied, isApplied := errors.AsType[*engine.AppliedError](c.err)
	if !isApplied || len(c.writes) != 1 {
		return false
	}
	w := c.writes[0]
	if w.position == 0 || applied.LogID != w.id {
		h.failf("%v names entry %v, but was applied as %v", c, applied.LogID, w.id)
	}
	if applied.Session == 0 {
		h.saw("result too large for a message")
		return c.options.Forward && w.resultSize > answerBytesMax
	}
	if c.lagged && w.resultSize <= sessionBytesMax {
		h.saw("pool on a lagging node lost a result")
		return true
	}
	if h.mayHaveLostResult(c) {
		h.saw("state on disk lost a result")
		return true
	}
	h.saw("result too large for its session")
	return w.sessionBytes != nil && w.sessionBytes.Load() > sessionBytesMax
}

// checkRefusal checks that a call was not refused for the options of another.
func (h *history) checkRefusal(c *call) {
	switch err := c.err.(type) {
	case *engine.LeadershipError:
		if want := c.options.IfLeader; want.IsZero() || err.Want != want {
			h.failf("%v was refused for a condition other than its IfLeader %v", c, want)
		}
	case *engine.ForwardError:
		// Only the text says that the leader was asked to withdraw the write.
		if !c.isAsync && strings.Contains(err.Text, "caller") {
			h.failf("%v was withdrawn while its caller waited", c)
		}
	case *engine.OverloadError:
		if !c.isAsync && err.Left > max(1, c.timeout) {
			h.failf("%v was refused for a deadline beyond its timeout of %v", c, c.timeout)
		}
	}
}

// checkPrompt finds answers that a healthy cluster has lost. Under faults, they pass for unknown
// outcomes. Commands of sessions are retried, so their time says nothing about one answer.
func (h *history) checkPrompt(c *call) {
	if crowd := c.client.crowd; crowd == nil || !crowd.isUndisturbed || c.writes[0].sessionBytes != nil {
		return
	}
	if c.took() >= forwardTimeout {
		h.failf("%v got no timely answer, although there was no fault", c)
	}
	hasLeft := errors.Is(c.err, context.Canceled) || errors.Is(c.err, context.DeadlineExceeded)
	if is[*engine.UnknownError](c.err) && !hasLeft && !isResultDropped(c.err) {
		h.failf("%v has an unknown outcome, although there was no fault", c)
	}
}

// isResultDropped reports whether a leader had more results for a peer than ForwardBytesMax. Only
// the text of the error says so.
func isResultDropped(err error) bool {
	cause, found := errors.AsType[*engine.ForwardError](err)
	return found && strings.Contains(cause.Text, "dropped")
}

// noteWaitingReads looks for a read that stayed unconfirmed while more rounds began on its member
// than that keeps open.
func (h *history) noteWaitingReads() {
	const roundsMax = 2 * replica.ReadRequestsMax
	reads := map[*member][]*call{}
	for _, c := range h.calls {
		if c.name != "ReadIndex" && c.name != "EnsureLinearizable" && c.name != "LeaseRead" {
			continue
		}
		earlier := reads[c.member]
		if len(earlier) > 0 && earlier[len(earlier)-1].began.time.Equal(c.began.time) {
			continue // they may share a round
		}
		if len(earlier) >= roundsMax {
			oldest := earlier[len(earlier)-roundsMax]
			h.sawIf(oldest.name == "ReadIndex" && oldest.ended.step > c.began.step, "read rounds piled up unconfirmed")
		}
		reads[c.member] = append(earlier, c)
	}
}

// checkResults runs at the end, and so also finds a result whose memory the node has reused.
func (h *history) checkResults(c *call) {
	if c.err != nil {
		return
	}
	if len(c.results) != len(c.writes) {
		h.failf("%v has %d results for %d writes", c, len(c.results), len(c.writes))
		return
	}
	for i, w := range c.writes {
		switch result := c.results[i]; {
		case w.position == 0:
			h.failf("lost write: %v was never applied", c)
		case result.LogID != w.id:
			h.failf("%v returned %v, but was applied as %v", c, result.LogID, w.id)
		case !bytes.Equal(result.Data, resultAt(w.position, w.resultSize)):
			h.failf("%v returned %d bytes (%.16x), want %d (%.16x)", c, len(result.Data), result.Data, w.resultSize, resultAt(w.position, w.resultSize))
		case !c.options.Forward && c.countAtEnd < w.position:
			h.failf("%v returned before its node had applied it", c)
		case w.appliedAt.Before(c.began.time):
			h.saw("retry of an applied command")
		}
	}
}

func (h *history) checkCommitted(c *call) {
	if c.options.Committed == nil || (c.err != nil && len(c.commits) == 0) {
		return
	}
	h.saw("Committed called")
	switch w := c.writes[0]; {
	case len(c.commits) != 1:
		h.failf("%v called Committed %d times", c, len(c.commits))
	case c.commits[0].id != w.id:
		h.failf("%v was committed as %v, but applied as %v", c, c.commits[0].id, w.id)
	case c.commits[0].count >= w.position:
		h.failf("%v called Committed after Apply", c)
	}
}

func (h *history) checkLogged(c *call) {
	for id, number := range c.logged {
		if number == 0 || number > uint64(len(h.writes)) || h.writes[number-1].id != id {
			h.failf("%v returned write %d as %v, where it was not applied", c, number, id)
		}
	}
}

// checkFate compares what happened to a write with its errors and its condition.
func (h *history) checkFate(w *write) {
	c := w.calls[0]
	unknown, isUnknown := errors.AsType[*engine.UnknownError](c.err)
	if w.position == 0 {
		if isUnknown {
			h.saw("unknown write lost")
		}
		if isUnknown && len(c.writes) == 1 && h.wasApplied(unknown.LogID) {
			h.failf("%v names entry %v, which is another write", c, unknown.LogID)
		}
		return
	}
	if !slices.ContainsFunc(w.calls, (*call).mayHaveEffect) {
		h.failf("%v was reported as not done, but applied as %v", w.calls, w.id)
	}
	if want := c.options.IfLeader; !want.IsZero() && w.id.Leader != want {
		h.failf("%v was appended as %v, despite IfLeader %v", c, w.id, want)
	}
	// In a session, another attempt may have been the one that took effect.
	if isUnknown && !is[*engine.OpenCommandError](c.err) {
		h.saw("unknown write applied")
		h.sawIf(c.wasInBatch && isResultDropped(c.err), "results of a batch dropped")
		h.sawIf(c.wasInBatch && !unknown.LogID.IsZero(), "unknown write of a batch named its entry")
		if len(c.writes) == 1 && !unknown.LogID.IsZero() && unknown.LogID != w.id {
			h.failf("%v names entry %v, but was applied as %v", c, unknown.LogID, w.id)
		}
	}
}

func (h *history) wasApplied(id engine.LogID) bool {
	i, found := slices.BinarySearchFunc(h.applied, id.Index, func(w *write, index engine.Index) int { return cmp.Compare(w.id.Index, index) })
	return found && h.applied[i].id == id
}

func (h *history) checkSequence() {
	for i := 1; i < len(h.applied); i++ {
		a, b := h.applied[i-1], h.applied[i]
		if b.id.Index <= a.id.Index || b.entryTime.Before(a.entryTime) {
			h.failf("entry %v of %v was applied after %v of %v", b.id, b.entryTime, a.id, a.entryTime)
		}
		if a.id.Leader.Node != b.id.Leader.Node {
			h.saw("leader changed")
		}
	}
}

// line has the last applied writes of one client on one member.
type line struct{ plain, bulk, answered *write }

// checkOrder checks that the writes of one goroutine on one node keep their order.
func (h *history) checkOrder() {
	type key struct {
		*client
		*member
	}
	lines := map[key]line{}
	for _, c := range h.calls {
		l := lines[key{c.client, c.member}]
		if c.err == nil && c.barrier != 0 {
			h.checkAfter(l.plain, c, c.barrier)
			h.checkAfter(l.bulk, c, c.barrier)
		}
		for _, w := range c.writes {
			// A retry takes a new place in the order, and nobody knows which attempt took effect.
			if w.position != 0 && len(w.calls) == 1 {
				h.checkPlace(&l, c, w)
			}
		}
		lines[key{c.client, c.member}] = l
	}
}

func (h *history) checkPlace(l *line, c *call, w *write) {
	h.checkAfter(l.plain, c, w.id.Index)
	if c.options.Bulk {
		h.checkAfter(l.bulk, c, w.id.Index)
		l.bulk = w
		return
	}
	if l.bulk != nil && l.bulk.position > w.position {
		h.saw("bulk write overtaken")
	}
	// A blocking call that gave up on a forwarded write promises nothing about when that arrives.
	if c.isAsync || !c.options.Forward || c.err == nil {
		l.plain = w
	}
	if c.isAsync && !c.options.Forward && c.err == nil {
		if l.answered != nil && l.answered.calls[0].ended.step > c.ended.step {
			h.failf("%v got its result before the earlier %v", c, l.answered.calls[0])
		}
		l.answered = w
	}
}

func (h *history) checkAfter(earlier *write, c *call, index engine.Index) {
	if earlier != nil && earlier.id.Index > index {
		h.failf("reordered: %v at index %d overtook %v at %v", c, index, earlier.calls[0], earlier.id)
	}
}

// access is an operation on the counter: it adds 0 or 1, and returns the count.
type access struct {
	call        *call
	adds, count int
	returned    int64
}

// accesses returns the applied writes and the linearizable reads, by their counts and then by their
// starts. If any order of them is a linearization, this one is.
func (h *history) accesses() (all []access) {
	for _, w := range h.applied {
		a := access{call: w.calls[0], adds: 1, count: w.position, returned: math.MaxInt64}
		for _, c := range w.calls {
			if c.err == nil {
				a.returned = min(a.returned, c.ended.step)
			}
			// A server may acknowledge a write from its Committed hook.
			for _, commit := range c.commits {
				a.returned = min(a.returned, commit.step)
			}
		}
		all = append(all, a)
	}
	for _, c := range h.calls {
		if c.err == nil && c.count != nil {
			all = append(all, access{call: c, count: *c.count, returned: c.ended.step})
		}
	}
	slices.SortStableFunc(all, func(a, b access) int { return cmp.Compare(a.count, b.count) })
	return all
}

// checkLinearizable offers porcupine only the order of [history.accesses]. Otherwise it would try
// every subset of concurrent reads, and need a timeout that depends on the machine's speed.
func (h *history) checkLinearizable() {
	all := h.accesses()
	var operations []porcupine.Operation
	for turn, a := range all {
		operations = append(operations, porcupine.Operation{Input: turn, Call: a.call.began.step, Output: a.count, Return: a.returned})
	}
	type counter struct{ turn, count int }
	reached := 0
	model := porcupine.Model{
		Init: func() any { return counter{} },
		Step: func(state, turn, count any) (bool, any) {
			s := state.(counter)
			if turn != s.turn || count != s.count+all[s.turn].adds {
				return false, state
			}
			reached = max(reached, s.turn+1)
			return true, counter{s.turn + 1, count.(int)}
		},
	}
	if !porcupine.CheckOperations(model, operations) {
		late := all[reached]
		early := slices.MinFunc(all[reached:], func(a, b access) int { return cmp.Compare(a.returned, b.returned) })
		h.failf("not linearizable: %v has count %d, but began after %v had count %d", late.call, late.count, early.call, early.count)
	}
}
