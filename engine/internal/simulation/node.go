package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	shared "github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/identity"
	lifecycle "github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
)

// node is a host's member of one group, or may become one, over all its lives.
// engine/internal/replica decides what it does; this type supplies time and input.
//
// Owner: the run.
type node struct {
	*host
	s       *run
	at      int // position among the group's nodes
	rng     *rand.Rand
	witness bool // has no state machine
	up      bool
	life    int

	// A restart replaces thisLife as a whole, and then its steps assign the fields of assembly one
	// by one. Everything else survives it.
	thisLife
	assembly
	biography
	lastRound

	restoreLeader bool
	// repeatedTerms, unless zero, are those of all its lives. repeatsTerms is set once that was so.
	repeatedTerms   terms
	repeatsTerms    bool
	switches        consensus.Switches
	program         program
	snaps           snapshotFiles
	snapshotDamaged bool        // its newest snapshot was damaged
	flippedSnapshot codec.Index // the end of one in which a bit has flipped, until a start finds another
	database        database    // of its state machine, if that is on disk
	late            late
	applySpent      time.Duration     // by its state machine, which is the applier's clock
	waitingSince    consensus.Instant // when its log last made progress or was idle
	called          bool              // by something other than its timer
	toldOfLoss      bool              // by the transport, of the newest loss

	// These callers are answered when a life ends, not when the next one begins; see [node.end].
	reads       []*reading
	calls       []*call
	outstanding []attempt // unanswered requests of clients
}

// thisLife is the state of a node that a restart resets; see [node.begin].
type thisLife struct {
	failed bool // its log has told it of an error
	ending bool // its applier has failed

	// These wait for the next round.
	inbox         replica.Inbox
	inboxBytes    int
	left          []*call        // whose callers no longer wait
	brokenStreams []brokenStream // whose connections have ended

	due        bool              // a round is scheduled
	overslept  bool              // the next round follows a pause
	idleRounds int               // successive rounds that asked for another one at once
	resumedAt  consensus.Instant // when the last pause ended
	armed      consensus.Instant // when its timer fires

	machine  machine
	fed      codec.Index
	applying bool
	order    callOrder

	pipes                  map[codec.NodeID]*pipe // data in flight while it leads
	streams                map[uint64]bool        // on which it has sent appends or heartbeats
	unreadable             codec.Index            // the last entry that it has failed to read for a peer
	transferred            codec.LeaderID         // campaign requested by its leader
	reported               uint64                 // write up to which its log reported everything durable
	writtenSeq, flushedSeq uint64                 // newest write, and newest known to be durable
}

// assembly has the parts and settings with which a node was started. Each stays that of an earlier
// life until a start reaches the step that assigns it.
type assembly struct {
	leaseReads bool
	memberData string
	load       load

	current   lifecycle.Life // member, applier, metadata and snaps are its parts
	openedIn  int            // the host's life in which it last opened its group
	transport *shared.Transport
	tap       tap
	metadata  *identity.Metadata
	member    *replica.Replica
	table     peers.Checker   // of this life
	core      *consensus.Core // the member's core, for inspection
	applier   *pipeline.Applier
	intake    *pipeline.Intake
	parts     shared.Parts // of its host's limits
	subject   *subject
}

// biography is what has happened to a node and its log over all its lives. The checks judge it by
// that.
type biography struct {
	ghost          ghost
	losses         losses
	voteAtStart    codec.Vote // in the log when the current life began
	begins         beginning
	firsts         []codec.LogID  // that its log has begun with
	otherBeginning bool           // its log builds on a beginning that is not the cluster's
	gone           bool           // never returns, unless its group returns to its host
	switchedOff    bool           // gone because it had left, with its log intact
	lapses         []lapse        // restores of its disk that may have broken promises
	lostLog        *ghostLog      // former contents of a lost disk
	removal        uint64         // write that removes its group from the log, 0 for none
	removed        bool           // it is durable
	tombstone      *codec.Removal // left by the last removal before it returned; nil if it never did
	former         codec.LogID    // greatest entry that it had before that
	leftBy         codec.LogID    // newest committed membership then, of which it was no member
	wiped          bool           // returned with an empty disk, and must be refused
	rolledBack     bool           // was restored from an older copy of its disk
	informed       bool           // was told so by a peer
	refused        bool           // a peer reported that its log diverged

	// highestVersion is the newest one that its state machine has had in any life, and
	// versionNeeded the one for which it was refused.
	highestVersion, versionNeeded codec.RuleVersion

	// lateIn is the last life of its host that began without it. lossesWhileClosed are those of the
	// lives before that one which it has not accounted for. keptClosed is set while it must wait.
	lateIn            int
	lossesWhileClosed losses
	keptClosed        bool
}

// lastRound describes a node's newest round, which may be that of an earlier life.
type lastRound struct {
	now    consensus.Instant
	read   *replica.Inbox
	work   replica.Work
	in     *consensus.Input  // of the newest step
	out    *consensus.Output // of the newest step
	status consensus.Status
}

// Limits in bytes for what waits in a node, or in all nodes of a host, small so that they are
// reached.
const (
	unappliedBytesMax = 16 << 10
	forwardBytesMax   = 2 << 10
	intakeBytesMax    = 16 << 10 // of hosts with several nodes
)

func newNode(s *run, h *host, witness bool) *node {
	r := h.rng
	if s != h.s {
		r = stream(s.seed, streamNodes+uint64(h.id)<<16)
	}
	n := &node{host: h, s: s, at: len(s.nodes), rng: r, witness: witness, snaps: snapshotFiles{rotten: map[codec.LogID]bool{}, keep: drawKeep(r)}}
	n.snaps.n = n
	if s.trial != nil && s.trial.Storage != nil {
		n.snaps.keep = 0 // a state machine on disk restores a snapshot only if it lacks purged entries
	}
	n.restoreLeader, n.switches = s.shape.drawSwitches(r)
	return n
}

func (n *node) post(change func(*replica.Inbox)) bool {
	change(&n.inbox)
	n.wake()
	return n.up
}

func (n *node) wake() {
	n.called = true
	n.schedule()
}

func (n *node) schedule() {
	if n.due {
		return
	}
	n.due = true
	life := n.life
	n.s.after(time.Duration(1+n.rng.IntN(int(20*time.Microsecond))), func() { n.round(life) })
}

func (n *node) round(life int) {
	if life != n.life {
		return
	}
	if n.paused > n.s.now {
		n.overslept = true
		n.s.at(n.paused, func() { n.round(life) })
		return
	}
	n.due = false
	n.now = n.clock.local(n.s.now)
	n.s.note(10, uint64(n.id))
	if n.overslept {
		n.overslept, n.resumedAt = false, n.now
		for range n.s.faults.bursts() { // after a pause, timers may fire before the waiting messages are read
			n.take(&replica.Inbox{})
		}
	}
	inbox, left, broken := n.inbox, n.left, n.brokenStreams
	n.parts.Receive.Add(-n.inboxBytes)
	n.inbox, n.inboxBytes, n.left, n.brokenStreams = replica.Inbox{}, 0, nil, nil
	for i := range inbox.Packets {
		n.hears(&inbox.Packets[i])
	}
	idle, before, called := n.work.Idle != consensus.Idle{}, n.status, n.called
	n.called = false
	n.take(&inbox)
	if idle && !called && n.alive() && n.status.Commit > before.Commit && n.status.MemberAt == before.MemberAt {
		n.s.violate("node %d could commit index %d before its timer, but was not called for that", n.id, n.status.Commit)
	}
	for _, b := range broken { // from now on: the round may have sent something before it read of the loss
		if p := n.pipes[b.peer]; p != nil {
			p.broken = b.stream
		}
	}
	for _, c := range left {
		if c.done != nil && n.alive() && !n.applying && !n.load.busy { // otherwise the answer may wait for the state machine, but a caller does not
			n.s.violate("node %d does not answer a cancelled request", n.id)
		}
	}
}

// take runs one round of the member and carries out its results.
func (n *node) take(inbox *replica.Inbox) {
	if !n.alive() {
		return
	}
	n.read = inbox
	n.snaps.Deliver(n.snaps.rounds)
	n.snaps.rounds = nil
	n.work.Reset()
	n.member.Round(n.now, inbox, &n.work)
	n.fed = n.member.Given()
	if !n.alive() {
		return
	}
	n.carryOut()
	if err := n.member.Failure(); err != nil {
		n.fail(err)
		return
	}
	if err := n.member.CheckPeers(&n.table); err != nil {
		n.s.violate("the table of node %d breaks an invariant: %v", n.id, err)
	}
	n.applyLater()
	if !n.fromEarlierCluster {
		n.s.check.round(n)
	}
	if n.alive() && n.member.Ended() {
		n.close()
		n.startLater()
		return
	}
	n.arm()
	if n.idleRounds++; n.work.Deadline > n.now {
		n.idleRounds = 0
	} else if n.idleRounds > idleRoundsMax {
		n.s.violate("node %d has gone from one round to the next %d times, and waits for nothing", n.id, n.idleRounds)
	}
}

// idleRoundsMax is how many successive rounds may ask for another one at once. There are some after
// a burst of requests.
const idleRoundsMax = 200

func (n *node) carryOut() {
	w := &n.work
	for _, notice := range w.Notices {
		n.s.checkNotice(n, notice)
	}
	for _, peer := range w.Peers {
		n.named[peer.ID] = peer.Address
	}
	for i := range w.Answers {
		w.Answers[i].Give(n.applier)
	}
	for i := range w.Reads {
		n.answerRead(&w.Reads[i])
	}
	n.member.Send()
}

// localTime returns the time by the node's own clock.
func (n *node) localTime() time.Time { return time.Unix(0, int64(n.clock.local(n.s.now))) }

func (n *node) alive() bool { return n.up && n.s.failure == nil }

func (n *node) arm() {
	if !n.up || n.work.Deadline >= n.armed {
		return
	}
	n.armed = n.work.Deadline
	life := n.life
	n.s.at(n.clock.virtual(n.armed), func() {
		if life == n.life && n.up {
			n.armed = consensus.Never
			n.late.join(&n.s.net)
			n.schedule()
		}
	})
}

func (n *node) hears(p *codec.Packet) {
	if m := &p.Message; m.Kind == codec.MessageVoteReply && m.Status == codec.StatusOK && !m.PreVote && m.Vote.Leader.Node == n.id {
		n.s.check.grants(m.Vote.Leader, p.Node)
	}
	n.acknowledged(p.Node, &p.Message)
}

// Stepped implements [replica.Observer]. It checks every step.
func (n *node) Stepped(*consensus.Input, *consensus.Output) {
	before := n.status
	n.status = *n.member.Status()
	if n.fromEarlierCluster {
		if before.Role != consensus.Leader {
			n.s.check.checkEarlierNode(n)
		}
		return
	}
	for i := range n.out.Now {
		n.s.check.sends(n, &n.out.Now[i])
	}
	members := n.s.check.seen[n.id].member
	n.s.check.step(n)
	if n.status.Role == consensus.Leader && !n.out.Write.Frame.IsZero() {
		n.s.check.checkLevel(n, members, &n.out.Write.Frame)
	}
	if n.status.Role == consensus.Leader && n.out.Write.Frame.Kind == codec.EntryMembership {
		n.s.check.checkVersionRaise(n, members, n.core.Membership())
		n.s.faults.killAfterChange(n)
	}
	elected := before.Role != consensus.Leader && n.status.Role == consensus.Leader
	if elected {
		n.s.faults.isolateNewLeader(n)
	}
	n.meetFate(elected)
	n.snapshotAndPurge(&before)
}

// Proposed implements [replica.Observer].
func (n *node) Proposed(codec.FrameMeta, pipeline.Traces) {}

// Committed implements [replica.Observer].
func (n *node) Committed(codec.Index) {}

// Forwarded implements [replica.Observer].
func (n *node) Forwarded(contract.TraceParent, string, int) (func(contract.StageTime), func(codec.LogID, error)) {
	return nil, nil
}

// fail closes a node that can't continue. That is correct only if a fault is the cause.
func (n *node) fail(err error) {
	n.close()
	switch {
	case n.fromEarlierCluster:
		n.s.tracef("node %d, which has files of an earlier cluster, stops for good: %v", n.id, err)
		n.leave()
		return
	case errors.Is(err, consensus.ErrCommittedConflict) && n.mayConflict(), n.disk.damaged && errors.Is(err, codec.ErrCorrupt):
		n.s.tracef("node %d stops for good: %v", n.id, err)
		n.refused = n.refused || errors.Is(err, consensus.ErrCommittedConflict)
		n.leave()
		return
	case n.refusedForVersion(err):
	case errors.Is(err, peers.ErrOutdated) && n.rolledBack && n.s.stopRemovedNodes():
	case errors.Is(err, snapshot.ErrNotHeld) && errors.Is(err, codec.ErrCorrupt) && (len(n.snaps.rotten) > 0 || n.disk.failedToRead(err)):
		n.snapshotDamaged = true // it was set aside while it waited to be restored
	case !errors.Is(err, wal.ErrPoisoned) && !diskFault(err) && !(n.snapshotDamaged && errors.Is(err, codec.ErrCorrupt)):
		n.s.violate("node %d stops: %v", n.id, err)
		return
	}
	n.s.tracef("node %d stops: %v", n.id, err)
	n.startLater()
}

// mayConflict reports whether a leader can contradict entries that the node takes for committed.
func (n *node) mayConflict() bool {
	k := &n.s.check
	return k.onUnconfirmedBeginning(n) || slices.ContainsFunc(n.s.nodes, func(o *node) bool { return k.contradicts(n, o) })
}

// call is a pending request to a node.
type call struct {
	done func(contract.Result, error) // nil after it was called
	n    *node
}

// ask returns a call that passes its answer to done, once. If the node dies, there is no answer.
func (n *node) ask(done func(contract.Result, error)) *call {
	c := &call{done, n}
	n.calls = append(n.calls, c)
	return c
}

// Answer implements [replica.Caller].
func (c *call) Answer(r contract.Result, err error) {
	if done := c.done; done != nil {
		c.done = nil
		c.n.calls = slices.DeleteFunc(c.n.calls, func(x *call) bool { return x == c })
		done(r, err)
	}
}
