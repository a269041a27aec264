package simulation

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
)

// A cluster that does not recover after the faults have ended is a fault of the engine, unless the
// manual names its situation as a limit. If the manual has a remedy, the simulator applies it and
// expects a recovery. Otherwise it abandons the run.

// Limit is a reason to abandon a run.
type Limit uint8

const (
	// LimitNone means that the run was not abandoned.
	LimitNone Limit = iota
	// LimitImports is that nodes with different imports need each other (docs/operations.md, "New
	// clusters").
	LimitImports
	// LimitWitness is that a restored disk had the only copy of a witness's last entry
	// (docs/operations.md, "Older copies").
	LimitWitness
	// LimitState is that restored disks had the only sound copies of a damaged snapshot
	// (docs/operations.md, "Older copies").
	LimitState
	// LimitSplit is that restored disks have split the nodes, and no part has a quorum
	// (docs/operations.md, "Older copies").
	LimitSplit
	// LimitStrayLeader is a limit of the simulator, which can't check a leader that began with
	// files of an earlier cluster.
	LimitStrayLeader
	// LimitRepetition is a limit of the simulator: the repeated run of a [Tested] state machine
	// went another way.
	LimitRepetition

	// LimitEnd is the number of values.
	LimitEnd
)

// String describes the limit in a few words, without a comma.
func (l Limit) String() string {
	return [LimitEnd]string{
		LimitNone:        "none",
		LimitImports:     "different imports",
		LimitWitness:     "only a witness has an entry",
		LimitState:       "no sound snapshot is left",
		LimitSplit:       "no quorum of equal logs",
		LimitStrayLeader: "a node of an earlier cluster leads",
		LimitRepetition:  "a repeated run differs",
	}[l]
}

// limitReached returns the limit that keeps the group from recovering, if there is one.
func (s *run) limitReached() Limit {
	switch {
	case s.check.cannotBegin(), s.check.needsKeptImport(), s.needsRefusedNode():
		return LimitImports
	case s.onlyWitnessHasEntry():
		return LimitWitness
	case s.lostLastState():
		return LimitState
	case s.isSplit():
		return LimitSplit
	case s.needsTakenNode():
		return LimitStrayLeader
	}
	return LimitNone
}

// needsTakenNode reports whether a quorum is lost only because a leader of an earlier cluster has
// taken a blank member, after other faults had used up what the cluster can bear.
func (s *run) needsTakenNode() bool {
	ifNotTaken := func(id codec.NodeID) bool { return !s.node(id).lost() || s.node(id).taken }
	return s.lacksQuorum() && hasQuorums(s.check.newest(), ifNotTaken)
}

// hasQuorums reports whether some nodes can elect a leader and commit. A node without a membership
// needs none.
func hasQuorums(m *codec.Membership, there nodeSet) bool {
	return m == nil || (elects(m, there) && writes(m, there))
}

// needsRefusedNode reports whether a membership in use, committed or not, needs a node that is
// refused because it built on another beginning.
func (s *run) needsRefusedNode() bool {
	admitted := func(id codec.NodeID) bool { return !s.check.onOtherBeginning(s.node(id)) }
	return slices.ContainsFunc(s.inForce(), func(m *codec.Membership) bool { return !hasQuorums(m, admitted) })
}

// onlyWitnessHasEntry reports whether a restored node has forgotten an entry of which only a
// witness still knows. The witness then votes for nobody.
func (s *run) onlyWitnessHasEntry() bool {
	return s.newestLeader() == nil && slices.ContainsFunc(s.nodes, func(w *node) bool {
		entries := w.ghost.mem.entries
		if !w.up || !w.witness || len(entries) == 0 || s.canSupply(w.status.LastLog) {
			return false
		}
		return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.forgotEntry(entries[len(entries)-1]) })
	})
}

// lostLastState reports whether the leader has lost its snapshot, and a restore has taken the log
// of every other node back to before it.
func (s *run) lostLastState() bool {
	l := s.newestLeader()
	if l == nil || !l.status.WantsSnapshot {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == l || n.lost() || n.witness || n.fromEarlierCluster })
	reaches := func(n *node) bool { return n.ghost.mem.last().Index >= l.status.Purged.Index }
	return !slices.ContainsFunc(others, reaches) && slices.ContainsFunc(others, func(n *node) bool { return n.rolledBack })
}

// canSupply reports whether a running node that can lead has a log that reaches an entry.
func (s *run) canSupply(entry codec.LogID) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.canSupply(entry) })
}

func (n *node) canSupply(entry codec.LogID) bool {
	if !n.up || n.lost() || n.witness || n.ghost.mem.last().Compare(entry) < 0 {
		return false
	}
	return slices.ContainsFunc(n.core.MembershipsInForce(), func(m *codec.Membership) bool { return m.IsVoter(n.id) })
}

// onlyRejectedSupply reports whether all logs that reach a node's floor have diverged from its own,
// and can't be elected. If they have purged the place, the node can't find that out (rule 8 of
// package peers).
func (s *run) onlyRejectedSupply(n *node, floor codec.LogID) bool {
	return !slices.ContainsFunc(s.nodes, func(o *node) bool {
		return o.canSupply(floor) && (!s.check.contradicts(n, o) || s.hasAgreeingQuorums(o))
	})
}

// hasAgreeingQuorums reports whether a node has its quorums among those whose logs agree with its
// own. It must have a membership.
func (s *run) hasAgreeingQuorums(l *node) bool {
	return hasQuorums(l.core.Membership(), func(id codec.NodeID) bool {
		return !s.node(id).lost() && !s.check.contradicts(l, s.node(id))
	})
}

// isSplit reports whether logs have diverged, and no node has its quorums among those that agree
// with it.
func (s *run) isSplit() bool {
	if len(s.check.histories) == 1 && len(s.check.reused) == 0 {
		return false
	}
	return !slices.ContainsFunc(s.nodes, func(l *node) bool {
		return l.up && !l.lost() && !l.witness && l.core.Membership() != nil && s.hasAgreeingQuorums(l)
	})
}

// liftFloors does what the manual tells an operator whose restored nodes wait for a lost voter, or
// for an entry that no node has any more. It reports whether there was such a node.
func (s *run) liftFloors() (lifted bool) {
	// A sound node may have been told of a committed entry that only a restored one had.
	anyLoss := slices.ContainsFunc(s.nodes, func(n *node) bool { return len(n.lapses) > 0 })
	for _, n := range s.nodes {
		if !n.up || !(n.restored || anyLoss || s.hasFloorOfStray(n)) || !s.waitsInVain(n) {
			continue
		}
		s.tracef("an operator lifts the floor of node %d", n.id)
		lift := replica.LiftFloor{Caller: n.ask(func(contract.Result, error) {})}
		n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, lift) })
		s.counts[CountLifts]++
		for i, l := range n.lapses {
			n.lapses[i].givenUp = codec.MaxLogID(l.givenUp, n.member.PublishedStatus().Floor.Entry)
		}
		lifted = true
	}
	return lifted
}

// stopRemovedNodes does what the manual tells an operator whose restored only voter takes a removed
// node for a later member. It reports whether such a node was running.
func (s *run) stopRemovedNodes() (stopped bool) {
	for _, n := range s.nodes {
		if n.up && !n.lost() && !s.member(n) && len(n.ghost.mem.entries) > 0 {
			s.tracef("an operator stops node %d, which was removed", n.id)
			n.leave()
			stopped = true
		}
	}
	return stopped
}

// hasFloorOfStray reports whether a node's floor is an entry of a node with files of an earlier
// cluster.
func (s *run) hasFloorOfStray(n *node) bool {
	floor := n.member.PublishedStatus().Floor.Entry
	return slices.ContainsFunc(s.nodes, func(o *node) bool {
		return o.fromEarlierCluster && !floor.IsZero() && o.status.LastLog.Compare(floor) >= 0
	})
}

// strayIsAheadOfLeader reports whether a node with files of an earlier cluster has an entry of a later
// leader than the current one.
func (s *run) strayIsAheadOfLeader() bool {
	l := s.newestLeader()
	return l != nil && slices.ContainsFunc(s.nodes, func(o *node) bool {
		return o.fromEarlierCluster && o.status.LastLog.Leader.Compare(l.status.Vote.Leader) > 0
	})
}

// noLeaderWithoutEmptyCopies reports whether each candidate needs the vote of a node that was
// restored to an empty log. Such a node learns from a leader which voters to ask for their reports.
func (s *run) noLeaderWithoutEmptyCopies() bool {
	votes := func(id codec.NodeID) bool {
		n := s.node(id)
		return !n.lost() && (!n.restored || len(n.ghost.mem.entries) > 0)
	}
	return !slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.up && !n.lost() && n.core.Membership() != nil && elects(n.core.Membership(), votes)
	})
}

// waitsInVain reports whether a node has a floor that it can never reach.
func (s *run) waitsInVain(n *node) bool {
	publishedStatus := n.member.PublishedStatus()
	switch {
	case !publishedStatus.BelowFloor:
		return false
	case !publishedStatus.Floor.Entry.IsZero():
		return !s.canSupply(publishedStatus.Floor.Entry) || s.onlyRejectedSupply(n, publishedStatus.Floor.Entry)
	case len(n.core.MembershipsInForce()) == 0:
		return s.noLeaderWithoutEmptyCopies()
	case !slices.ContainsFunc(append(s.inForceOrFirst(), n.core.MembershipsInForce()...), func(m *codec.Membership) bool { return m.IsVoter(n.id) }):
		// A learner needs only a quorum, but follows no leader from before an entry that it was told of.
		return s.strayIsAheadOfLeader()
	}
	return slices.ContainsFunc(n.member.Unreported(), func(id codec.NodeID) bool { return s.node(id).lost() })
}
