package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/internal/calls"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// GroupStatus describes a group on a [Host].
type GroupStatus struct {
	Group   GroupID
	Open    bool // [Host.Open] has returned its member, which has not ended
	Removed bool // by [Host.Remove]
}

// Groups returns the groups that are open or have data in the log, in ascending order. With a
// custom log, it may return only the open ones.
func (h *Host) Groups() (all []GroupStatus) {
	open := map[GroupID]bool{}
	for _, srv := range h.live.Open() {
		open[srv.Group] = true
		all = append(all, GroupStatus{Group: srv.Group, Open: true})
	}
	logged, _ := host.Groups(h.live.Log)
	for _, id := range logged {
		if !open[id] {
			_, removed := host.Has(h.live.Log, id)
			all = append(all, GroupStatus{Group: id, Removed: removed})
		}
	}
	slices.SortFunc(all, func(a, b GroupStatus) int { return cmp.Compare(a.Group, b.Group) })
	return all
}

// IsRemoved is like [GroupStatus].Removed, but also holds while a removed group is open again,
// until a leader has sent it a membership.
func (h *Host) IsRemoved(group GroupID) bool {
	// The log can't tell for an open member, which may have stored a vote.
	if r, open := h.Group(group); open {
		return r.live.WasRemoved && r.live.Status().Membership == nil
	}
	return h.live.Removed(group)
}

// Group returns this host's member of a group, which [Host.Open] has returned, and whether the
// group is open.
func (h *Host) Group(group GroupID) (member *Raft, open bool) {
	if srv := h.live.Member(group); srv != nil {
		return raftOf(srv), true
	}
	return nil, false
}

// Remove closes this host's member of a group, and deletes its log and snapshots. First remove the
// host from the group's membership with [Raft.ChangeMembership] on the leader: a member that
// forgets its entries could cost the group its quorum. If the state machine keeps its own state on
// disk, delete that afterwards.
//
// Remove first asks the leader whether this host is still a member, and the other hosts if there is
// none, for as long as ctx allows. If they have also left the group, this takes about five times
// [Config].ElectionTimeoutMax. The group need not be open: its member may have stopped itself.
//
// The group may return: open it with [Host.Open] and an empty state machine, and add the host as a
// new member with ChangeMembership. With [Config].Join, opening it asks for that, so leave a group
// closed that is to stay away; see [Host.IsRemoved]. [Raft.Initialize] returns [ErrInitialized],
// even if no other host has the group any more: a new group needs a new ID.
//
// Errors: an [ArgumentError] if the host has no such group, or the newest membership still has this
// host and other nodes; the context's error, if the context ended before that was known; the error
// from [Raft.Close]; an I/O error. After an error the member may be closed, also if the host was
// added again during the call. [Host.Group] tells, and the group can be opened again. If
// [Host.Groups] says that it is removed, only snapshots are left. The host goes on trying to delete
// them, also after a restart; [Host.FinishRemoval] tells whether they are gone.
func (h *Host) Remove(ctx context.Context, group GroupID) error {
	const abandon = false
	return h.remove(ctx, group, abandon)
}

// Abandon closes this host's member of a group and deletes its data, as [Host.Remove] does, even if
// the host is still a member. The host remembers the group's ID, and never helps to form it again.
//
// Each deleted group and each replaced node leaves a few small records for good, in memory and in
// the log: the group's ID, last vote and log end, and the node's ID and incarnation. They keep an
// old disk from undoing the change. Each open group also keeps an entry for each replaced node. A
// closed group's state machine is freed once the program drops it and the group's [Raft].
//
// To delete a group, call [Raft.Dissolve] on its leader, and then Abandon on each host, beginning
// with that one; see "Deleting a group" in docs/groups.md. A host that was down meanwhile and opens
// the group, while the others don't, reports [EventRemoved] after about five times
// [Config].ElectionTimeoutMax. If a host opens a group that it has abandoned, the member stays
// empty and waits for a leader.
//
// If a group has permanently lost its quorum, while other groups on the same hosts keep running,
// first recover its state into a new group:
//
//  1. Call [Raft.ExportStale] on a remaining host. That leaves out entries that the host does not
//     know to be committed. To keep them, stop the host, copy its directory, call [RecoverHost]
//     with the copy, this group and the name of a temporary cluster, and export from there.
//  2. Open a group with a new ID on all hosts, and call [Raft.Initialize].
//  3. Call [Raft.Restore] on its leader, with [OpenExport].
//  4. Abandon the old group on each host that still has it.
//
// It returns the same errors as Remove, except those about the membership.
func (h *Host) Abandon(group GroupID) error {
	const abandon = true
	return h.remove(context.Background(), group, abandon)
}

// Dissolve is the first step in deleting a group: the leader removes all other members. Once
// [Host.Abandon] has deleted the group here too, no host can lead it again, not even one that was
// down meanwhile and still has its data. Until then, this node serves the group alone.
//
// It is safe to repeat, and returns the errors of [Raft.ChangeMembership].
func (r *Raft) Dissolve(ctx context.Context) error {
	_, err := r.ChangeMembership(ctx, func(e *edit) error {
		m, self := &e.membership, r.cfg.NodeID
		if !m.IsVoter(self) {
			return fmt.Errorf("dissolve the group on node %d, which is leaving it: %w", self, ErrNotMember)
		}
		// Other quorum systems can't be kept with one voter.
		majority := QuorumSystem{Kind: codec.QuorumMajority}
		if err := errors.Join(ReplaceVoters(self)(e), SetQuorum(majority)(e)); err != nil {
			return err
		}
		m.Nodes = slices.DeleteFunc(m.Nodes, func(n Node) bool { return n.ID != self })
		return nil
	})
	return err
}

func (h *Host) remove(ctx context.Context, group GroupID, abandon bool) error {
	r, _ := h.Group(group)
	logged, removed := host.Has(h.live.Log, group)
	hasData := logged && !removed
	if r == nil && !hasData {
		return fault.Argument("Host.Remove", fmt.Sprintf("group %d, which this host does not have", group),
			"one of Host.Groups that is not removed")
	}
	if ctx.Err() != nil {
		return pipeline.EndedWaiting(ctx, "a group to be removed")
	}
	if r != nil {
		if err := r.endFor(ctx, abandon); err != nil {
			return err
		}
	}
	if err := h.live.Reserve(group); err != nil {
		return err
	}
	defer h.live.Release(group, nil)
	if r == nil && !abandon {
		if err := h.awaitClosedLeft(ctx, group); err != nil {
			return err
		}
	}
	return h.live.Delete(group)
}

// FinishRemoval deletes any snapshots that [Host.Remove] or [Host.Abandon] had to leave, and
// returns nil if none is left. The host also tries that by itself.
//
// Errors: an [ArgumentError] unless [Host.Groups] says that the group is removed; one that wraps
// [ErrStopped]; an I/O error.
func (h *Host) FinishRemoval(group GroupID) error {
	// The group must not return meanwhile, or it could lose its new snapshots.
	if err := h.live.Reserve(group); err != nil {
		return err
	}
	defer h.live.Release(group, nil)
	if _, removed := host.Has(h.live.Log, group); !removed {
		return fault.Argument("Host.FinishRemoval", fmt.Sprintf("group %d", group), "one of Host.Groups that is removed")
	}
	return h.live.Storage.Removed(group)
}

// endFor closes a member that is about to be removed or abandoned.
func (r *Raft) endFor(ctx context.Context, abandon bool) error {
	if abandon {
		return r.Close()
	}
	if err := r.awaitLeft(ctx); err != nil {
		return err
	}
	if err := r.Close(); err != nil {
		return err
	}
	// The host may have been added to the group again before the member closed.
	return r.checkLeft()
}

// awaitClosedLeft does what [Raft.awaitLeft] does for a group that is not open. For that it opens
// the member without its state machine, which may be what stopped it.
func (h *Host) awaitClosedLeft(ctx context.Context, group GroupID) error {
	r, err := h.openIdle(group, h.cfg.Witness)
	if other, ok := errors.AsType[*WitnessError](err); ok {
		// A group can have its own Witness setting, which the caller doesn't pass here.
		r, err = h.openIdle(group, other.Member)
	}
	if err != nil {
		return fmt.Errorf("open group %d to remove it: %w", group, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Goroutine: ends the wait when the host closes; returns at once.
	stop := context.AfterFunc(h.live.Running, func() { cancel(h.live.StoppedErr()) })
	defer stop()
	waitErr := r.awaitLeft(ctx)
	closeErr := r.Close()
	return cmp.Or(waitErr, closeErr)
}

// awaitLeft returns nil once it is known that this host has left the group. If it has not, a leader
// says so by answering it.
func (r *Raft) awaitLeft(ctx context.Context) error {
	if r.checkLeft() == nil {
		return nil
	}
	index, waitErr := r.ReadIndex(calls.Exempt(ctx))
	if waitErr == nil {
		known := func(m Metrics) bool { return m.Commit >= index || r.checkLeft() == nil }
		_, waitErr = r.Wait(ctx, When("the newest membership", known))
	}
	// A failed wait doesn't matter if the host has left: a removed member's read fails too.
	err := r.checkLeft()
	if err != nil && waitErr != nil {
		err = fmt.Errorf("remove group %d: %w", r.live.Group, waitErr)
	}
	return err
}

// openIdle opens a member that applies nothing and does not lead.
func (h *Host) openIdle(group GroupID, witness bool) (*Raft, error) {
	cfg := h.cfg
	cfg.Witness = witness

	// The member must not lead, join the group again, or take part in comparisons.
	cfg.NoLeaderRestore = true
	cfg.Switches.NoElections = true
	cfg.Join = nil
	cfg.JoinExpect = 0
	cfg.JoinAsLearner = false
	cfg.Compare = CompareOff

	// The program has not opened this member, so its logger, observers and timing callbacks are
	// left out. Its events still reach the host's streams.
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Observers = nil
	cfg.Stages = nil
	cfg.StageInterval = 0
	cfg.SyncTime = nil
	cfg.ApplyTime = nil

	var sm StateMachine
	if !witness {
		sm = idleState{}
	}
	return h.start(group, cfg, sm, nil)
}

// idleState stands for the state machine of a member that applies nothing. It is never called.
type idleState struct{}

var errIdle = errors.New("this member is open only to be removed")

func (idleState) Apply([]Entry, []Result) error     { return errIdle }
func (idleState) Snapshot() (SnapshotSource, error) { return nil, errIdle }
func (idleState) Restore(io.Reader) error           { return errIdle }

// checkLeft returns an error if this host may still be a member of the group. Once it has left,
// no committed entry depends on its copy.
func (r *Raft) checkLeft() error {
	now := r.live.Status()
	member := now.Has(r.cfg.NodeID)
	removed := now.Removed
	switch {
	case now.Membership == nil:
		return nil
	case !member && now.Committed:
		// An uncommitted membership is not enough, since a new leader could overwrite it.
		return nil
	case member && len(now.Membership.Nodes) == 1:
		// The only member can't leave, and no other node depends on its entries.
		return nil
	case removed != nil && (removed.LogID.IsZero() || removed.LogID.Index >= now.MemberAt.Index):
		// The removal is no older than the membership here, or has no entry because the other
		// members have left too.
		return nil
	}
	return fault.Argument("Host.Remove", fmt.Sprintf("group %d, of which this host is a member", r.live.Group),
		"one whose membership no longer has it")
}

// SpreadLeaders transfers leaderships away from this host, until it leads at most one group more
// than any other voter, counting the groups that are open here. It returns the number of transfers.
// A leadership goes only to a voter that could take over at once, and whose priority in the group
// is not lower than this host's. Call it on each host after a restart. Failed transfers are
// skipped, and the error describes the last one.
func (h *Host) SpreadLeaders(ctx context.Context) (moved int, err error) {
	return h.live.SpreadLeaders(ctx)
}
