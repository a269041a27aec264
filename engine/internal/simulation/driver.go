package simulation

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	shared "github.com/millrace/millrace/engine/internal/host"
	lifecycle "github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
)

// drawLeaseReads returns whether a node's next life reads under a lease while it leads. In a third
// of the runs, each life decides that for itself.
func (n *node) drawLeaseReads() bool {
	mixed := n.s.trial == nil && mix(n.s.seed, 0x1e7e1)%3 == 1
	return n.s.shape.leaseReads && (!mixed || n.lot(5)%2 == 0)
}

// config draws the settings of a node's next life.
func (n *node) config() *lifecycle.Config {
	h := &n.s.shape
	n.leaseReads, n.memberData = n.drawLeaseReads(), n.drawMemberData()
	n.machine.version = n.drawVersion()
	n.beginProgram()
	if n.parts = (shared.Parts{}); n.queueLimits != nil {
		n.parts = n.queueLimits.Group()
	}
	var err error
	n.intake, err = pipeline.NewIntake(pipeline.IntakeConfig{FrameBytesMax: h.frameBytes(), Part: n.parts.Intake, Now: n.localTime})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	member := replica.Config{
		ClusterID: clusterID, Witness: n.witness, Compression: h.compression, Compare: h.compare,
		UnappliedBytesMax: h.unappliedBytes, ForwardBytesMax: n.drawForwardBytes(), ProposalBytesMax: 1 << 20, FrameBytesMax: h.frameBytes(),
		ForwardTimeout: 8 * h.timeout, SessionsMax: h.sessionsMax, SessionBytesMax: h.sessionBytes, Shared: n.parts.Shared,
		EntryTime: n.beginTime(), TickInterval: h.tick, MemberData: n.memberData, OnDisk: n.onDisk(), Program: n.executable(),
	}
	member.Config = consensus.Config{
		Node: n.id, Group: n.s.id, Witness: n.witness, SnapshotForEmpty: n.lot(0xe397)%2 == 0,
		ElectionTimeoutMin: h.timeout, ElectionTimeoutMax: 2 * h.timeout, HeartbeatInterval: h.heartbeat,
		WindowBytesMax: h.windowBytes, WindowFramesMax: h.windowFrames, DiskStallTimeout: h.diskStall,
		LeaseReads: n.leaseReads, ClockDriftMax: consensus.ClockDriftDefault,
		RestoreLeader: n.restoreLeader, AllowLogReversion: n.s.reverts() && h.reverts,
		Switches: n.switches, Seed: n.rng.Uint64(), Life: n.rng.Uint64(),
	}
	n.noteHindrances()
	terms := n.drawTerms(member.Life)
	member.StartMillis, member.TermStep, member.RedialWait = terms.startMillis, terms.step, h.timeout
	snapshots, machine := n.snapshotConfig(), n.stateMachine()
	member.Versions = pipeline.VersionsOf(machine)
	return &lifecycle.Config{
		Replica: member, Snapshots: snapshots, Machine: machine, ManualApplier: func() time.Duration { return n.applySpent },
		Storage: n.storage, Registry: n.registry, Transport: n.transport, Intake: n.intake, Env: n.snaps.begin(),
	}
}

// driver implements [lifecycle.Driver] for one life of a node, and checks what each step of its
// start and close leaves.
type driver struct {
	n              *node
	life, hostLife int
	log            codec.LogState // as the start found it, with its frames listed
	hadDamage      bool           // its newest snapshot was damaged before the start
	aheadOfLog     bool           // it must be refused for that
	checkSessions  func()         // see [node.expectSessions]
}

// Now implements [lifecycle.Driver].
func (d *driver) Now() consensus.Instant { return d.n.now }

// Post implements [lifecycle.Driver].
func (d *driver) Post(change func(*replica.Inbox)) bool {
	if d.life != d.n.life {
		return false
	}
	d.n.post(change)
	return true
}

// Flushed implements [lifecycle.Driver].
func (d *driver) Flushed(seq uint64, err error) { d.n.flushed(d.hostLife, seq, err) }

// ApplierFailed implements [lifecycle.Driver].
func (d *driver) ApplierFailed(err error) { d.n.applierFailed(err) }

// Parts implements [lifecycle.Driver].
func (d *driver) Parts() replica.Parts {
	n := d.n
	n.metadata = n.current.Metadata
	return replica.Parts{
		Log: &n.tap, Transport: (*lanes)(n), Intake: n.intake, Peers: n.metadata, Snapshots: &n.snaps,
		Post: d.Post, Observer: n, WallClock: n.wallClock,
	}
}

// Starting implements [lifecycle.Driver]. Each case sees the result of the step before.
func (d *driver) Starting(step lifecycle.StartStep, found *lifecycle.Found) error {
	n := d.n
	switch step {
	case lifecycle.DeleteFormer:
		d.log = found.Log
		for f, sum := range found.Log.All() {
			d.log.Frames, d.log.Checksums = append(d.log.Frames, *f), append(d.log.Checksums, sum)
		}
		return n.logOpened(&d.log)
	case lifecycle.PickSnapshot:
		n.snaps.Group = n.current.Snapshots
		if n.rng.IntN(4) == 0 {
			n.copyNewestSnapshot(&found.Log)
		}
	case lifecycle.MakeMember:
		d.log.Snapshot, d.log.Past = found.Log.Snapshot, found.Log.Past
		n.checkPicked(&found.Snapshot, found.Log.Base)
		d.aheadOfLog = d.hadDamage && n.isAheadOfLog(&found.Snapshot)
		if !n.host.up {
			n.clock.reset(n.s.now)
		}
		n.now = n.clock.local(n.s.now)
	case lifecycle.CheckData:
		n.member, n.core = n.current.Member, n.current.Member.Core()
		n.table = peers.Checker{}
		n.in, n.out = n.member.Newest()
	}
	return nil
}

// logOpened checks what a node finds in its log.
func (n *node) logOpened(st *codec.LogState) error {
	again := n.openedIn == n.host.life
	n.openedIn, n.tap = n.host.life, tap{n, n.current.GroupLog.(*wal.Group)}
	if !n.checkRestart(n.log, st, again) {
		return errChecked
	}
	if replica.StartsAnew(st) {
		n.loseState()
	}
	return nil
}

// Connect implements [lifecycle.Driver].
func (d *driver) Connect() error { return d.n.connect() }

// Closing implements [lifecycle.Driver].
func (d *driver) Closing(step lifecycle.CloseStep) {
	switch n := d.n; step {
	case lifecycle.CloseApplier:
		d.checkSessions = n.expectSessions()
	case lifecycle.CloseLog:
		d.checkSessions()
		n.stopping = n.isLone() // whose log closes with it
	}
}

// AnswerAll implements [lifecycle.Driver].
func (d *driver) AnswerAll(error) { d.n.carryOut() }

// CloseInbox implements [lifecycle.Driver]. No round follows, so the inbox is never read.
func (d *driver) CloseInbox() {}

// AwaitJobs implements [lifecycle.Driver].
func (d *driver) AwaitJobs() {
	d.n.checkLocked()
	d.n.snaps.finishAll()
	d.n.snaps.metDiskFault = false
}
