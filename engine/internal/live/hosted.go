package live

import (
	"math"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Hosted is what a [Host] knows of one member. The methods that a lone node calls accept nil.
type Hosted struct {
	host   *Host
	Opened time.Time
	// CaughtUp is set once the group has been ready.
	CaughtUp atomic.Bool

	work       workCounter
	commitWait commitWait
}

// CommitWait returns how long the group's leader has committed nothing, although it has entries.
func (on *Hosted) CommitWait() time.Duration { return time.Duration(on.commitWait.waited.Load()) }

// IsFirstOfType records the type of a state machine or a log, and reports whether no group has used
// it before. A warning about a type is then logged only once for each host.
func (on *Hosted) IsFirstOfType(value any) bool {
	if on == nil {
		return true
	}
	_, known := on.host.types.LoadOrStore(reflect.TypeOf(value), true)
	return !known
}

// end closes srv.Done, and makes the host forget the member, so that its group can be opened again.
func (on *Hosted) end(srv *Server) {
	if on == nil {
		close(srv.Done)
		return
	}
	h := on.host
	h.mu.Lock()
	defer h.mu.Unlock()
	// Close done under the lock, so that a caller that sees it also finds the group closed.
	close(srv.Done)
	h.forgetEnded(srv)
}

// logFailed reports an error of the log that a group shares.
func (on *Hosted) logFailed(cause error) {
	if on != nil {
		on.host.Fail(cause)
	}
}

// nextLeader returns how a closing member chooses the next leader. While the whole host closes, it
// chooses the node that leads the fewest groups. Otherwise nextLeader returns nil, for the default.
func (on *Hosted) nextLeader() replica.Choice {
	if on == nil {
		return nil
	}
	counted := on.host.leaving.Load()
	if counted == nil {
		return nil
	}
	// Every leadership must go, however few this host has left.
	return func(candidates []codec.NodeID) codec.NodeID { return counted.assign(candidates, math.MinInt) }
}

// countRound counts a round of a group on a host. The loop calls it.
func (on *Hosted) countRound() {
	if on != nil {
		on.work.rounds.Add(1)
	}
}

// countWrite counts what a group on a host writes to the log. The loop calls it.
func (on *Hosted) countWrite(f codec.Frame) {
	if on != nil && !f.IsZero() {
		on.work.entries.Add(uint64(f.Meta().Count))
		on.work.bytes.Add(uint64(len(f.Bytes())))
	}
}

// countingApplies returns an observer of the time spent applying that also counts it for the host.
func (on *Hosted) countingApplies(observe func(time.Duration)) func(time.Duration) {
	if on == nil {
		return observe
	}
	return Both(func(took time.Duration) { on.work.applyTime.Add(uint64(took)) }, observe)
}

// workCounter counts the work for a group on a host. Any goroutine may read it.
type workCounter struct{ entries, bytes, rounds, applyTime atomic.Uint64 }

// Work returns what a host has done for this group.
func (srv *Server) Work() Work {
	c, refused := &srv.Hosted.work, srv.Intake.Refused()
	return Work{
		Entries:   c.entries.Load(),
		Bytes:     c.bytes.Load(),
		Rounds:    c.rounds.Load(),
		ApplyTime: time.Duration(c.applyTime.Load()),
		Shed:      refused.Overload + refused.Abandoned + srv.Calls.Refused(),
	}
}

// Work counts what a host has done for a group, as engine.GroupWork shows it.
type Work struct {
	Entries, Bytes, Rounds uint64
	ApplyTime              time.Duration
	Shed                   uint64
}

// Add returns the sum of both.
func (w Work) Add(v Work) Work {
	return Work{
		Entries:   w.Entries + v.Entries,
		Bytes:     w.Bytes + v.Bytes,
		Rounds:    w.Rounds + v.Rounds,
		ApplyTime: w.ApplyTime + v.ApplyTime,
		Shed:      w.Shed + v.Shed,
	}
}
