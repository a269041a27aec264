package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// Metrics is a copy of a node's state at one moment. Counts begin at [Open]. Data that it points to
// is shared and must not be changed.
type Metrics struct {
	Office
	LogPointers
	Queues
	Lags
	Counts
	// Loop counts the work of the node's loop.
	Loop LoopCounts
	// Refused counts rejected proposals, which had no effect.
	Refused Refusals
	// Admission describes the writes that wait in front of the log.
	Admission Admission
	// Bounds are the limits of Queues, from the node's [Config].
	Bounds Bounds

	// Levels are the protocol levels of the node and of its cluster.
	Levels Levels
	// RuleVersions are those of the state machine and the group.
	RuleVersions RuleVersions
	// Diverged says where this node's state machine first differed from the leader's records, nil if
	// it has not. A leader reports that of a follower if several differ, or its only one; see
	// [Config].Compare.
	Diverged *DivergedError
	// Withheld says that this node's state must not be used because of that difference.
	Withheld bool

	// Membership is the effective membership, as returned by [Raft.Membership].
	Membership EffectiveMembership
	// Absent lists the unresponsive voters that prevent a quorum. It is nil if there is a quorum,
	// or if the node is in contact with a leader.
	Absent []NodeID
	// Peers describes the other nodes, sorted by ID; nil unless this node leads.
	Peers []PeerMetrics
	// Snapshots describes stored snapshots and those in progress.
	Snapshots SnapshotMetrics
	// Transport has the transport's counters; nil if it is not a [TransportCounter].
	Transport *netio.Stats
	// WAL has the log's counters; nil if it is not a [LogCounter].
	WAL *wal.Stats
}

// TransportCounter is a [Transport] with counters, such as the default one. Stats may be called
// from any goroutine.
type TransportCounter interface{ Stats() netio.Stats }

// LogCounter is a [Log] with counters, such as the default one. Stats may be called from any
// goroutine.
type LogCounter interface{ Stats() wal.Stats }

// Office is a node's role in its group.
type Office struct {
	Role   Role
	Term   Term   // of Vote
	Vote   Vote   // newest leadership that the node voted for or followed
	Leader NodeID // 0 when unknown
	// LeaderHeard means that this node leads, or heard from the leader less than
	// [Config].ElectionTimeoutMin ago. Leader keeps its value for longer: until there is another
	// one, this node votes, or the leader was silent for as long as [Raft.WaitLeader] says.
	LeaderHeard bool
	Voter       bool // this node is a voter of the effective membership
	// Established means that this leader has committed its first entry: a write quorum has
	// acknowledged it, and it knows every entry committed before.
	Established bool
	// Blocked means that this leader accepts no proposals, because it is transferring its
	// leadership to Transferee or, if that is 0, is no longer a voter. While a Transferee catches
	// up, proposals continue.
	Blocked    bool
	Transferee NodeID
	Switches   Switches
	// QuorumAge is the age of the leader's lease: the time since it sent the newest message that a
	// write quorum, itself included, has acknowledged. Before the first such acknowledgement, it is
	// the time since the leader was elected. 0 on other nodes.
	QuorumAge time.Duration
}

// LogPointers show the progress of each stage: Purged <= Snapshot <= Applied <= Commit, and Flushed
// <= Last.
type LogPointers struct {
	Purged   LogID // last entry removed from the log
	Snapshot LogID // last entry in the newest snapshot
	Applied  Index // last entry applied to the state machine; its proposer is answered next
	Commit   Index // last entry known to be committed
	Flushed  LogID // last entry that is durable in this node's log
	// Last is the last entry in the log, durable or not.
	Last LogID
}

// Queues has the number of bytes in each queue that [Config] limits.
type Queues struct {
	// IntakeBytes counts the proposals that wait to be appended, up to IntakeBytesMax.
	IntakeBytes int
	// ReceiveBytes counts the received packets that wait to be processed, up to ReceiveBytesMax.
	ReceiveBytes int
	// UncommittedBytes counts the entries that this leader has accepted and not yet committed, with
	// 192 bytes for each entry's caller.
	UncommittedBytes int
	// UnflushedBytes counts the entries that are written to this node's log and not yet durable.
	UnflushedBytes int
	// UnappliedBytes is UncommittedBytes plus the committed entries that are not yet applied, up to
	// UnappliedBytesMax.
	UnappliedBytes int
	// ForwardedBytes counts the unanswered proposals that this node has forwarded, up to
	// ForwardBytesMax.
	ForwardedBytes int
	// TakenBytes counts the unanswered proposals that were forwarded to this node, up to
	// ForwardBytesMax for each peer.
	TakenBytes int
}

// Refusals counts rejected proposals by cause. A proposal that the node rejected and then forwarded
// automatically, for example just after a leadership transfer, counts too.
type Refusals struct {
	NotLeader  uint64 // with a [NotLeaderError]
	Leadership uint64 // with a [LeadershipError]
	// IntakeFull counts proposals beyond IntakeBytesMax: they got a [BusyError], or their context
	// ended while they waited for room.
	IntakeFull uint64
	// ForwardFull counts a peer's proposals beyond ForwardBytesMax. The peer sends them again.
	ForwardFull uint64
	TooLarge    uint64 // with an error that wraps [ErrTooLarge]
	Overload    uint64 // with an [OverloadError], because their deadline could not be met
	Abandoned   uint64 // because their callers left while they waited for admission
	CallsFull   uint64 // calls beyond CallsMax, including reads; a batch counts once
}

// Admission describes how a leader keeps its backlog short; see docs/overload.md.
type Admission struct {
	// WindowBytes is how much the leader allows between its log and its state machine, with 192
	// bytes for each entry. It adapts to the measured throughput, and is 0 on other nodes.
	WindowBytes int
	// Overloaded means that the leader refuses writes whose deadline can't be met.
	Overloaded bool
	// Waiting is the number of calls with a context that wait for admission, or on another
	// node to be forwarded. OldestWait is how long the first of them has waited on a leader.
	Waiting    int
	OldestWait time.Duration
	// Delayed counts the calls that were admitted after a wait, and Delay is the sum of their
	// waits.
	Delayed uint64
	Delay   time.Duration
	// DeferredBytes is the part of [Queues].UncommittedBytes that is not in the log yet: proposals
	// that wait for admission.
	DeferredBytes int
}

// Bounds are the queue limits from [Config], with their defaults applied.
type Bounds struct {
	IntakeBytesMax, ReceiveBytesMax, UnappliedBytesMax, ForwardBytesMax int
}

func (c *Config) bounds() Bounds {
	return Bounds{c.IntakeBytesMax, c.ReceiveBytesMax, c.UnappliedBytesMax, c.ForwardBytesMax}
}

// Lags says how far this node's own disk and state machine are behind.
type Lags struct {
	// UnflushedEntries is the number of entries that are in the log, but not yet durable.
	UnflushedEntries uint64
	// DiskWaits is the time since the last flush while something is waiting for one, or 0 if
	// nothing is.
	DiskWaits time.Duration
	// UnappliedEntries is the number of entries that are committed, but not yet applied.
	UnappliedEntries uint64
	// ApplyWaits is a lower bound on how long entries have been waiting for the state machine, or 0
	// if none are.
	ApplyWaits time.Duration
}

// Counts has a node's counters.
type Counts struct {
	Elections uint64 // started by this node
	Frames    uint64 // batches proposed as leader
	Entries   uint64 // in those batches
	Reads     uint64 // confirmed read rounds; any number of reads share one
	ColdReads uint64 // batches read back from disk for peers
	Dropped   uint64 // packets dropped because ReceiveBytesMax was reached
	// Untrusted counts packets dropped because the sender's incarnation was not yet durable here,
	// or because another disk had used its ID before the membership recorded the right one. The
	// latter lasts until this node is opened again.
	Untrusted uint64
	// Malformed counts packets dropped because they are not for this node, can't be decoded, or say
	// something that the protocol rules out.
	Malformed uint64
	Disagreed uint64 // packets dropped because the sender has another vote mode
	// Agreed counts the records in the log with which this node's state machine agreed; see
	// [Config].Compare.
	Agreed uint64
}

// LoopCounts count the work of the node's loop. Calls of [Raft.Metrics] and [Watch] cause rounds
// too.
type LoopCounts struct {
	Rounds uint64 // passes of the loop, each of which processes everything that waits
	Wakes  uint64 // times that the loop had nothing to do and was woken
}

// PeerMetrics is a leader's view of one peer.
type PeerMetrics struct {
	Node      NodeID
	Voter     bool
	Match     Index // last entry known to be durable there
	Next      Index // next entry to send
	Streaming bool  // false while looking for the last common entry
	// CaughtUp means that everything was sent, no acknowledgement is overdue, a learner's backlog
	// is short, and ApplyBehind is false.
	CaughtUp      bool
	InflightBytes int // sent, not yet acknowledged
	WindowBytes   int // current limit for InflightBytes, which adapts to the peer
	// Lost means that the peer lost entries that it had acknowledged, and receives nothing from
	// this leader.
	Lost bool
	// Snapshot means that the peer needs purged entries, and is sent a snapshot.
	Snapshot bool
	// Outpaced means that the peer fell behind the log that was kept for it, and has not caught up
	// since; see [LogKeep].
	Outpaced bool
	// ApplyBehind means that committed entries wait for the peer's state machine for longer than an
	// election takes.
	ApplyBehind bool
	// Silent is the age of the newest message that the peer acknowledged, or else of the leader's
	// record of the peer.
	Silent time.Duration
	// Level is the last known protocol level of the peer, 0 for none.
	Level Level
}

func (r *Raft) refusals(member *replica.Refusals) Refusals {
	own, in := &r.live.Refused, r.live.Intake.Refused()
	return Refusals{
		NotLeader:   own.NotLeader.Load() + member.NotLeader,
		Leadership:  member.Leadership,
		IntakeFull:  in.Full,
		ForwardFull: member.ForwardFull,
		TooLarge:    own.TooLarge.Load() + in.TooLarge,
		Overload:    in.Overload + member.Overload,
		Abandoned:   in.Abandoned,
		CallsFull:   r.live.Calls.Refused(),
	}
}

// Metrics returns a copy of the node's state or, after the node has ended, of its last one.
func (r *Raft) Metrics() Metrics {
	now, _ := r.currentMetrics(context.Background())
	return now.Value
}

// collect returns the current metrics. It runs in the loop.
func (r *Raft) collect() Metrics {
	now := r.live.Measure()
	s, g := &now.Status, &now.Gauges
	m := Metrics{
		Office: Office{
			Role: s.Role, Term: s.Vote.Leader.Term, Vote: s.Vote, Leader: now.Leader, Voter: s.Voter,
			Blocked: s.Blocked, Transferee: s.Transferee, Switches: s.Switches,
			LeaderHeard: now.LeaderHeard, QuorumAge: now.QuorumAge, Established: s.Role == consensus.Leader && s.Established,
		},
		LogPointers: LogPointers{
			Purged: s.Purged, Snapshot: s.Snapshot, Applied: now.Applied, Commit: s.Commit,
			Flushed: s.Flushed, Last: s.LastLog,
		},
		Queues: Queues{
			IntakeBytes: now.IntakeBytes, ReceiveBytes: now.ReceiveBytes, UncommittedBytes: g.OpenBytes,
			UnflushedBytes: g.UnflushedBytes, UnappliedBytes: g.OpenBytes + now.QueuedBytes,
			ForwardedBytes: g.ForwardedBytes, TakenBytes: g.TakenBytes,
		},
		Counts: Counts{
			Elections: s.Elections, Frames: g.Frames, Entries: g.Entries, Reads: g.Reads, ColdReads: g.ColdReads,
			Dropped: now.Dropped, Untrusted: g.Untrusted, Malformed: g.Malformed, Disagreed: s.Disagreed,
			Agreed: g.Agreed,
		},
		Loop:       LoopCounts{Rounds: now.Rounds, Wakes: now.Wakes},
		Refused:    r.refusals(&g.Refusals),
		Bounds:     r.cfg.bounds(),
		Membership: now.Membership,
		Absent:     now.Absent,
		Diverged:   now.Diverged,
		Withheld:   now.Withheld,
		Snapshots:  snapshotMetrics(s, now.Snapshots),
	}
	line := r.live.Intake.Line()
	m.Admission = Admission{
		WindowBytes: g.WindowBytes, Overloaded: g.Overloaded,
		Waiting: line.Calls + g.ForwardsWaiting, OldestWait: line.Oldest,
		Delayed: line.Admitted, Delay: line.Waited, DeferredBytes: g.DeferredBytes,
	}
	m.Snapshots.KeepIsSet = !r.cfg.hidden.KeepsForMembers
	m.Levels = Levels{Node: now.Level, Cluster: now.ClusterLevel}
	m.RuleVersions = RuleVersions{
		Oldest: now.Versions.Oldest, Newest: now.Versions.Newest, Max: r.cfg.RuleVersionMax,
		Group: now.GroupVersion, Needed: now.NeededVersion,
	}
	m.Lags = Lags{
		UnflushedEntries: uint64(s.LastLog.Index - s.Flushed.Index),
		UnappliedEntries: uint64(s.Commit - min(m.Applied, s.Commit)),
		DiskWaits:        now.DiskWaits,
		ApplyWaits:       g.ApplyWaits,
	}
	for i := range now.Peers {
		m.Peers = append(m.Peers, peerMetrics(&now.Peers[i]))
	}
	if t, ok := r.live.Owner.Transport.(TransportCounter); ok {
		stats := t.Stats()
		m.Transport = &stats
	}
	if c, ok := r.live.Owner.Log.(LogCounter); ok {
		stats := c.Stats()
		m.WAL = &stats
	}
	return m
}

func peerMetrics(p *live.MeasuredPeer) PeerMetrics {
	applyBehind := p.Apply != consensus.ApplyCurrent
	return PeerMetrics{
		Node: p.Node, Voter: p.Voter, Match: p.Match, Next: p.Next,
		Streaming: p.Streaming, CaughtUp: p.CaughtUp && !applyBehind,
		InflightBytes: p.InflightBytes, WindowBytes: p.WindowBytes, Lost: p.Lost, Snapshot: p.Snapshot,
		Outpaced: p.Outpaced, ApplyBehind: applyBehind, Silent: p.SilentFor, Level: p.Level,
	}
}

// HostMetrics is a copy of a host's state, returned by [Host.Metrics]. Counts begin at [OpenHost].
type HostMetrics struct {
	// Open is the number of open groups. Led is how many of them this host leads. Leaderless is how
	// many know no leader although they have this host as a member.
	Open, Led, Leaderless int
	// Strays counts packets dropped because their group is not open here.
	Strays uint64
	// Total is the work for all groups, including those that are closed by now.
	Total GroupWork
	// WaitingBytes is the sum over the open groups.
	WaitingBytes int
	// Shared shows how much of each limit in Bounds the groups use together, rounded to 64 KiB per
	// group. A group may use at most as much as remains free, so one busy group fills half of a
	// limit, two fill two thirds, and n fill n/(n+1). Then their callers wait or get a [BusyError],
	// while the other groups still have room.
	Shared SharedQueues
	// Bounds are the limits of Shared, from the host's [Config].
	Bounds Bounds
	// Groups describes the open groups, in ascending order. [HostMetrics.Busiest] finds those that
	// cause the load.
	Groups []GroupMetrics
	// Events counts the events of all groups by kind; see [Host.Events].
	Events map[EventKind]uint64
	// Transport has the transport's counters; nil if it is not a [TransportCounter].
	Transport *netio.Stats
	// WAL has the log's counters; nil if it is not a [LogCounter].
	WAL *wal.Stats
}

// SharedQueues has the number of bytes in the queues of all groups of a host. [Queues] describes
// each.
type SharedQueues struct{ IntakeBytes, ReceiveBytes, UnappliedBytes, ForwardedBytes, TakenBytes int }

// GroupMetrics describes an open group on a [Host]. [Raft.Metrics] says more about one group.
type GroupMetrics struct {
	Group  GroupID
	Leader NodeID // 0 when unknown
	GroupWork
	// WaitingBytes is the size of the proposals that wait here to be appended or committed, and of
	// the committed entries that wait for the state machine.
	WaitingBytes int
	// AdmissionWait is [Admission].OldestWait.
	AdmissionWait time.Duration
	// CommitWait is how long this host, as the group's leader, has had uncommitted entries without
	// committing any. It is 0 if the host doesn't lead the group.
	CommitWait time.Duration
}

// GroupWork counts what a host has done for a group, as its leader or as another member.
type GroupWork struct {
	// Entries counts the entries written to the log.
	Entries uint64
	// Bytes is the size of those entries in the log.
	Bytes uint64
	// Rounds counts the passes of the group's loop: for writes, confirmed reads, heartbeats and
	// calls such as [Raft.Metrics].
	Rounds uint64
	// ApplyTime is the time spent in the state machine's Apply.
	ApplyTime time.Duration
	// Shed counts the proposals that were not admitted: [Refusals].Overload, Abandoned and
	// CallsFull.
	Shed uint64
}

// The cost of work, for comparing groups: a round and an entry take about this much processor time,
// and a disk writes about 1 GB/s.
const (
	roundCost = 6 * time.Microsecond
	entryCost = time.Microsecond
	byteCost  = time.Nanosecond
)

// Cost estimates the CPU, disk and state machine time that the work took, so that groups with many
// small writes, with large ones, with reads, and with a slow state machine can be compared.
func (w GroupWork) Cost() time.Duration {
	return time.Duration(w.Rounds)*roundCost + time.Duration(w.Entries)*entryCost +
		time.Duration(w.Bytes)*byteCost + w.ApplyTime
}

// since returns the work done after an earlier copy. The group may have been closed and opened
// again in between, and counts from 0 then.
func (w GroupWork) since(v GroupWork) GroupWork {
	reopened := w.Rounds < v.Rounds || w.Entries < v.Entries || w.Bytes < v.Bytes ||
		w.ApplyTime < v.ApplyTime || w.Shed < v.Shed
	if reopened {
		return w
	}
	return GroupWork{
		Entries:   w.Entries - v.Entries,
		Bytes:     w.Bytes - v.Bytes,
		Rounds:    w.Rounds - v.Rounds,
		ApplyTime: w.ApplyTime - v.ApplyTime,
		Shed:      w.Shed - v.Shed,
	}
}

// Busiest returns up to n groups that have caused the most work since an earlier copy of the
// metrics, the busiest first. Their GroupWork has only the work since then. With a zero HostMetrics
// it is all work since each group was opened.
//
//	before := host.Metrics()
//	time.Sleep(10 * time.Second)
//	now := host.Metrics()
//	busiest := now.Busiest(5, before)
func (m HostMetrics) Busiest(n int, since HostMetrics) []GroupMetrics {
	groups := slices.Clone(m.Groups)
	// Both lists are sorted by group, so one pass finds the earlier counts of each group.
	before := since.Groups
	for i := range groups {
		g := &groups[i]
		for len(before) > 0 && before[0].Group < g.Group {
			before = before[1:]
		}
		if len(before) > 0 && before[0].Group == g.Group {
			g.GroupWork = g.since(before[0].GroupWork)
		}
	}
	slices.SortStableFunc(groups, func(a, b GroupMetrics) int { return cmp.Compare(b.Cost(), a.Cost()) })
	return groups[:min(max(n, 0), len(groups))]
}

// Metrics returns a copy of the host's state. It wakes no group, and takes less than a millisecond
// for a thousand groups.
func (h *Host) Metrics() HostMetrics {
	all := h.live.Overview()
	groups, total := all.Open, all.Past
	m := HostMetrics{Open: len(groups), Bounds: h.settings.bounds()}
	m.Strays = h.live.Network.Strays()
	m.Events = h.live.Events.Counted()
	s := &m.Shared
	s.IntakeBytes, s.ReceiveBytes, s.UnappliedBytes, s.ForwardedBytes, s.TakenBytes = h.live.Limits.Held()
	m.Groups = make([]GroupMetrics, len(groups))
	for i, srv := range groups {
		now, work := srv.Status(), srv.Work()
		leader := now.Leader.ID
		g := GroupMetrics{
			Group: srv.Group, Leader: leader, GroupWork: GroupWork(work),
			WaitingBytes: srv.Intake.Bytes() + srv.Parts.Unapplied.Held(), AdmissionWait: srv.Intake.Line().Oldest,
			CommitWait: srv.Hosted.CommitWait(),
		}
		m.Groups[i] = g
		total = total.Add(work)
		m.WaitingBytes += g.WaitingBytes
		switch {
		case leader == h.cfg.NodeID:
			m.Led++
		case leader == 0 && now.Has(h.cfg.NodeID):
			m.Leaderless++
		}
	}
	m.Total = GroupWork(total)
	if t, ok := h.live.Transport.(TransportCounter); ok {
		stats := t.Stats()
		m.Transport = &stats
	}
	if c, ok := h.live.Log.(LogCounter); ok {
		stats := c.Stats()
		m.WAL = &stats
	}
	return m
}

// EventTotal summarizes the events of one kind.
type EventTotal struct {
	// Count is the number of events since the node or host was opened.
	Count uint64
	// Latest is the time of the latest event by this machine's clock, or zero if there was none.
	// For [EventRejoined] it is the time of the last repair, even if that was before a restart.
	Latest time.Time
}

// EventTotals returns a summary for every kind of event. It includes events during [Open], which no
// subscription sees. It never waits, and also works after the node has ended.
func (r *Raft) EventTotals() map[EventKind]EventTotal {
	return eventTotals(&r.live.Events, r.live.Owner.Storage.LastRepair())
}

// EventTotals is [Raft.EventTotals] for all groups of the host together.
func (h *Host) EventTotals() map[EventKind]EventTotal {
	return eventTotals(&h.live.Events, h.live.Storage.LastRepair())
}

func eventTotals(h *live.Events, lastRepair time.Time) map[EventKind]EventTotal {
	totals := make(map[EventKind]EventTotal, contract.EventKindEnd)
	for kind, count := range h.Counted() {
		total := EventTotal{Count: count}
		switch {
		case kind == EventRejoined:
			total.Latest = lastRepair
		case count > 0:
			total.Latest = h.Latest(kind)
		}
		totals[kind] = total
	}
	return totals
}

// FreeSpace is the number of bytes that can still be written to the volumes of the log and of the
// snapshots, which may be the same volume. A value is -1 if it is unknown, as for data in memory.
type FreeSpace struct{ LogBytes, SnapshotBytes int64 }

// FreeSpace asks the operating system for the free space of the node's volumes. It runs on the
// caller's goroutine: a disk that hangs can block the caller, but not the node. It also works after
// the node has ended.
func (r *Raft) FreeSpace() FreeSpace { return freeSpace(r.live.Owner.Storage) }

// FreeSpace is [Raft.FreeSpace] for a host.
func (h *Host) FreeSpace() FreeSpace { return freeSpace(h.live.Storage) }

func freeSpace(files *storage.Storage) FreeSpace {
	bytesAt := func(p space.Place) int64 {
		if free, known := p.FreeBytes(); known {
			return free
		}
		return -1
	}
	log, snapshots := files.Places()
	return FreeSpace{LogBytes: bytesAt(log), SnapshotBytes: bytesAt(snapshots)}
}

// View gives the callback of [Raft.Inspect] access to the node at one moment. It must not be used
// after the function has returned.
type View struct {
	r      *Raft
	paused *consensus.Core
}

// Inspect runs fn between two steps of the consensus core, and returns when fn has returned. The
// whole node waits meanwhile, so fn must be short, must not block, and must not call the node. It
// runs on the caller's goroutine, and may panic or call a test's FailNow. Errors, after which fn
// doesn't run: the context's error; one that wraps [ErrStopped].
func (r *Raft) Inspect(ctx context.Context, fn func(*View)) error {
	return r.live.Pause(ctx, func(core *consensus.Core) {
		v := &View{r, core}
		defer func() { *v = View{} }()
		fn(v)
	})
}

func (v *View) node() *Raft {
	if v.r == nil {
		panic("BUG: a View was used after its function had returned")
	}
	return v.r
}

func (v *View) core() *consensus.Core {
	v.node()
	return v.paused
}

// Metrics returns the node's metrics.
func (v *View) Metrics() Metrics { return v.node().collect() }

// Status returns the status of the consensus core.
func (v *View) Status() consensus.Status { return v.core().Status() }

// Holds reports whether the log has exactly this entry, durably or not.
func (v *View) Holds(id LogID) bool { return v.core().Holds(id) }

// LogIDAt returns the log ID at an index, false if the log has no such entry.
func (v *View) LogIDAt(index Index) (LogID, bool) { return v.core().LogIDAt(index) }

// FrameAt describes the batch with the entry at an index, false if the log has no such entry.
func (v *View) FrameAt(index Index) (codec.FrameMeta, bool) {
	return v.core().FrameAt(index)
}
