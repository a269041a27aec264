package simulation

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/wal"
)

// closing says what the log may report at a restart about the end of the previous life.
type closing uint8

const (
	between closing = iota // the log was being opened or closed: the seal may be there or not
	opened                 // writes may have been accepted: a seal must not count
	sealed                 // Close has returned: the seal must be there
)

// losses says what may have been lost since the durable vote was written.
type losses uint8

const (
	lostNothing losses = iota // every life ended with a seal
	unsure                    // one ended while its log was being opened or closed
	mayHaveLost
)

// losses returns what a life that ended this way may have lost.
func (c closing) losses() losses {
	return [...]losses{between: unsure, opened: mayHaveLost, sealed: lostNothing}[c]
}

// errChecked ends the start of a node whose log has failed a check.
var errChecked = errors.New("the log is not what the node had written")

// begin takes the steps of a member's start. After an error the node has not started; see
// [node.failedToStart].
func (n *node) begin() error {
	n.life++
	n.thisLife = thisLife{armed: consensus.Never, machine: machine{n: n}, pipes: map[codec.NodeID]*pipe{}, streams: map[uint64]bool{}}
	n.transport = n.network.Group(n.s.id)
	d := &driver{n: n, life: n.life, hostLife: n.host.life, hadDamage: n.snapshotDamaged}
	if err := n.current.Start(n.config(), d); err != nil {
		if d.aheadOfLog {
			err = errors.Join(err, errStateAhead)
		}
		return err
	}
	n.applier, n.fed = n.current.Applier, n.member.Given()
	n.up, n.host.up = true, true
	if n.load = n.s.faults.reading(); n.fate.neverLoads {
		n.hang()
	}
	st := &d.log
	n.s.tracef("node %d starts, life %d, last entry %v, vote %v", n.id, n.life, n.ghost.disk.last(), st.Vote)
	n.s.note(20, uint64(n.id), uint64(n.ghost.disk.last().Index))
	n.s.check.started(n, st)
	// A founder repeats the initialization if a crash lost the membership before it was durable.
	if n.begins == initializes && !n.wiped && len(st.Frames) == 0 {
		n.initialize()
	}
	if n.rng.IntN(4) == 0 {
		if info := n.copyNewestSnapshot(st); info.Size > 0 {
			n.snaps.Complete(shipment.Arrival{Base: info.Base, Info: info})
		}
	}
	n.wake()
	return nil
}

func (n *node) initialize() {
	m := n.s.shape.membership.Clone()
	n.post(func(inbox *replica.Inbox) {
		c := n.ask(func(contract.Result, error) {})
		if n.rng.IntN(2) == 0 {
			inbox.Requests = append(inbox.Requests, replica.Bootstrap{Caller: c, Membership: &m})
		} else {
			inbox.Requests = append(inbox.Requests, replica.Initialize{Caller: c, Membership: &m})
		}
	})
}

// errStateAhead marks the refusal of a node whose state is that of a damaged snapshot, which its
// log does not reach.
var errStateAhead = errors.New("its state is ahead of its log")

// failedToStart checks that a refused start had a reason, and decides whether the node tries again.
// It reports whether the node should do that at once.
func (n *node) failedToStart(err error) (again bool) {
	n.s.note(28, uint64(n.id))
	n.s.tracef("node %d does not start: %v", n.id, err)
	n.subject.close(false)
	n.life++
	switch {
	case errors.Is(err, errChecked):
	case n.refusedForVersion(err):
		return true
	case diskFault(err), errors.Is(err, wal.ErrPoisoned):
		n.mustRestart = true
		n.startLater()
	case n.fromEarlierCluster, errors.Is(err, errStateAhead), n.snapshotDamaged && errors.Is(err, codec.ErrCorrupt):
		n.leave()
	default:
		n.s.violate("node %d does not start: %v", n.id, err)
		n.leave()
	}
	return false
}

// checkRestart compares the log after a restart with what the node had acknowledged. again says
// that the host did not restart, and closed only this group.
func (n *node) checkRestart(log *wal.Log, st *codec.LogState, again bool) bool {
	if n.fromEarlierCluster {
		n.incarnation, n.known = log.Incarnation(), log.Peers()
		return true
	}
	promised, pending := n.ghost.disk.last(), len(n.ghost.pending)
	vote := n.ghost.disk.vote
	if !n.ghost.restart(st) {
		n.s.violate("node %d: log holds vote %v and %d frames, last %v after a restart, want vote %v, last %v, and up to %d more records",
			n.id, st.Vote, len(st.Frames), lastOf(st), vote, promised, pending)
		return false
	}
	switch {
	case again && (pending > 0 || st.CleanClose):
		n.s.violate("node %d opens its group again; %d records were not reported, clean close is %v", n.id, pending, st.CleanClose)
	case !again && !st.Vote.IsZero():
		n.checkClose(st.Vote, st.CleanClose)
	}
	n.lossesWhileClosed = lostNothing
	if !n.incarnation.IsZero() && log.Incarnation() != n.incarnation {
		n.s.violate("node %d: incarnation %v, was %v", n.id, log.Incarnation(), n.incarnation)
	}
	n.incarnation = log.Incarnation()
	peers := log.Peers()
	for _, peer := range n.s.nodes {
		if known, ok := n.known[peer.id]; ok && peers[peer.id] != known {
			n.s.violate("node %d forgot the incarnation of node %d", n.id, peer.id)
		}
	}
	n.known = peers
	return n.s.failure == nil
}

// checkClose compares the log's statement whether all lives since the vote ended with a seal with
// how they ended.
func (n *node) checkClose(vote codec.Vote, clean bool) {
	if vote != n.voteAtStart {
		n.losses = lostNothing // it was written in the life that just ended, reported or not
	}
	n.voteAtStart = vote
	n.losses = max(n.losses, n.lossesWhileClosed)
	if n.lateIn != n.host.life {
		n.losses = max(n.losses, n.closing.losses())
	}
	if clean && n.losses == mayHaveLost || !clean && n.losses == lostNothing {
		n.s.violate("node %d: clean close is %v after a life that ended as %d, since the vote: %d", n.id, clean, n.closing, n.losses)
	}
	switch {
	case clean:
		n.losses = lostNothing
	case n.losses == lostNothing:
		n.losses = unsure
	}
}

func lastOf(st *codec.LogState) string {
	if len(st.Frames) == 0 {
		return "none"
	}
	return fmt.Sprint(st.Frames[len(st.Frames)-1].LastID())
}

// flushed is the log's callback. After the end of a host's life only what its Close made durable
// counts.
func (n *node) flushed(hostLife int, seq uint64, err error) {
	if hostLife != n.host.life || n.dying {
		return
	}
	if n.failed || n.poisoned && err == nil {
		n.s.violate("node %d: write %d is reported durable, or failed, after its log was poisoned", n.id, seq)
	}
	n.removed = n.removed || n.removal != 0 && n.removal <= seq && err == nil
	if n.ghost.flush(seq) {
		n.losses = lostNothing
	}
	if err != nil {
		n.checkNothingLeft(err)
		n.failed, n.poisoned = true, true
	}
	if n.stopping || !n.up && n.host.up {
		return
	}
	life := n.life
	report := func() {
		if life != n.life || !n.up {
			return
		}
		n.reported = max(n.reported, seq)
		if err != nil || !n.work.Idle.Flush {
			n.post(func(m *replica.Inbox) { m.Failure = cmp.Or(m.Failure, err) })
		}
	}
	if err != nil && n.rng.IntN(2) == 0 {
		report()
		return
	}
	// The report is delayed. Writes submitted meanwhile belong to the next batch and must not
	// profit from it. After an error nothing may be reported.
	delay := n.s.shape.flush / 2
	if err != nil {
		delay *= 8 // the node goes on to write
	}
	n.s.after(exponential(n.s.net.disk, delay), report)
}

// retire closes a node cleanly and first transfers its leadership, if it leads. Half of the time it
// closes the host's other nodes too.
func (n *node) retire() {
	n.s.tracef("node %d is to stop, and may transfer its leadership to one of nodes %d", n.id, n.core.Successors())
	all := !n.isAlone() && n.rng.IntN(2) == 0
	for _, o := range n.members {
		if o == n || all && o.up {
			o.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, replica.Close{Timeout: 2 * o.s.shape.timeout}) })
		}
	}
}

// close takes the steps of a member's close, after it has stopped. The last member's end closes the
// host.
func (n *node) close() {
	alone, harmed, poisoned := n.isAlone(), n.disk.harmed, n.poisoned
	_, err := n.current.Close(&n.work)
	n.stopping = false
	n.checkClosed(err)
	n.checkAllAnswered()
	if alone && !poisoned {
		n.seal(harmed)
	} else {
		n.end(opened) // the log stays open for others, or has failed and must not be sealed
	}
}

// checkClosed checks that only a fault of the disk keeps a member's parts from closing.
func (n *node) checkClosed(err error) {
	if err == nil {
		return
	}
	n.s.tracef("node %d is closed: %v", n.id, err)
	n.mustRestart = true
	if damaged := n.disk.damaged && errors.Is(err, codec.ErrCorrupt); !damaged && !diskFault(err) {
		n.s.violate("node %d can't close its parts: %v", n.id, err)
	}
}

// checkLocked checks that no other process could open the directory of a node that still works on
// its snapshots.
func (n *node) checkLocked() {
	if _, err := n.disk.mem.Lock(lockFile, 0o600); err == nil {
		n.s.violate("node %d has unlocked its directory while its snapshots are open, so another process can write them too", n.id)
	}
}

// checkAllAnswered checks that a closed member has answered all callers that it knew. Requests that
// it has not read are answered elsewhere.
func (n *node) checkAllAnswered() {
	readers := -len(n.inbox.Reads)
	for _, r := range n.reads {
		if !r.given {
			readers++
		}
	}
	asks, forwards := n.inbox.Requests, -len(n.inbox.Results)
	if n.read.Failure != nil { // after which the member has read no more requests
		asks, forwards = append(asks, n.read.Requests...), forwards-len(n.read.Results)
	}
	clients := 0
	for _, a := range n.outstanding {
		if a.passed {
			forwards++
		} else {
			clients++
		}
	}
	for _, ask := range asks {
		if _, unread := ask.(*replica.Forward); unread {
			forwards--
		}
	}
	n.s.check.parts(n, [4]int{})
	clients += max(forwards, 0)
	if clients > 0 || readers > 0 {
		n.s.violate("node %d ends without an answer to %d clients and %d readers", n.id, clients, readers)
	}
}

// leave ends a node for good.
func (n *node) leave() {
	if n.up && !n.isAlone() {
		n.parts.GiveBack() // which the last round would have done
		n.checkClosed(n.current.Abandon())
	}
	if n.up {
		n.end(between)
	}
	n.gone = true
	n.s.note(26, uint64(n.id))
}

// end ends a node's life, and that of its host if no other node runs there. It closes nothing.
func (n *node) end(how closing) {
	n.s.note(23, uint64(n.id), uint64(how))
	last := n.isAlone()
	n.subject.close(n.dying)
	n.up, n.core = false, nil
	n.life++
	if last {
		n.host.ends(how)
	}
	n.dropReads()
	n.s.workload.lost(n)
	if last {
		n.host.ended()
	}
	for len(n.calls) > 0 {
		n.calls[0].Answer(contract.Result{}, errDown)
	}
}
