package peers

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// greetings detects disks that were rolled back to an older copy (rule 7). A node greets its peers when a run begins, and after a broken connection,
// with the number of its run and the end of its log. A peer that remembers another run of that number, or a longer log, says so.
//
// The node has forgotten votes, and perhaps committed entries: see rule 8. If it had already caught up with a leader since this run began, its
// cluster has moved on, and a peer that still holds the lost entries has a diverged log.
//
// A rollback of all nodes that could tell is not noticed.
type greetings struct {
	self       Run               // this node's
	saved      atomic.Uint32     // number of the newest one that is durable, and may be sent
	caughtUp   bool              // this node has caught up with a leader since this run began
	next       uint32            // number of the run to begin after catching up; 0 unless rolled back
	nextRecord consensus.Instant // when a leader next records its peers' progress

	// floor is the floor that is stored for this disk, zero for none.
	floor codec.LogID
	// inherited is the floor with which this process started, if enough peers had reported the ends of their logs by then.
	inherited codec.LogID
	// reportedAgain says that a peer has reported a rollback to this process. It may be a second one, after which the inherited
	// floor is too low.
	reportedAgain bool
}

// start continues where the last process stopped: a node that had not caught up is still rolled back.
func (g *greetings) start(floor Floor) {
	g.self.Since, g.floor = floor.Since, floor.RolledBack
	if !g.floor.IsZero() {
		g.next = 1
	}
	if g.floor != consensus.MoreThanAny {
		g.inherited = g.floor
	}
}

const (
	// greetingsMax is how many greetings a node sends, one each heartbeat interval, to a peer that does not answer. The first released
	// version never does.
	greetingsMax = 10
	// recordInterval is how often a leader records its peers' progress, in a few records each.
	recordInterval = 10 * time.Second
)

// beginRun begins a run, also in the middle of a process's life: peers then forget what they found out about this log.
func (t *Table) beginRun(now Run) {
	now.Since = t.greetings.self.Since
	t.greetings.self = now
	t.SaveRun(t.cfg.Node, now, func(err error) {
		if err == nil {
			t.greetings.saved.Store(now.Number)
		}
	})
	for _, id := range t.Nodes() {
		if id != t.cfg.Node && (t.IsMember(id) || t.isOutsider(t.row(id))) { // an outsider may have become a member after this disk was copied
			t.greet(id)
		}
	}
}

// nextRun returns this node's next run.
func (t *Table) nextRun() Run {
	own := t.Run(t.cfg.Node)
	return own.next(uint16(mix(t.cfg.Life)))
}

// greet makes this node greet a peer soon.
func (t *Table) greet(id codec.NodeID) {
	row := t.row(id)
	row.greets, row.greetAt = greetingsMax, 0
}

func (t *Table) sendGreeting(row *Peer) {
	if t.isOutsider(row) {
		t.SendDigest(row.id, codec.LaneAppend, t.start)
	}
	t.sendRun(row.id, runGreeting, t.progress(), t.m.Status().LastLog)
	row.greets, row.greetAt = row.greets-1, t.m.Now().Add(t.cfg.HeartbeatInterval)
}

// isSuccessor reports whether an outsider has this group's log, and later entries. Only a member gets those.
func (t *Table) isSuccessor(row *Peer) bool {
	ours, held := t.core.LogIDAt(row.end.Index)
	had := ours == row.end || !held && row.end.Index <= t.m.Status().Purged.Index // as has a former member
	return !had && t.Matches(row.id, t.start) && t.start.Index > SharedEntries
}

// progress returns this node's run and how far it has got.
func (t *Table) progress() Run {
	now, status := t.greetings.self, t.m.Status()
	now.Term, now.Index = status.Vote.Leader.Term, status.LastLog.Index
	return now
}

// Kinds of messages about runs.
const (
	runGreeting   codec.NodeID = iota // the sender's run, its progress and its last entry
	runHeard                          // the receiver's greeting has arrived; with the sender's last entry
	runOutdated                       // what the sender remembers of the receiver, whose greeting is older than that; older versions need an entry that is committed
	runRolledBack                     // the sender was rolled back; older versions need an entry if its log diverged because of that
	runDiverged                       // the sender refuses the receiver, with the receiver's ID in Commit and an entry up to which the logs differ
)

func (t *Table) sendRun(to, what codec.NodeID, run Run, id codec.LogID) {
	since := uint64(0) // runs since the group was removed from the node, as far as there is room; 0 if it never was
	if run.Since != 0 {
		since = min(uint64(run.Number-run.Since)+1, math.MaxUint16)
	}
	t.m.SendFact(to, codec.LaneControl, Running, codec.Message{
		Vote:   codec.Vote{Leader: codec.LeaderID{Term: run.Term, Node: what}},
		Stream: since<<48 | uint64(run.Number)<<16 | uint64(run.Draw), Commit: run.Index, Log: id, Stamp: int64(run.Previous),
	})
}

// TakeRun handles a peer's message about runs; previous is what it has room for beside the fields. Answers repeat the greeting they belong to,
// since it may arrive late, when more is known about the same run.
func (t *Table) TakeRun(p *codec.Packet, previous int64) {
	m, now, g, row := &p.Message, t.progress(), &t.greetings, t.row(p.Node)
	what, told := m.Vote.Leader.Node, Run{Number: uint32(m.Stream >> 16), Draw: uint16(m.Stream), Term: m.Vote.Leader.Term, Index: m.Commit, Previous: uint64(previous)}
	if since := uint32(m.Stream >> 48); since > 0 {
		told.Since = told.Number - since + 1
	}
	answers := what == runHeard && told.same(&g.self)
	if answers {
		row.greets = 0
	}
	if answers || what == runGreeting {
		if row.toldEnd = true; m.Log.Compare(row.end) > 0 {
			row.end = m.Log
		}
	}
	outdated := what == runOutdated && now.Number > 0 && now.Number == g.saved.Load() && told.RolledBack(&now)
	switch {
	case t.isOutsider(row):
		if outdated || t.isSuccessor(row) { // the other members go on without this node, whose old copy would be a second cluster
			t.m.Fail(fmt.Errorf("%w: %w: node %d became a member later", consensus.ErrLogState, ErrOutdated, p.Node))
		}
	case what == runGreeting:
		t.takeGreeting(row, &told)
	case outdated:
		t.rolledBack(row, &told, &now)
	case what == runRolledBack:
		t.m.Step(consensus.Input{Kind: consensus.InputAllowReversion, Peer: p.Node}) // its log must be filled again
		t.m.Notice(event.Notice{Kind: event.PeerWentBack, Peer: p.Node, Last: told.Index, Index: t.Run(p.Node).Index})
	case what == runDiverged && codec.NodeID(told.Index) == t.cfg.Node && !m.Log.IsZero():
		t.reject(p.Node, NoConflict, m.Log) // callers learn of it, but only this node's own finding counts
	}
}

func (t *Table) takeGreeting(row *Peer, told *Run) {
	known := t.Run(row.id)
	if known.Number > 0 && known.beforeRemoval(told) { // it may have been added again before its group was removed from its node
		known = Run{Term: known.Term}
		t.m.Step(consensus.Input{Kind: consensus.InputAllowReversion, Peer: row.id})
	}
	if !known.same(told) && (told.Previous != 0 || told.Number == 1) && row.conflict == Diverged { // otherwise it has caught up and is unchanged
		t.accept(row.id)
	}
	switch {
	case known.same(told): // a greeting may be late, and this member know more of the same run by now
	case known.RolledBack(told):
		t.sendOutdated(row.id, known)
	case row.met:
		known.Number, known.Draw = told.Number, told.Draw // the rest may not be durable or committed there
		t.SaveRun(row.id, known, ignored)
	}
	t.sendRun(row.id, runHeard, *told, t.m.Status().LastLog)
}

// rolledBack handles a peer's word that this disk is an older copy.
func (t *Table) rolledBack(row *Peer, told, now *Run) {
	g := &t.greetings
	news := g.next <= told.Number
	g.next, g.reportedAgain = max(g.next, told.Number+1), true
	t.catchUp() // before the next packet, which may ask for a vote
	t.sendRun(row.id, runRolledBack, *now, row.differs)
	if news {
		t.m.Notice(event.Notice{Kind: event.NodeWentBack, Peer: row.id, Last: now.Index, Index: told.Index})
	}
}

// highest returns the greatest end of a log that a peer has told, and whether this node's lost entries can't have committed anything after
// that: the leader has told its log end, or so many voters have that the others are no quorum with this node.
func (t *Table) highest() (end codec.LogID, enough bool) {
	end = t.greetings.inherited
	for _, row := range t.rows {
		if row.end.Compare(end) > 0 {
			end = row.end
		}
	}
	// The leader in a restored copy counts only once it is heard: others may have replaced it since.
	heard := t.core.HearsLeader(max(t.m.Now(), t.opened.Add(t.cfg.ElectionTimeoutMin)))
	if leader := t.m.Status().Leader; leader != 0 && heard && t.row(leader).toldEnd {
		return end, true
	}
	m := t.core.Membership()
	return end, m != nil && !consensus.CanCommit(m, func(id codec.NodeID) bool { return !t.row(id).toldEnd })
}

// Round does what is due.
func (t *Table) Round() {
	g, now, status := &t.greetings, t.m.Now(), t.m.Status()
	t.adoptFingerprint()
	if g.self.Number == 0 {
		t.beginRun(t.nextRun())
		if t.core.LacksFormer() && !g.floor.IsZero() {
			t.m.Notice(event.Notice{Kind: event.NodeWentBack, Last: status.LastLog.Index, Index: g.floor.Index})
		}
	}
	if !g.caughtUp {
		highest, enough := t.highest()
		g.caughtUp = status.Role == consensus.Leader || t.soleVoter || enough && status.LastLog.Compare(highest) >= 0
	}
	if g.next != 0 {
		t.catchUp()
	} else if !g.floor.IsZero() && status.Flushed.Compare(g.floor) >= 0 { // a crash can't take the entries away any more
		t.storeFloor(codec.LogID{})
	}
	for _, row := range t.rows {
		if row.greets > 0 && now >= row.greetAt && g.saved.Load() == g.self.Number {
			t.sendGreeting(row)
		}
	}
	if now >= g.nextRecord {
		g.nextRecord = now.Add(recordInterval)
		t.RecordProgress()
	}
}

// catchUp keeps a rolled-back node out of elections until it has caught up (rule 8). Then it begins another run.
func (t *Table) catchUp() {
	g := &t.greetings
	floor, enough := t.highest()
	settled := enough || (!g.inherited.IsZero() && !g.reportedAgain)
	switch {
	case g.caughtUp:
		if !g.floor.IsZero() {
			t.storeFloor(floor) // until the entries are durable
		}
		floor = codec.LogID{}
		t.beginRun(Run{Number: max(g.next, g.self.Number+1), Draw: uint16(mix(t.cfg.Life))})
		g.next = 0
	case settled:
		t.storeFloor(floor)
	default:
		floor = consensus.MoreThanAny
		t.storeFloor(floor)
	}
	t.m.Step(consensus.Input{Kind: consensus.InputWentBack, Log: floor})
}

// storeFloor makes the floor outlast a restart.
func (t *Table) storeFloor(floor codec.LogID) {
	if g := &t.greetings; floor != g.floor {
		g.floor = floor
		t.saveFloor(floor)
	}
}

// RecordProgress does nothing unless this node leads. It stores how many committed entries each member holds, and tells members
// that deny entries which they had acknowledged.
//
// A member's disk can go back only after its connection has ended, and only the leader knows what it has acknowledged. So besides
// a timer, the end of a connection calls this, and the end of a leadership or process calls [Table.StoreHeld].
func (t *Table) RecordProgress() {
	if !t.core.Leads() {
		return
	}
	t.StoreHeld()
	for _, p := range t.core.Peers(nil) {
		if run := t.Run(p.Node); p.Lost && run.Number > 0 {
			run.Index = max(run.Index, p.Match) // it may be needed to commit the rest
			t.sendOutdated(p.Node, run)
		}
	}
}

// StoreHeld stores what the members have acknowledged in this node's leadership, which may have ended in the last step.
func (t *Table) StoreHeld() {
	for _, held := range t.core.Held() {
		if run := t.Run(held.Node); held.Index > run.Index && run.Number > 0 {
			run.Index, run.Term = held.Index, max(run.Term, held.Term)
			t.SaveRun(held.Node, run, ignored)
		}
	}
}

// sendOutdated tells a peer what this member remembers of it, since it had more than it says.
func (t *Table) sendOutdated(to codec.NodeID, known Run) {
	committed, _ := t.core.LogIDAt(t.m.Status().Commit)
	t.sendRun(to, runOutdated, known, committed)
}
