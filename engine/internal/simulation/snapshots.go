package simulation

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"github.com/millrace/millrace/wal/vfs/vfstest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/slots"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal/snapshot"
)

// Paths of a host's snapshots, and of those of its first group. With [ClassVolume], they are in
// snapshotVolume.
const (
	snapshotVolume = "snapshots"
	snapshotFolder = "data/snapshot"
	groupFolder    = snapshotFolder + "/1"
)

// snapshotsKept is how many snapshots a node keeps.
const snapshotsKept = 2

// folder returns the path of a node's snapshots.
func (k *snapshotFiles) folder() string { return path.Join(k.n.disk.snapshotDir, fmt.Sprint(k.n.s.id)) }

// snapshotFiles are a node's snapshots. engine/internal/snapshots manages them; this type does the
// rest, and records what is known of the files.
type snapshotFiles struct {
	*snapshots.Group
	n            *node
	keep         codec.Index // number of entries kept in the log before the newest
	rounds       []func()    // to run in the next round
	tasks        []*task
	failed       bool // a snapshot has, in this round
	metDiskFault bool // its node has logged one; see [node.expectSessions]
	drafts       drafts
	yield        func(time.Duration) bool // suspends the job that is running

	durable codec.Index          // last entry of the newest complete and durable snapshot, across lives
	rotten  map[codec.LogID]bool // damaged on purpose, here or at their source
	greedy  bool                 // the next round purges more than the policy says
	healed  bool                 // the log has reported an entry that it can't read
}

// kept returns the last entry of the newest durable snapshot. The node need not store entries up to
// there, although it acknowledged them. A witness has no state.
func (n *node) kept() codec.Index {
	if n.witness {
		return n.out.Commit
	}
	return n.snaps.durable
}

// stateMachine returns a node's state machine, nil for a witness.
func (n *node) stateMachine() contract.StateMachine {
	if n.witness {
		return nil
	}
	if n.s.trial != nil {
		return n.s.trial.stateMachine(n)
	}
	if n.s.opts.OnDisk && n.syncsInBackground() {
		return backgroundMachine{diskMachine{&n.machine}}
	}
	if n.s.opts.OnDisk {
		return diskMachine{&n.machine}
	}
	return &n.machine
}

// onDisk reports whether a node's state machine keeps its own state.
func (n *node) onDisk() bool {
	_, is := n.stateMachine().(contract.OnDisk)
	return is
}

// snapshotConfig returns the configuration of a node's snapshots.
func (n *node) snapshotConfig() snapshots.Config {
	h := &n.s.shape
	sendRate, writeRate := n.s.snapshotRates()
	cfg := snapshots.Config{
		Node: n.id, ClusterID: clusterID, Group: n.s.id, Witness: n.witness,
		NoInitial: h.snapshotEvery == math.MaxInt64,
		Policy:    snapshots.Policy{Entries: uint64(h.snapshotEvery)}, Keep: snapshots.Keep{Entries: int64(n.snaps.keep), Bytes: math.MaxInt64, Ratio: 1},
		SnapshotsKept: snapshotsKept, SnapshotsSentMax: h.snapshotsSent, SnapshotCompression: h.compression, SnapshotChunkBytes: h.pieceBytes, SnapshotWindowBytes: h.piecesSent * h.pieceBytes,
		SnapshotBytesPerSecond: sendRate, SnapshotWriteBytesPerSecond: writeRate, SnapshotReadBytesPerSecond: -1, ElectionTimeoutMax: 2 * h.timeout,
		KeepsForMembers: n.keepsForMembers(), LogRoom: n.logRoom,
	}
	if !n.isLone() {
		cfg.Limits = n.host.snapshotLimits(&cfg)
	}
	return cfg
}

// keepsForMembers is true for a third of the nodes, so most clusters that have the rule mix it.
func (n *node) keepsForMembers() bool {
	return n.s.trial == nil && mix(n.s.seed, 0x6ee9+uint64(n.id))%3 == 0
}

// logRoom reports a nearly full disk, so that followers skip entries whenever the other rules allow
// it. Only a leader has room, for the entries that it keeps for members.
func (n *node) logRoom() (bytes int64, known bool) {
	if n.keepsForMembers() && n.status.Role == consensus.Leader {
		return 1 << 30, true
	}
	return 0, true
}

// snapshotRates returns the rates for sending and writing snapshots. Each is the default in a third
// of the runs. A tested state machine is not limited.
func (s *run) snapshotRates() (send, write int) {
	send = s.shape.sendRate
	if s.trial != nil {
		return send, -1
	}
	if mix(s.seed, 0x5e4d)%3 == 0 {
		send = 0
	}
	return send, []int{-1, 0, 100 << 10}[mix(s.seed, 0x3417e)%3]
}

// begin forgets the work of the last life, and returns the surroundings of the next one's
// snapshots.
func (k *snapshotFiles) begin() snapshots.Env {
	n, life := k.n, k.n.life
	k.rounds, k.tasks, k.greedy = nil, nil, false
	k.drafts.asked = map[codec.NodeID]freshAsk{}
	return snapshots.Env{
		Send: k.send, Run: k.run, Sleep: k.sleep, Drive: k.drive, Wake: n.wake, Tell: k.tell, Logger: n.logger(), Now: n.localTime,
		Post: func(fn func()) bool {
			if life != n.life {
				return false
			}
			k.rounds = append(k.rounds, fn)
			n.wake()
			return true
		},
	}
}

// snapshotLimits returns what the groups share in this life of the host. A restore is a single step
// here, which can't wait for a slot.
func (h *host) snapshotLimits(c *snapshots.Config) *snapshots.Limits {
	if h.limits == nil {
		now := func() time.Time { return time.Unix(0, int64(h.clock.local(h.s.now))) }
		h.limits = snapshots.NewLimits(c)
		h.limits.Write = slots.New(1, math.MaxInt64, now)
		h.limits.Send, h.limits.Receive = slots.New(1, h.s.shape.timeout, now), slots.New(1, h.s.shape.timeout, now)
	}
	return h.limits
}

func (k *snapshotFiles) send(packets []codec.Packet) {
	if k.n.dying {
		return // the power failed before
	}
	for i := range packets {
		if len(packets[i].Data.Payload()) > 0 {
			k.n.s.counts[CountPieces]++
		}
	}
	(*lanes)(k.n).Send(codec.LaneSnapshot, packets)
}

func (k *snapshotFiles) tell(e contract.Event) {
	s, n := k.n.s, k.n
	s.tracef("node %d: %T%+v", n.id, e, e)
	switch e := e.(type) {
	case contract.SnapshotTaken:
		s.counts[CountSnapshots]++
		if v := n.applier.Verdict(); v != nil && v.Record <= e.Snapshot.Index {
			n.checkGivesOut("its state to a snapshot")
		}
		k.replaces(e.Snapshot)
		s.note(32, uint64(n.id), uint64(e.Snapshot.Index))
		k.greedy = n.rng.IntN(4) == 0 || k.greedy
	case contract.SnapshotFailed:
		k.failed = true
		if !diskFault(e.Cause) {
			s.violate("node %d can't take a snapshot: %v", n.id, e.Cause)
		}
	case contract.SnapshotSendStarted:
		s.counts[CountShipped]++
	case contract.SnapshotSendEnded:
		k.checkSendEnded(e)
	case contract.StateRestored:
		k.replaces(e.Snapshot)
	}
}

// replaces records that a node has a good snapshot, unless it was damaged before its event arrived,
// or a newer one, which may be the damaged one, is pending.
func (k *snapshotFiles) replaces(id codec.LogID) {
	if newest, ok := k.Store().Newest(); !k.rotten[id] && (!ok || newest.Base.ID == id) {
		k.n.snapshotDamaged, k.n.flippedSnapshot = false, 0
	}
}

// loseState records that a node has neither snapshots nor the files of its state machine.
func (n *node) loseState() {
	n.snaps.durable, n.snapshotDamaged, n.flippedSnapshot, n.database = 0, false, 0, database{}
}

// Applied implements [replica.Snapshots].
func (k *snapshotFiles) Applied(meta codec.FrameMeta) {
	k.n.s.check.feeds(k.n, &meta)
	k.n.fed = meta.Last()
	k.Group.Applied(meta)
}

// Install implements [replica.Snapshots].
func (k *snapshotFiles) Install(base *codec.LogBase) {
	n := k.n
	n.s.counts[CountInstalls]++
	n.program.installs++
	if n.member.Status().Commit >= base.ID.Index && !n.member.Status().WantsSnapshot {
		n.s.counts[CountSkips]++
	}
	beginsAnew := n.s.check.isImport(n.member.Status().LastLog) // the status is from before this step
	replacesWithheld := base.ID.Index == n.fed && n.member.Withheld() != nil
	if base.ID.Index <= n.fed && !replacesWithheld && !beginsAnew && !n.fromEarlierCluster {
		n.s.violate("node %d installs a snapshot up to %v, having applied %d", n.id, base.ID, n.fed)
		return
	}
	n.s.check.starts(n, base.ID)
	n.fed = base.ID.Index
	k.Group.Install(base)
}

// Wanted implements [replica.Snapshots]. The end of the transfer is acknowledged like an append.
func (k *snapshotFiles) Wanted(q consensus.SnapshotSend) {
	k.n.pipe(q.To, q.Stream)
	q.AtLeast = k.fresh(&q)
	k.Group.Wanted(q)
}

// Round implements [replica.Snapshots]. Some nodes purge everything possible, regardless of their
// policy.
func (k *snapshotFiles) Round() {
	k.Group.Round()
	k.checkDrafts()
	if k.greedy && k.n.alive() {
		k.greedy = false
		purge := replica.Purge{Caller: k.n.ask(func(contract.Result, error) {}), Index: k.n.status.LastLog.Index}
		k.n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, purge) })
	}
}

// snapshotAndPurge takes a snapshot when a leadership with uncommitted entries ends, and purges the
// log when the next leader is heard. The log then rewrites those entries while they are being
// truncated.
func (n *node) snapshotAndPurge(before *consensus.Status) {
	switch tail := n.status.LastLog.Index > n.out.Commit; {
	case !tail || !n.alive() || n.s.trial != nil || n.status.Role == consensus.Leader:
	case before.Role == consensus.Leader && n.rng.IntN(3) == 0:
		n.snaps.Shrink(snapshots.Shortage{Urgent: true}) // as if the log had too little space
	case before.Role == consensus.Leader:
		n.snaps.Ask(false, func(snapshot.Info, error) {})
	case n.status.Vote != before.Vote && n.status.Vote.Committed:
		n.snaps.greedy = true
	}
}

// checkPicked checks that a new life finds every snapshot that was durable.
func (n *node) checkPicked(from *snapshots.StartPoint, base codec.LogBase) {
	if n.witness || n.fromEarlierCluster {
		return
	}
	have := from.Base.ID
	if newest, ok := n.snaps.Store().Newest(); ok && have.IsZero() {
		have = newest.Base.ID // it ends before the log begins
	}
	// A node can't start from a snapshot that its log has jumped past, so a full disk takes that
	// one.
	freed := n.snaps.durable < base.ID.Index && (n.s.faults.on[ClassFill] || n.s.faults.on[ClassNoSpace])
	// An import that the node received but never installed is set aside if the log began without
	// one.
	log := n.ghost.disk.entries
	superseded := n.snaps.durable == 1 && base.ID.IsZero() && len(log) > 1 && log[0].id.Leader.IsZero()
	// A state machine on disk starts without reading its snapshot, so damage can show in a later life.
	damaged := n.snapshotDamaged || n.s.opts.OnDisk && n.flippedSnapshot == n.snaps.durable
	if have.Index != n.flippedSnapshot {
		n.flippedSnapshot = 0 // it was set aside or replaced
	}
	if have.Index < n.snaps.durable && !damaged && !freed && !superseded {
		n.s.violate("node %d finds a snapshot up to %v, one up to %d was durable", n.id, have, n.snaps.durable)
	}
	n.snapshotDamaged = n.snapshotDamaged && (from.Base.ID.Index < base.ID.Index || n.isAheadOfLog(from))
	n.snaps.durable = lastingIndex(have)
	if !from.Base.ID.IsZero() {
		n.s.check.starts(n, from.Base.ID)
	}
}

// rotSnapshot flips a bit in a node's newest snapshot, if there is one. The node detects it when it
// loads the snapshot, or when a peer that received it reports it.
func (n *node) rotSnapshot(r *rand.Rand) bool {
	if n.witness {
		return false
	}
	info, ok := n.snaps.Store().Newest()
	if !ok || info.Base.ID.Index < n.snaps.durable {
		return false
	}
	needs := func(o *node) bool {
		return o != n && !o.lost() && !o.witness && o.ghost.disk.last().Index < n.ghost.mem.base
	}
	if slices.ContainsFunc(n.s.nodes, needs) {
		return false // another node may need it
	}
	names, err := n.disk.mem.ReadDir(n.snaps.folder())
	if err != nil {
		return false
	}
	for _, name := range slices.Backward(names) {
		name := path.Join(n.snaps.folder(), name)
		if stat, err := n.disk.mem.Stat(name); err == nil && stat.Size == info.Size && path.Ext(name) == ".snapshot" {
			n.snapshotDamaged, n.flippedSnapshot = true, info.Base.ID.Index
			n.s.rots(info.Base.ID)
			n.s.tracef("a bit of the snapshot %s of node %d flips", name, n.id)
			return vfstest.Flip(n.disk.mem, name, r.Int64N(stat.Size), 1<<r.IntN(8)) == nil
		}
	}
	return false
}

// rots records that a snapshot was damaged on purpose. A node that has part of it and gets the rest
// elsewhere has a damaged one too.
func (s *run) rots(id codec.LogID) {
	for _, n := range s.nodes {
		n.snaps.rotten[id] = true
	}
}

// copyNewestSnapshot lets an operator copy another node's newest snapshot into the directory of a
// starting node, and returns it, or zero. Often the node's log has the snapshot's last entry,
// without knowing that it is committed.
func (n *node) copyNewestSnapshot(st *codec.LogState) (given snapshot.Info) {
	from := n.s.nodes[n.rng.IntN(len(n.s.nodes))]
	switch {
	case from == n || !from.up:
		return snapshot.Info{}
	case !n.sharesSnapshots() || !from.sharesSnapshots():
		return snapshot.Info{}
	case st.Vote.IsZero(): // a snapshot in a new directory is an import
		return snapshot.Info{}
	case n.s.faults.on[ClassReversion]: // not in runs whose disks may go back
		return snapshot.Info{}
	case n.s.healing: // operators leave the cluster alone now
		return snapshot.Info{}
	}
	info, ok := from.snaps.Store().Newest()
	// An empty log takes any snapshot of a cluster's first entry for an import, which beginnings.go
	// simulates.
	imported := n.s.check.isImport(info.Base.ID) || origin.BeforeElections(info.Base.ID)
	if !ok || imported || info.Stateless || info.Base.ID.Index <= n.snaps.durable {
		return snapshot.Info{}
	}
	if err := n.copySnapshot(from, info); err != nil {
		if !diskFault(err) && !errors.Is(err, codec.ErrCorrupt) {
			n.s.violate("node %d can't get the snapshot of node %d: %v", n.id, from.id, err)
		}
		return snapshot.Info{}
	}
	info.Past = codec.Past{} // the file has no digest, so this node has yet to store one
	return info
}

// sharesSnapshots reports whether a node's snapshots hold the whole state of this cluster, undamaged.
func (n *node) sharesSnapshots() bool {
	return !n.witness && !n.fromEarlierCluster && !n.snapshotDamaged
}

func (n *node) copySnapshot(from *node, info snapshot.Info) error {
	raw, err := from.snaps.Store().OpenRaw(info)
	if err != nil {
		return err
	}
	b := make([]byte, info.Size)
	_, err = raw.ReadAt(b, 0)
	if err = errors.Join(err, raw.Close()); err != nil {
		return err
	}
	in, err := n.snaps.Store().Receive(info.ID())
	if err != nil {
		return err
	}
	if held := in.Offset(); held < info.Size {
		if err := in.Write(held, b[held:]); err != nil {
			return err
		}
	}
	if _, err = in.Finish(); err == nil {
		n.s.tracef("node %d gets the snapshot of node %d up to %v", n.id, from.id, info.Base.ID)
		n.s.note(35, uint64(n.id), uint64(info.Base.ID.Index))
		n.snaps.noteDurable()
	}
	return err
}
