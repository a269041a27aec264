package simulation

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	shared "github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/shipment"
	"github.com/millrace/millrace/pipeline"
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

// begin connects the parts of a life as package engine does. It returns false if the node has not started.
func (n *node) begin(log *wal.Log) bool {
	n.mail, n.left, n.mailBytes, n.failed, n.fed, n.applying, n.armed = replica.Mail{}, nil, 0, false, 0, false, consensus.Never
	n.machine, n.order = machine{n: n}, callOrder{}
	n.pipes, n.brokenStreams = map[codec.NodeID]*pipe{}, nil
	n.transferred, n.reported, n.writtenSeq, n.flushedSeq = codec.LeaderID{}, 0, 0, 0
	n.due, n.overslept, n.ending = false, false, false
	life := n.host.life
	again := n.openedIn == life
	n.openedIn = life
	g, st, err := log.Group(n.s.id, func(seq uint64, err error) { n.flushed(life, seq, err) })
	if err != nil {
		n.s.violate("node %d: %v", n.id, err)
		return false
	}
	if !n.checkRestart(log, &st, again) {
		return false
	}
	n.tap = tap{n, g}
	err = n.startAnew(&st)
	n.book = n.registry.Book(n.s.id, func(peer codec.NodeID) {
		n.post(func(m *replica.Mail) { m.Trusted = append(m.Trusted, peer) })
	})
	if err == nil && n.rng.IntN(4) == 0 {
		n.copyNewestSnapshot(&st)
	}
	var from snapshots.StartPoint
	hadDamage := n.snapshotDamaged
	if err == nil {
		from, err = n.pick(st.Base, st.CleanClose)
	}
	if err != nil {
		if !diskFault(err) {
			n.s.violate("node %d can't read its newest snapshot: %v", n.id, err)
		}
		n.s.note(28, uint64(n.id))
		n.s.tracef("node %d can't read its newest snapshot: %v", n.id, err)
		n.closing = opened
		n.end(opened)
		n.startLater()
		return false
	}
	if hadDamage && n.isAheadOfLog(&from) {
		n.s.tracef("node %d stays away: its state is that of a damaged snapshot, which its log does not reach", n.id)
		n.end(opened)
		n.leave()
		return false
	}
	if !n.host.up {
		n.clock.reset(n.s.now)
	}
	n.now = n.clock.local(n.s.now)
	st.Snapshot, st.Past = from.Base, from.Past
	if !n.wire(st, &from) {
		return false
	}
	if err := n.connect(); err != nil {
		n.s.violate("node %d: %v", n.id, err)
	}
	n.up, n.host.up = true, true
	n.load = n.s.faults.reading()
	n.s.tracef("node %d starts, life %d, last entry %v, vote %v", n.id, n.life, n.ghost.disk.last(), st.Vote)
	n.s.note(20, uint64(n.id), uint64(n.ghost.disk.last().Index))
	n.s.check.started(n, &st)
	// A founder repeats the initialization if a crash lost the membership before it was durable.
	if n.begins == initializes && !n.wiped && st.Vote.IsZero() && len(st.Frames) == 0 {
		m := n.s.shape.membership.Clone()
		n.post(func(mail *replica.Mail) {
			c := n.ask(func(pipeline.Result, error) {})
			if n.rng.IntN(2) == 0 {
				mail.Asks = append(mail.Asks, replica.Bootstrap{Caller: c, Membership: &m})
			} else {
				mail.Asks = append(mail.Asks, replica.Initialize{Caller: c, Membership: &m})
			}
		})
	}
	if n.rng.IntN(4) == 0 {
		if info := n.copyNewestSnapshot(&st); info.Size > 0 {
			n.snaps.Complete(shipment.Arrival{Base: info.Base, Info: info})
		}
	}
	n.wake()
	return true
}

// checkRestart compares the log after a restart with what the node had acknowledged. again says that the host did not
// restart, and closed only this group.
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

// checkClose compares the log's statement whether all lives since the vote ended with a seal with how they ended.
func (n *node) checkClose(vote codec.Vote, clean bool) {
	if vote != n.voteAtStart {
		n.losses = lostNothing // it was written in the life that just ended, reported or not
	}
	n.voteAtStart = vote
	switch n.closing {
	case opened:
		n.losses = mayHaveLost
	case between:
		n.losses = max(n.losses, unsure)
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

// flushed is the log's callback. After the end of a host's life only what its Close made durable counts.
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
			n.post(func(m *replica.Mail) { m.Failure = cmp.Or(m.Failure, err) })
		}
	}
	if err != nil && n.rng.IntN(2) == 0 {
		report()
		return
	}
	// The report is delayed. Writes submitted meanwhile belong to the next batch and must not profit from it. After an
	// error nothing may be reported.
	delay := n.s.shape.flush / 2
	if err != nil {
		delay *= 8 // the node goes on to write
	}
	n.s.after(exponential(n.s.net.disk, delay), report)
}

// retire closes a node cleanly and first transfers its leadership, if it leads. Half of the time it closes the host's other
// nodes too.
func (n *node) retire() {
	n.s.tracef("node %d is to stop, and may transfer its leadership to one of nodes %d", n.id, n.core.Successors())
	all := !n.isAlone() && n.rng.IntN(2) == 0
	for _, o := range n.members {
		if o == n || all && o.up {
			o.post(func(m *replica.Mail) { m.Asks = append(m.Asks, replica.Close{Timeout: 2 * o.s.shape.timeout}) })
		}
	}
}

// shutDown ends a life whose member has stopped: all callers get an answer. The last member's end closes the host.
func (n *node) shutDown() {
	saveSessions := n.answerAll()
	n.snaps.finishAll()
	saveSessions()
	n.snaps.close()
	n.member.SaveCommit()
	if n.isAlone() {
		n.stop()
	} else {
		n.end(opened)
	}
}

// answerAll lets a stopped member answer all callers that it knows. Requests that it has not read are answered
// elsewhere. It returns the result of [node.captureLast].
func (n *node) answerAll() (saveSessions func()) {
	n.work.Reset()
	n.member.End(&n.work)
	n.carryOut()
	n.snaps.Stop(n.member.StopCause())
	saveSessions = n.captureLast()
	if err := n.applier.Close(); err != nil {
		n.s.tracef("node %d: %v", n.id, err)
	}
	readers := -len(n.mail.Reads)
	for _, r := range n.reads {
		if !r.given {
			readers++
		}
	}
	asks, forwards := n.mail.Asks, -len(n.mail.Results)
	if n.read.Failure != nil { // after which the member has read no more requests
		asks, forwards = append(asks, n.read.Asks...), forwards-len(n.read.Results)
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
	return saveSessions
}

// leave ends a node for good.
func (n *node) leave() {
	if n.up {
		n.end(between)
	}
	n.gone = true
	n.s.note(26, uint64(n.id))
}

// end ends a node's life, and that of its host if no other node runs there.
func (n *node) end(how closing) {
	n.s.note(23, uint64(n.id), uint64(how))
	last := n.isAlone()
	if !last {
		n.snaps.Release()
		n.parts.GiveBack() // without a last round, as if the group had been closed
		n.book.Close()
		if n.transport != nil { // it has started
			if err := n.transport.Close(); err != nil {
				n.s.violate("node %d can't leave its host's transport: %v", n.id, err)
			}
		}
	}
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
		n.calls[0].Answer(pipeline.Result{}, errDown)
	}
}

// wire creates the member of a life and its parts.
func (n *node) wire(st codec.LogState, from *snapshots.StartPoint) bool {
	var err error
	h := &n.s.shape
	n.level, n.leaseReads, n.memberData = n.drawLevel(), n.drawLeaseReads(), n.drawMemberData()
	if n.parts = (shared.Parts{}); n.queueLimits != nil {
		n.parts = n.queueLimits.Group()
	}
	n.intake, err = pipeline.NewIntake(pipeline.IntakeConfig{FrameBytesMax: h.frameBytes(), Part: n.parts.Intake, Now: n.localTime})
	if err == nil {
		cfg := replica.Config{
			ClusterID: "simulation", Witness: n.witness, Compression: h.compression, UnappliedBytesMax: h.unappliedBytes, ForwardBytesMax: h.forwardBytes,
			Compare: h.compare, ProposalBytesMax: 1 << 20, FrameBytesMax: h.frameBytes(), SessionsMax: h.sessionsMax, SessionBytesMax: h.sessionBytes,
			Shared: n.parts.Shared, EntryTime: n.beginTime(), Level: n.level, TickInterval: h.tick, MemberData: n.memberData, OnDisk: n.onDisk(),
		}
		cfg.Config = consensus.Config{
			Node: n.id, Group: n.s.id, Witness: n.witness,
			ElectionTimeoutMin: h.timeout, ElectionTimeoutMax: 2 * h.timeout, HeartbeatInterval: h.heartbeat,
			WindowBytesMax: h.windowBytes, WindowFramesMax: h.windowFrames, DiskStallTimeout: h.diskStall,
			LeaseReads: n.leaseReads, ClockDriftMax: consensus.ClockDriftDefault,
			RestoreLeader: n.restoreLeader, AllowLogReversion: n.s.reverts() && h.reverts,
			Switches: n.switches, Seed: n.rng.Uint64(), Life: n.rng.Uint64(),
		}
		n.member, err = replica.New(cfg, st, n.now, replica.Parts{
			Log: &n.tap, Transport: (*lanes)(n), Intake: n.intake, Peers: n.book, Snapshots: &n.snaps, Post: n.postLater(), Observer: n, WallClock: n.wallClock,
		})
	}
	if err == nil {
		n.core = n.member.Core()
		n.in, n.out = n.member.Newest()
		n.applier, err = n.snaps.Start(n.stateMachine(), n.member, from, &st, true, pipeline.ApplierEvents{Room: n.wake, Failed: n.applierFailed})
	}
	if n.refusedForLevel(err) {
		return n.wire(st, from)
	}
	if err != nil && n.fromEarlierCluster {
		n.s.tracef("node %d, which has files of an earlier cluster, does not start: %v", n.id, err)
		n.leave()
		return false
	}
	if err != nil {
		n.s.violate("node %d: %v", n.id, err)
		return false
	}
	n.fed = n.member.Given()
	return true
}

// postLater returns the function that reports completed work to a member. It does nothing after the end of the life.
func (n *node) postLater() func(func(*replica.Mail)) bool {
	life := n.life
	return func(change func(*replica.Mail)) bool { return life == n.life && n.up && n.post(change) }
}
