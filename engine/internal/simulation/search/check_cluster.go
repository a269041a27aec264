package search

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
)

// logsID is the number of a list of logs.
type logsID uint32

// ghost is what the checks remember of a run. No node can see it.
type ghost struct {
	// won has a bit for each leader ID that has won an election; see [leaderBit].
	won uint64
	// committed has the entries that leaders have committed. abandoned has the earlier values that
	// it has lost outside the promise.
	committed logID
	abandoned logsID
	promise
	// readNeeds has the commit index at the start of each node's read, 0 if it has no open one.
	readNeeds [nodesMax]uint8
	// written counts the clients' writes.
	written uint8
}

// leaderBit returns 0 from term 16 on, which only a healing that fails can reach.
func leaderBit(l codec.LeaderID) uint64 { return 1 << (uint64(l.Term)*nodesMax + uint64(l.Node) - 1) }

func (r *run) checkFact(i int, f *fact) {
	switch f.kind {
	case factWon:
		r.checkElection(f.id.Leader, f.log)
	case factLeads:
		r.checkCompleteness(f.id.Leader, f.log)
	case factCommitted:
		r.checkCommit(i, r.logs.upTo(f.log, f.id.Index), r.logs.membership(f.log).membership)
	case factRead:
		needed := min(codec.Index(r.readNeeds[i]), r.promisedUpTo())
		if f.id.Index < needed {
			r.violate("node %d confirms a read at index %d, but %d was committed before it began", idOf(i), f.id.Index, needed)
		}
		if own := r.node(i); r.logs.isImport(own.log) && f.id.Index <= own.commit {
			r.violate("node %d answers a read at index %d from its import", idOf(i), f.id.Index)
		}
		r.readNeeds[i] = 0
	default:
		r.notePromise(i, f)
	}
}

// everHad returns the nodes whose disk satisfies a condition, or did before it was restored.
func (r *run) everHad(so func(*disk) bool) quorums.Set {
	return func(id codec.NodeID) bool {
		i := positionOf(id)
		return so(r.diskOf(i)) || slices.ContainsFunc(r.diskLists.items[r.replaced[i]], func(d diskID) bool {
			return so(&r.disks.values[d])
		})
	}
}

// checkElection checks election safety. log is that of the winner.
func (r *run) checkElection(leader codec.LeaderID, log logID) {
	mode := r.cluster.mode()
	voted := r.everHad(func(d *disk) bool { return d.vote.Covers(codec.Vote{Leader: leader}, mode) })
	if !quorums.Elects(r.logs.membership(log).membership, voted) {
		r.violate("%v is elected without the durable votes of an election quorum", leader)
	}
	rivals := leaderBit(leader)
	for i := 0; mode == codec.OneLeaderPerTerm && i < r.size(); i++ {
		rivals |= leaderBit(codec.LeaderID{Term: leader.Term, Node: idOf(i)})
	}
	repeats := r.won&leaderBit(leader) != 0 && !r.mayRepeat(leader.Node)
	if repeats || (r.won&rivals != 0 && r.excusedFrom == 0) {
		r.violate("%v is elected, but that leadership or term was won before", leader)
	}
	r.won |= leaderBit(leader)
}

// checkCompleteness checks that a new leader has the entries that earlier ones have committed.
func (r *run) checkCompleteness(leader codec.LeaderID, log logID) {
	// The votes for a candidate may arrive after its successor has committed further entries.
	if leader.Compare(r.logs.last(r.committed).Leader) < 0 {
		return
	}
	if promised := r.logs.upTo(r.committed, r.promisedUpTo()); !r.logs.extends(log, promised) {
		r.violate("%v leads without the committed entry %v", leader, r.logs.items[promised][r.logs.shared(log, promised)].id)
	}
}

// checkCommit checks the entries that leader i has committed under a membership, and records them.
func (r *run) checkCommit(i int, entries logID, m *codec.Membership) {
	last := r.logs.last(entries)
	shared := r.logs.shared(entries, r.committed)
	contradicts := shared < min(last.Index, r.logs.length(r.committed))
	if contradicts && shared < r.promisedUpTo() {
		r.violate("node %d commits %v in place of the committed entry %v",
			idOf(i), r.logs.items[entries][shared].id, r.logs.items[r.committed][shared].id)
	}
	// Outside the promise, a second leader may have replaced the entries since they were
	// acknowledged.
	if r.excusedFrom == 0 && !quorums.Writes(m, r.everHad(func(d *disk) bool { return r.logs.extends(d.log, entries) })) {
		r.violate("node %d commits %v, which is not on the disks of a write quorum", idOf(i), last)
	}
	if r.wasCommitted(entries) {
		return
	}
	if contradicts {
		r.abandoned = r.logLists.with(r.abandoned, r.committed)
	}
	r.committed = entries
	r.excuseIfOnNoDisk()
}

// wasCommitted reports whether some leader has committed these entries.
func (r *run) wasCommitted(entries logID) bool {
	begins := func(history logID) bool { return r.logs.extends(history, entries) }
	return begins(r.committed) || slices.ContainsFunc(r.logLists.items[r.abandoned], begins)
}

// checkLog checks a node whose log or commit index has changed.
func (r *run) checkLog(i int, before *nodeState) {
	now := r.node(i)
	if applied := r.logs.upTo(now.log, now.commit); !r.wasCommitted(applied) && !r.logs.isImport(applied) {
		r.violate("node %d takes %v for committed, but no leader has committed that entry", idOf(i), r.logs.last(applied))
	}
	if now.log == before.log {
		return
	}
	had := r.logs.last(before.log)
	if had.Leader == now.vote.Leader && !r.logs.extends(now.log, before.log) && !r.mayRepeat(had.Leader.Node) {
		r.violate("node %d removes the entry %v of the leader that it follows", idOf(i), had)
	}
	for j := range r.size() {
		if id := r.logs.reusedID(now.log, r.node(j).log); !id.IsZero() && !r.mayRepeat(id.Leader.Node) {
			r.violate("nodes %d and %d have different logs up to the same log ID %v", idOf(i), idOf(j), id)
		}
	}
}
