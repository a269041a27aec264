package replica

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/internal/brief"
)

// PublishedStatus is what a member knows about its leader, its membership and its removal, and so
// why it can't serve. It never changes: when the member learns more, it publishes another one.
type PublishedStatus struct {
	facts
	// Leader is the zero Node if there is none, or it has been silent for too long. Its address is
	// empty if the membership has none.
	Leader codec.Node
	// Membership is the effective membership, or nil if the member knows none.
	Membership *codec.Membership
	// Excluded is why no other node can be this member's leader, or nil if one may.
	Excluded error
	// Floor keeps the member from voting, if BelowFloor is set.
	Floor peers.Floor
	// BelowFloor is set if the member may lack entries that it has acknowledged, and no leader
	// alone can mend that.
	BelowFloor bool

	unreported string  // names the voters that a rolled-back node waits for
	emptyCopy  string  // why a rolled-back node can't vote without a membership
	noQuorum   string  // names the voters that prevent a quorum; "" if a leader is heard
	wrongNode  string  // names a node that answers at another's address; "" if there is a leader
	cfg        *Config // of the member

	// otherImport is a member that began with another state than the one that this node holds.
	otherImport codec.NodeID
}

// facts are the only part of the status that can change while a leader is heard. They are compared
// in each round.
type facts struct {
	Leads  bool
	leader codec.NodeID
	// Silent is a leader that doesn't count, because it has been silent for too long or was not
	// heard since this node started. It is 0 otherwise.
	Silent codec.NodeID
	Vote   codec.Vote
	// Cluster is the fingerprint that tells apart clusters of the same name, or 0 if it is unknown.
	Cluster uint64
	// MemberAt is the entry of the membership.
	MemberAt codec.LogID
	// Committed is set once the member knows that entry to be committed.
	Committed bool
	// awaitsReports is set while the member counts in no quorum because its disk was rolled back.
	awaitsReports bool
	// Removed is set once the member knows that it was removed from the cluster.
	Removed *contract.RemovedError
	// Withheld is [Replica.Withheld].
	Withheld *contract.DivergedError
}

// names reports whether the status has a leader, and it is the core's. Other news can wait for the
// end of the round.
func (s *PublishedStatus) names(core *consensus.Status) bool {
	return s.leader != 0 && s.leader == core.Leader && s.Vote == core.Vote
}

// Has reports whether a node is a member.
func (s *PublishedStatus) Has(id codec.NodeID) bool {
	if s.Membership == nil {
		return false
	}
	_, member := s.Membership.Node(id)
	return member
}

// Reachable returns the leader once its address is known, which callers need, and the zero Node
// before: a new node hears its leader before it has the membership.
func (s *PublishedStatus) Reachable() codec.Node {
	if s.Leads || s.Has(s.Leader.ID) {
		return s.Leader
	}
	return codec.Node{}
}

// RemovedOrExcluded returns why this member will never have a leader, nil if it may.
func (s *PublishedStatus) RemovedOrExcluded() error {
	if s.Removed != nil {
		return s.Removed // even if it knows a leader: a removed learner keeps its last one
	}
	return s.Excluded
}

// Why explains in errors, health and logs why there is no leader. It is "" if there is one, or if
// the member knows no reason.
func (s *PublishedStatus) Why() string {
	var why string
	switch {
	case s.RemovedOrExcluded() != nil:
		return s.RemovedOrExcluded().Error()
	case s.Leader.ID != 0:
		return ""
	case s.Membership == nil:
		why = "it does not belong to a cluster yet"
		if s.cfg.Advice != nil {
			why += "; " + s.cfg.Advice()
		}
	case !s.Has(s.cfg.Node):
		why = "it was removed, or is being added"
	case s.wrongNode != "":
		why = s.wrongNode
	case s.Silent != 0:
		why = fmt.Sprintf("node %d, the last leader, does not respond", s.Silent)
	}
	reasons := []string{why, s.noQuorum}
	switch {
	case s.BelowFloor && s.Membership == nil: // most likely the group is just new
		reasons = append(reasons, s.FloorBlocks())
	case s.BelowFloor:
		reasons = slices.Insert(reasons, 0, s.FloorBlocks())
	}
	return strings.Join(slices.DeleteFunc(reasons, func(r string) bool { return r == "" }), "; ")
}

// FloorBlocks is the reason of a node that withholds its vote.
func (s *PublishedStatus) FloorBlocks() string {
	if s.otherImport != 0 {
		return fmt.Sprintf("its import differs from that of node %d, so it waits for a leader's state", s.otherImport)
	}
	if s.emptyCopy != "" {
		return s.emptyCopy
	}
	f := s.Floor
	rule := fmt.Sprintf("it votes only for a node that has reached its floor, entry %v", f.Entry)
	if f.Entry.IsZero() {
		rule = "its floor lets it count in no quorum until more voters have reported " +
			"where their logs end" + s.unreported
	}
	return fmt.Sprintf("its log ends at %v and may lack committed entries, so %s; "+
		"start the nodes that have them, or if those are lost, see millrace lift-floor", f.Last, rule)
}

// describeDoubt is the reason of a node that was rolled back, and has no membership.
func describeDoubt(d peers.Doubt) string {
	const cause = "its host was once restored from a copy that lacks this group, " +
		"so its floor lets it count in no quorum: "
	if d.Used {
		return cause + "the group has had a leader, " +
			"and only a leader can tell it who the voters are now; " +
			"if the other voters all run and can't elect one, see millrace lift-floor"
	}
	doubted := "other nodes"
	if len(d.Nodes) > 0 {
		doubted = fmt.Sprint("nodes ", d.Nodes)
	}
	return cause + "it may have formed the group with " + doubted +
		" since, which may have been replaced; " +
		"if the group is new, give it Founders or call Initialize on this host too; " +
		"otherwise start its other voters, or if those are lost, see millrace lift-floor"
}

// LiftFloor makes a member give up the entries that it has lost. It changes
// nothing unless [PublishedStatus].BelowFloor is set.
type LiftFloor struct{ Caller Caller }

func (l LiftFloor) begin(r *Replica) {
	r.updatePublishedStatus()
	// Lifting the floor may lose committed entries. A member may get them back by itself at any
	// time, so the request counts only if it is still stuck at this moment.
	if r.publishedStatus.BelowFloor {
		r.table.LiftFloor()
	}
	r.answerDone(l.Caller, codec.LogID{})
}

// NotLeading returns the error for requests that only a leader can serve.
func (s *PublishedStatus) NotLeading() error {
	e := &contract.NotLeaderError{Node: s.cfg.Node, Group: s.cfg.GroupInErrors}
	if !s.Leads {
		e.Leader = s.Leader
	}
	if cause := s.RemovedOrExcluded(); cause != nil {
		return &removedOrExcludedError{cause, e}
	}
	e.Why = s.Why()
	return e
}

// removedOrExcludedError is a [contract.NotLeaderError] of a member that will never have a leader.
// Its text is only the cause.
type removedOrExcludedError struct {
	error
	notLeader *contract.NotLeaderError
}

func (e *removedOrExcludedError) Unwrap() []error { return []error{e.error, e.notLeader} }

// Awaits completes "waiting for ..." in the error of a call that waits for the leader.
func (s *PublishedStatus) Awaits() string {
	if s.Leader.ID != 0 {
		return fmt.Sprintf("the address of the leader, node %d", s.Leader.ID)
	}
	if why := s.Why(); why != "" {
		return fmt.Sprintf("a leader of %s (%s)", brief.Member(s.cfg.Node, s.cfg.GroupInErrors), why)
	}
	return "a leader of " + brief.Member(s.cfg.Node, s.cfg.GroupInErrors)
}

// PublishedStatus returns this member's current status. It publishes nothing; rounds do that.
func (r *Replica) PublishedStatus() *PublishedStatus {
	now := r.publishedStatusWith(r.currentFacts())
	return &now
}

// RefuseAsNonLeader returns the error for a request that only a leader can serve. It publishes the
// status first, so that the caller doesn't find an older one than its error shows.
func (r *common) RefuseAsNonLeader() error {
	if err := r.intake.Err(); err != nil { // the node is closing
		return err
	}
	r.parts.updatePublishedStatus()
	return r.publishedStatus.NotLeading()
}

// updatePublishedStatus publishes this member's status if it is new.
func (r *Replica) updatePublishedStatus() {
	known := r.currentFacts()
	// This runs in every round, and while a leader is heard nothing but the facts can change.
	if known.leader != 0 && known == r.publishedStatus.facts {
		return
	}
	if known.leader != 0 {
		r.wrongNode = ""
	}
	before := r.publishedStatus
	if now := r.publishedStatusWith(known); now != *before {
		// A new leader may accept the reads that the last one rejected.
		r.reads.retryNow()
		r.setPublishedStatus(now)
		r.noteNewLeader(before)
	}
}

func (r *Replica) currentFacts() facts {
	known := facts{
		Silent:        r.silentLeader(),
		Vote:          r.status.Vote,
		Cluster:       r.table.Fingerprint(),
		MemberAt:      r.status.MemberAt,
		Committed:     !r.members.uncommitted,
		Removed:       r.removal.removed,
		Withheld:      r.withheld,
		awaitsReports: r.table.AwaitsReports(),
	}
	if !r.shutdown.over && known.Silent == 0 {
		known.Leads = r.status.Role == consensus.Leader
		known.leader = r.status.Leader
	}
	return known
}

// publishedStatusWith adds the leader to the facts, or the reasons why there is none.
func (r *Replica) publishedStatusWith(known facts) PublishedStatus {
	now := PublishedStatus{facts: known, Membership: r.core.Membership(), cfg: &r.cfg}
	if known.leader == 0 || known.awaitsReports {
		now.Floor, now.BelowFloor = r.table.Floor()
		now.otherImport = r.table.OtherImport()
		if ids := r.table.Unreported(); ids != nil {
			now.unreported = fmt.Sprintf(" (voters %v have not)", ids)
		}
		if doubt, has := r.table.Doubt(); has {
			now.emptyCopy = describeDoubt(doubt)
		}
	}
	if known.leader != 0 {
		now.Leader = r.Leader()
	} else {
		now.Excluded = r.table.Excluded()
		now.wrongNode = r.wrongNode
		now.noQuorum = r.describeNoQuorum()
	}
	return now
}

// describeNoQuorum names the nodes that prevent an election, or returns "" if it knows none.
func (r *Replica) describeNoQuorum() string {
	if absent := r.Absent(); absent != nil {
		why := QuorumLacks(absent)
		for _, id := range absent {
			if err := r.metadata.OtherDisk(id); err != nil {
				return why + ": " + err.Error()
			}
		}
		return why
	}
	if witness, last := r.core.WitnessAhead(); witness != 0 {
		return fmt.Sprintf("witness %d votes only for a node with the entries up to %v, "+
			"and has no data to send; start a voter that has them, such as node %d, "+
			"which wrote them", witness, last, last.Leader.Node)
	}
	return ""
}

// noteNewLeader reports a change of the leader. The same node under a new vote is a change too.
func (r *Replica) noteNewLeader(before *PublishedStatus) {
	now := r.publishedStatus
	same := now.Leader.ID == before.Leader.ID && (now.Leader.ID == 0 || now.Vote == before.Vote)
	if r.shutdown.over || same {
		return
	}
	args := []any{"leader", now.Leader.ID, "vote", now.Vote, "role", r.status.Role}
	line := event.Info("leader is known", args...)
	switch now.Leader.ID {
	case 0:
		line = event.Debug("no leader is known", args...) // as in every election
	case r.cfg.Node:
		line = event.Info("node became the leader", args...)
	}
	r.notice(line.And(contract.LeaderChanged{Leader: now.Leader, Vote: now.Vote}))
}

func (r *Replica) setPublishedStatus(now PublishedStatus) {
	r.publishedStatus = &now
	if r.publish != nil {
		r.publish(&now)
	}
}

// Absent returns the silent voters in ascending order if the others are no quorum without them,
// else nil.
func (r *Replica) Absent() (absent []codec.NodeID) {
	m := r.core.Membership()
	if m == nil || consensus.HasQuorum(m, r.Hears) {
		return nil
	}
	for _, n := range m.Nodes {
		if m.IsVoter(n.ID) && !r.Hears(n.ID) {
			absent = append(absent, n.ID)
		}
	}
	return absent
}

// QuorumLacks is the reason of a node that has no quorum because of these voters.
func QuorumLacks(absent []codec.NodeID) string {
	return fmt.Sprintf("there is no quorum without voters %v, which do not respond", absent)
}
