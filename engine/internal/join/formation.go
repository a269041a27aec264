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
	// silentAfter is how long a new node counts after it was last heard. An attempt to reach it may take half of that.
	silentAfter = 10 * time.Second
	// headStart is how long a node gives the ones before it to decide. Those with lower IDs go first.
	headStart = time.Second
)

// Place is what an entry of the list of nodes led to in the newest round. Each entry stands for one node.
type Place struct {
	Entry   string
	Node    codec.Incarnation // the new node that answered; zero for none
	Failure string            // why none did
}

// Formation is a new node's part in forming a cluster. It is a pure state machine: the caller tells it the time, what it heard
// and what the entries led to, and saves what [Formation.Unsaved] returns before it tells others [Formation.State].
type Formation struct {
	self   codec.Node
	expect int
	saved  Saved
	dirty  bool // saved is not on disk yet

	peers   []peer // other new nodes, by ID and incarnation
	named   bool   // the list of a new node leads to this one
	leads   Ballot // this node's ballot, if it is the newest; lost in a restart
	tries   int    // ballots of this node
	quiet   time.Duration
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

// New returns the part of a node, with its ID, address and incarnation. expect is how many new nodes a cluster begins with at least,
// itself included; 0: this node never forms one.
func New(self codec.Node, expect int, saved Saved) *Formation {
	return &Formation{self: self, expect: expect, saved: saved}
}

// SetFounders says that the program has chosen the first members, so that there is nothing to decide.
// Call it before the node tells anything.
func (f *Formation) SetFounders(nodes []codec.Node) {
	f.expect, f.decided = 0, nodes
	f.abstains = "a leader of the group, which needs a majority of its GroupConfig.Founders"
}

// SetRemoved says that the group was removed from this node. That proves that it has existed, so the
// node never helps to begin it. Call it after SetFounders, and before the node tells anything.
func (f *Formation) SetRemoved() {
	f.expect, f.decided, f.abstains = 0, nil, AwaitsAfterRemoval(f.self.ID)
}

// AwaitsAfterRemoval returns what new nodes wait for, if their group was removed from the given node.
func AwaitsAfterRemoval(from codec.NodeID) string {
	return fmt.Sprintf("a leader of the group, which was removed from node %d and so never forms again; if it was deleted, use a new group ID", from)
}

// Abstains returns what this node waits for if it takes no part in deciding the first members, and
// otherwise "". Such a node must answer as a member without a leader, or others would count it as new.
func (f *Formation) Abstains() string { return f.abstains }

// Creates returns the first members if they are decided and this node is one of them, and otherwise nil.
func (f *Formation) Creates() []codec.Node {
	// A program may name a founder by its ID alone; see AsksFirst.
	if slices.ContainsFunc(f.decided, func(n codec.Node) bool {
		return n.ID == f.self.ID && !n.Witness && (n.Incarnation == f.self.Incarnation || n.Incarnation.IsZero())
	}) {
		return f.decided
	}
	return nil
}

// AsksFirst reports whether this node is a founder by its ID alone. It may then be a later disk, in a
// cluster that has imported the group, and must not create the group if another node has it.
func (f *Formation) AsksFirst() bool {
	return slices.ContainsFunc(f.Creates(), func(n codec.Node) bool { return n.ID == f.self.ID && n.Incarnation.IsZero() })
}

// State returns what to tell others. It must be on disk.
func (f *Formation) State() State {
	if f.dirty {
		panic("BUG: a new node tells what it has not saved")
	}
	return State{f.expect, f.saved}
}

// Unsaved returns what must be on disk before the next State, false if it is. Call WasSaved then.
func (f *Formation) Unsaved() (Saved, bool) { return f.saved, f.dirty }

// WasSaved says that what Unsaved returned is on disk.
func (f *Formation) WasSaved() { f.dirty = false }

// SetAdded records that a leader has added this node to a cluster. It reports whether that is news.
func (f *Formation) SetAdded(cluster uint64) bool {
	cluster = cmp.Or(cluster, f.saved.Cluster)
	news := !f.saved.Added || cluster != f.saved.Cluster
	f.dirty, f.saved.Added, f.saved.Cluster = f.dirty || news, true, cluster
	return news
}

// SetNamed records that a new node has asked this one, to which its list leads.
func (f *Formation) SetNamed() { f.named = true }

// SetAddress sets the address at which others reach this node.
func (f *Formation) SetAddress(address string) { f.self.Address = address }

// Decided returns the nodes with which the cluster begins, nil until they are decided.
func (f *Formation) Decided() []codec.Node { return f.decided }

// Hear takes over what another new node has told. Late messages do no harm. It reports whether that
// node is a founder that this one did not know as such.
func (f *Formation) Hear(now time.Duration, from codec.Node, s *State) (newFounder bool) {
	if from.Incarnation == f.self.Incarnation {
		return false
	}
	i, known := slices.BinarySearchFunc(f.peers, from, func(p peer, n codec.Node) int { return compare(p.node, n) })
	if !known {
		f.peers = slices.Insert(f.peers, i, peer{node: from, state: *s})
	}
	p := &f.peers[i]
	newFounder = f.expect > 0 && s.Expect > 0 && (!known || p.state.Expect == 0)
	p.heard, p.node.Address = now, from.Address
	if s.Ballot.Compare(p.state.Ballot) >= 0 && s.Accepted.Ballot.Compare(p.state.Accepted.Ballot) >= 0 {
		p.state = *s
	}
	if f.expect > 0 && s.Expect > 0 {
		f.follow(now, &s.Saved)
	}
	return newFounder
}

func compare(a, b codec.Node) int {
	return cmp.Or(cmp.Compare(a.ID, b.ID), slices.Compare(a.Incarnation[:], b.Incarnation[:]))
}

// follow accepts a newer proposal and takes part in a newer ballot.
func (f *Formation) follow(now time.Duration, s *Saved) {
	if a := s.Accepted.Ballot; a.Compare(f.saved.Ballot) >= 0 && a.Compare(f.saved.Accepted.Ballot) > 0 {
		f.saved.Ballot, f.saved.Accepted = a, s.Accepted
		f.dirty, f.quiet = true, now
	}
	if s.Ballot.Compare(f.saved.Ballot) > 0 {
		f.saved.Ballot = s.Ballot
		f.dirty, f.quiet = true, now
	}
}

// Advance does what is due, given what the entries led to. It reports whether there is news for the other nodes.
func (f *Formation) Advance(now time.Duration, places []Place) (news bool) {
	f.peers = slices.DeleteFunc(f.peers, func(p peer) bool { return now-p.heard > silentAfter })
	if f.expect == 0 || f.decided != nil || f.dirty { // what could not be written does not count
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
	joined := !slices.ContainsFunc(founders, func(p peer) bool { return p.state.Ballot != f.leads })
	switch {
	case f.leads == Ballot{}, f.leads != f.saved.Ballot, f.saved.Accepted.Ballot == f.leads, !joined:
		if now < f.quiet+f.wait() {
			return false
		}
		f.tries++
		f.leads = Ballot{f.saved.Ballot.Round + 1, f.self.Incarnation}
		f.saved.Ballot = f.leads
	default:
		f.saved.Accepted = f.propose(founders)
	}
	f.dirty, f.quiet = true, now
	return true
}

// wait returns how long nothing must have happened before this node begins a ballot. Nodes that have disturbed each other wait
// for different times.
func (f *Formation) wait() time.Duration {
	if f.tries == 0 {
		before := time.Duration(0)
		for i := range f.peers {
			if p := &f.peers[i]; p.state.Expect > 0 && compare(p.node, f.self) < 0 {
				before++
			}
		}
		return before * headStart
	}
	h := fnv.New32a()
	h.Write(binary.LittleEndian.AppendUint64(f.self.Incarnation[:], f.saved.Ballot.Round))
	return headStart + time.Duration(h.Sum32()%uint32(2*min(f.tries, 8)))*headStart/2
}

// isDecided reports whether all acceptors of the proposal that this node has accepted have done so too.
func (f *Formation) isDecided() bool {
	a := &f.saved.Accepted
	return a.Ballot != Ballot{} && !slices.ContainsFunc(a.Acceptors, func(id codec.Incarnation) bool {
		if id == f.self.Incarnation {
			return false
		}
		p := f.peer(id)
		return p == nil || p.state.Accepted.Ballot != a.Ballot
	})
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
		next.Nodes, next.Acceptors = append(next.Nodes, p.node), append(next.Acceptors, p.node.Incarnation)
		if p.state.Accepted.Ballot.Compare(newest.Ballot) > 0 {
			newest = p.state.Accepted
		}
	}
	if newest.Nodes != nil {
		next.Nodes = newest.Nodes
	}
	return next
}

// Awaits is what must happen before a node may begin a cluster.
type Awaits struct {
	What     string   // "" for nothing
	Operator bool     // to correct something
	Silent   []string // entries without a new node, with the reasons
}

// Awaits returns what must happen, given what the entries led to.
func (f *Formation) Awaits(places []Place) Awaits {
	_, awaits := f.founders(places)
	return awaits
}

// founders returns the nodes with which this one may begin a cluster, itself included, by ID. They are the evidence that there is none:
// all nodes in the list have answered, and are new.
func (f *Formation) founders(places []Place) (all []peer, awaits Awaits) {
	all = []peer{{node: f.self, state: State{f.expect, f.saved}}}
	names := map[codec.Incarnation]bool{f.self.Incarnation: true} // of nodes that answered
	for _, at := range places {
		p := f.peer(at.Node)
		switch {
		case at.Node == f.self.Incarnation:
		case p == nil:
			awaits.Silent = append(awaits.Silent, at.Entry+": "+cmp.Or(at.Failure, "it has fallen silent"))
		case p.state.Expect > 0 && !names[at.Node]:
			all = append(all, *p)
			fallthrough
		default:
			names[at.Node] = true
		}
	}
	slices.SortFunc(all, func(a, b peer) int { return compare(a.node, b.node) })
	least := max(f.expect, 2)
	switch added := slices.IndexFunc(all, func(p peer) bool { return p.state.Added }); {
	case f.expect == 0:
		awaits.What = "a member of a cluster to answer at an address in Config.Join; it begins none itself, because its JoinExpect is 0"
	case len(places) < 2 || len(names)+len(awaits.Silent) < least || len(all) > ExpectMax:
		awaits.Operator = true
		awaits.What = fmt.Sprintf("a member of a cluster to answer at an address in Config.Join. It begins none itself, because that doesn't name %d to %d nodes, "+
			"each by an entry of its own, and so can't prove that there is none: correct it, or call Initialize on one node", least, ExpectMax)
	case added >= 0:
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
				return fmt.Sprintf("the nodes at %s and %s have the same ID, %d", q.node.Address, p.node.Address, p.node.ID)
			case p.node.Address == q.node.Address:
				return fmt.Sprintf("nodes %d and %d both have the address %s: give them different ones, with Config.Advertise if need be",
					q.node.ID, p.node.ID, p.node.Address)
			}
		}
	}
	return ""
}
