package join

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
)

const (
	// silentAfter is how long a new node counts after it was last heard. An attempt to reach it may
	// take half of that.
	silentAfter = 10 * time.Second
	// headStart is how long a node delays its first ballot for each founder with a lower ID.
	headStart = time.Second
)

// Place is the result of asking at one entry of the list of nodes, in the newest round. Each entry
// stands for one node.
type Place struct {
	Entry   string
	Node    codec.Incarnation // the new node that answered; zero for none
	Failure string            // why none did
}

// Formation is a new node's part in forming a cluster. It is a pure state machine: the caller
// passes in the time, the states of other nodes, and a [Place] for each entry. The caller must save
// the result of [Formation.Unsaved] before it sends [Formation.State] to others.
type Formation struct {
	self   codec.Node
	expect int
	saved  Saved
	// dirty is set while saved is not on disk yet.
	dirty bool

	// peers are the other new nodes, ordered by ID and incarnation.
	peers []peer
	// named is set once a new node has asked this one, which is therefore in that node's list.
	named bool
	// leads is the last ballot that this node has begun, zero for none. It is lost in a restart.
	leads Ballot
	// tries counts the ballots that this process has begun.
	tries int
	// quiet is when the ballot or the proposal last changed, or the evidence was last incomplete.
	// The delay before a new ballot counts from then.
	quiet time.Duration
	// decided has the first members, nil until they are decided.
	decided []codec.Node

	// abstains says why this node takes no part in deciding the first members, "" if it does.
	abstains string
}

// peer is another new node.
type peer struct {
	node  codec.Node
	state State
	heard time.Duration
}

// New returns the Formation of a node. self has its ID, address and incarnation. expect is the
// minimum number of new nodes with which a cluster begins, this one included. If it is 0, this node
// never forms a cluster.
func New(self codec.Node, expect int, saved Saved) *Formation {
	return &Formation{self: self, expect: expect, saved: saved}
}

// SetFounders says that the program has chosen the first members, so that there is nothing to
// decide. Call it before the node sends anything.
func (f *Formation) SetFounders(nodes []codec.Node) {
	f.expect, f.decided = 0, nodes
	f.abstains = "a leader of the group, which needs a majority of its GroupConfig.Founders"
}

// SetRemoved says that the group was removed from this node. That proves that it has existed, so
// the node never helps to begin it. Call it after SetFounders, and before the node sends anything.
func (f *Formation) SetRemoved() {
	f.expect, f.decided = 0, nil
	f.abstains = AwaitsAfterRemoval(f.self.ID)
}

// AwaitsAfterRemoval returns what new nodes wait for, if their group was removed from the given
// node.
func AwaitsAfterRemoval(from codec.NodeID) string {
	return fmt.Sprintf("a leader of the group, which was removed from node %d and so never forms again; "+
		"if it was deleted, use a new group ID", from)
}

// Abstains returns what this node waits for if it takes no part in deciding the first members, and
// otherwise "". Such a node must answer as a member without a leader, or others would count it as
// new.
func (f *Formation) Abstains() string { return f.abstains }

// Creates returns the first members if they are decided and this node is one of them, and otherwise
// nil.
func (f *Formation) Creates() []codec.Node {
	isSelf := func(n codec.Node) bool {
		// A program may name a founder by its ID alone; see AsksFirst.
		diskFits := n.Incarnation == f.self.Incarnation || n.Incarnation.IsZero()
		return n.ID == f.self.ID && diskFits && !n.Witness
	}
	if slices.ContainsFunc(f.decided, isSelf) {
		return f.decided
	}
	return nil
}

// AsksFirst reports whether this node is a founder by its ID alone. It may then be a later disk, in
// a cluster that has imported the group, and must not create the group if another node has it.
func (f *Formation) AsksFirst() bool {
	byIDAlone := func(n codec.Node) bool { return n.ID == f.self.ID && n.Incarnation.IsZero() }
	return slices.ContainsFunc(f.Creates(), byIDAlone)
}

// State returns the state to send to others. It must be on disk: a node that forgot a ballot or a
// proposal in a crash could help to decide a second membership.
func (f *Formation) State() State {
	if f.dirty {
		panic("BUG: a new node tells what it has not saved")
	}
	return State{f.expect, f.saved}
}

// Unsaved returns the state that must be on disk before the next call of State, and whether it
// still has to be written. Call WasSaved after writing it.
func (f *Formation) Unsaved() (Saved, bool) { return f.saved, f.dirty }

// WasSaved records that the result of Unsaved is on disk.
func (f *Formation) WasSaved() { f.dirty = false }

// SetAdded records that a leader has added this node to a cluster. It reports whether that is news.
func (f *Formation) SetAdded(cluster uint64) bool {
	cluster = cmp.Or(cluster, f.saved.Cluster)
	news := !f.saved.Added || cluster != f.saved.Cluster
	if news {
		f.saved.Added, f.saved.Cluster = true, cluster
		f.dirty = true
	}
	return news
}

// SetNamed records that a new node has asked this one, which is therefore in that node's list.
func (f *Formation) SetNamed() { f.named = true }

// SetAddress sets the address at which others reach this node.
func (f *Formation) SetAddress(address string) { f.self.Address = address }

// Decided returns the nodes with which the cluster begins, nil until they are decided.
func (f *Formation) Decided() []codec.Node { return f.decided }

// Hear processes the state that another new node has sent. Late messages do no harm. It reports
// whether that node is a founder that this one did not know as such.
func (f *Formation) Hear(now time.Duration, from codec.Node, s *State) (newFounder bool) {
	if from.Incarnation == f.self.Incarnation {
		return false
	}
	i, known := slices.BinarySearchFunc(f.peers, from, func(p peer, n codec.Node) int { return compare(p.node, n) })
	if !known {
		f.peers = slices.Insert(f.peers, i, peer{node: from, state: *s})
	}
	p := &f.peers[i]
	bothAreFounders := f.expect > 0 && s.Expect > 0
	newFounder = bothAreFounders && (!known || p.state.Expect == 0)
	p.heard, p.node.Address = now, from.Address
	// A node's ballots only rise, so a state with a lower one comes from a late message.
	if s.Ballot.Compare(p.state.Ballot) >= 0 && s.Accepted.Ballot.Compare(p.state.Accepted.Ballot) >= 0 {
		p.state = *s
	}
	if bothAreFounders {
		f.follow(now, &s.Saved)
	}
	return newFounder
}

func compare(a, b codec.Node) int {
	return cmp.Or(cmp.Compare(a.ID, b.ID), slices.Compare(a.Incarnation[:], b.Incarnation[:]))
}

// follow accepts a newer proposal and takes part in a newer ballot.
func (f *Formation) follow(now time.Duration, s *Saved) {
	// By taking part in a ballot, this node has promised to accept no proposal of a lower one. The
	// proposer of that ballot relies on it.
	proposedIn := s.Accepted.Ballot
	allowed := proposedIn.Compare(f.saved.Ballot) >= 0
	if allowed && proposedIn.Compare(f.saved.Accepted.Ballot) > 0 {
		f.saved.Ballot, f.saved.Accepted = proposedIn, s.Accepted
		f.dirty, f.quiet = true, now
	}
	if s.Ballot.Compare(f.saved.Ballot) > 0 {
		f.saved.Ballot = s.Ballot
		f.dirty, f.quiet = true, now
	}
}

// Advance takes the next step that is due, given the results at the entries. It reports whether
// there is news for the other nodes.
func (f *Formation) Advance(now time.Duration, places []Place) (news bool) {
	f.peers = slices.DeleteFunc(f.peers, func(p peer) bool { return now-p.heard > silentAfter })
	if f.expect == 0 || f.decided != nil {
		return false
	}
	// This node's own promise or acceptance counts only once it is on disk, and the last write may
	// have failed.
	if f.dirty {
		return false
	}
	if f.isDecided() {
		f.decided = f.saved.Accepted.Nodes
		return true
	}
	founders, awaits := f.founders(places)
	if awaits.What != "" {
		f.quiet = now
		return false
	}
	leadsNewest := f.leads != Ballot{} && f.leads == f.saved.Ballot
	allJoined := !slices.ContainsFunc(founders, func(p peer) bool { return p.state.Ballot != f.leads })
	// A ballot has only one proposal, since acceptances are compared by their ballots alone.
	hasProposed := f.saved.Accepted.Ballot == f.leads
	switch {
	case leadsNewest && allJoined && !hasProposed:
		f.saved.Accepted = f.propose(founders)
	case now < f.quiet+f.ballotDelay():
		// A new ballot would end one that may be about to succeed.
		return false
	default:
		f.tries++
		f.leads = Ballot{f.saved.Ballot.Round + 1, f.self.Incarnation}
		f.saved.Ballot = f.leads
	}
	f.dirty, f.quiet = true, now
	return true
}

// ballotDelay returns how long nothing must have happened before this node begins a ballot.
func (f *Formation) ballotDelay() time.Duration {
	if f.tries == 0 {
		before := time.Duration(0)
		for i := range f.peers {
			if p := &f.peers[i]; p.state.Expect > 0 && compare(p.node, f.self) < 0 {
				before++
			}
		}
		return before * headStart
	}
	// Nodes that have disturbed each other must wait for different times, or they would do it
	// again. The hash stands in for a random number, and its range grows with each try.
	h := fnv.New32a()
	h.Write(binary.LittleEndian.AppendUint64(f.self.Incarnation[:], f.saved.Ballot.Round))
	slot := h.Sum32() % uint32(2*min(f.tries, 8))
	return headStart + time.Duration(slot)*headStart/2
}

// isDecided reports whether all acceptors of the proposal that this node has accepted have done so
// too.
func (f *Formation) isDecided() bool {
	a := &f.saved.Accepted
	if a.Ballot == (Ballot{}) {
		return false
	}
	for _, id := range a.Acceptors {
		if id == f.self.Incarnation {
			continue
		}
		if p := f.peer(id); p == nil || p.state.Accepted.Ballot != a.Ballot {
			return false
		}
	}
	return true
}

func (f *Formation) peer(id codec.Incarnation) *peer {
	if i := slices.IndexFunc(f.peers, func(p peer) bool { return p.node.Incarnation == id }); i >= 0 {
		return &f.peers[i]
	}
	return nil
}

// propose returns the proposal for this node's ballot, in which all founders take part.
func (f *Formation) propose(founders []peer) Proposal {
	next := Proposal{Ballot: f.leads}
	var newest Proposal
	for _, p := range founders {
		next.Nodes = append(next.Nodes, p.node)
		next.Acceptors = append(next.Acceptors, p.node.Incarnation)
		if p.state.Accepted.Ballot.Compare(newest.Ballot) > 0 {
			newest = p.state.Accepted
		}
	}
	// A membership that a founder has accepted may have been decided already. Proposing another
	// could create a second cluster.
	if newest.Nodes != nil {
		next.Nodes = newest.Nodes
	}
	return next
}

// Awaits describes what must happen before a node may begin a cluster.
type Awaits struct {
	// What names the thing that the node waits for, "" for nothing.
	What string
	// Operator is set if an operator must correct something.
	Operator bool
	// Silent lists the entries at which no new node has answered, each with the reason.
	Silent []string
}

// Awaits returns what must happen, given the results at the entries.
func (f *Formation) Awaits(places []Place) Awaits {
	_, awaits := f.founders(places)
	return awaits
}

// founders returns the nodes with which this one may begin a cluster, itself included, by ID. They
// are the evidence that there is none: all nodes in the list have answered, and are new.
func (f *Formation) founders(places []Place) (all []peer, awaits Awaits) {
	all = []peer{{node: f.self, state: State{f.expect, f.saved}}}
	answered := map[codec.Incarnation]bool{f.self.Incarnation: true}
	for _, at := range places {
		p := f.peer(at.Node)
		switch {
		case at.Node == f.self.Incarnation:
		case p == nil:
			awaits.Silent = append(awaits.Silent, at.Entry+": "+cmp.Or(at.Failure, "it has fallen silent"))
		case !answered[at.Node]:
			// A node counts once, however many entries lead to it. One with JoinExpect 0 is
			// evidence, but no founder.
			answered[at.Node] = true
			if p.state.Expect > 0 {
				all = append(all, *p)
			}
		}
	}
	slices.SortFunc(all, func(a, b peer) int { return compare(a.node, b.node) })
	// This node's own answer is not enough, since it may be a member that has lost its disk.
	least := max(f.expect, 2)
	tooFewListed := len(places) < 2 || len(answered)+len(awaits.Silent) < least
	added := slices.IndexFunc(all, func(p peer) bool { return p.state.Added })
	switch {
	case f.expect == 0:
		awaits.What = "a member of a cluster to answer at an address in Config.Join; " +
			"it begins none itself, because its JoinExpect is 0"
	case tooFewListed || len(all) > ExpectMax:
		awaits.Operator = true
		awaits.What = fmt.Sprintf("a member of a cluster to answer at an address in Config.Join. "+
			"It begins none itself, because that doesn't name %d to %d nodes, "+
			"each by an entry of its own, and so can't prove that there is none: "+
			"correct it, or call Initialize on one node", least, ExpectMax)
	case added >= 0:
		// That node has no log yet, but the leader that added it proves that a cluster exists.
		awaits.What = fmt.Sprintf("the cluster that has added node %d", all[added].node.ID)
	case conflict(all) != "":
		awaits.What, awaits.Operator = "an operator: "+conflict(all), true
	case len(awaits.Silent) > 0:
		awaits.What = "an answer for every entry of Config.Join"
	case len(all) < f.expect:
		awaits.What = fmt.Sprintf("%d new nodes with a JoinExpect, and sees %d", f.expect, len(all))
	case !f.named:
		awaits.What = "the nodes in Config.Join to form a cluster"
	}
	return all, awaits
}

// conflict says which nodes can't be members of one cluster.
func conflict(all []peer) string {
	for i, p := range all {
		for _, q := range all[:i] {
			switch {
			case p.node.ID == q.node.ID:
				return fmt.Sprintf("the nodes at %s and %s have the same ID, %d",
					q.node.Address, p.node.Address, p.node.ID)
			case p.node.Address == q.node.Address:
				return fmt.Sprintf("nodes %d and %d both have the address %s: "+
					"give them different ones, with Config.Advertise if need be",
					q.node.ID, p.node.ID, p.node.Address)
			}
		}
	}
	return ""
}
