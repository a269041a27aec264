package simulation

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Nodes that join with files of an earlier cluster. That cluster had the same name and first
// membership, so its log ids are often the same; its files come from a run of its own without
// faults. The new node has a whole directory of it, or only its snapshots. It stays a learner, and
// the checks ignore what it does by itself. But members must not take its log, reads must return
// the cluster's state, and if its leader considers it equal at the end, its state must be equal
// too.

// earlierNodesMax is the number of such nodes per run.
const earlierNodesMax = 2

// earlierEvents is the number of events in the run of an earlier cluster.
const earlierEvents = 2500

// earlier runs a cluster without faults that adds learners, and returns its disks by node.
func (s *run) earlier(r *rand.Rand) map[codec.NodeID]*vfs.Mem {
	e := newRun(Options{Seed: r.Uint64()}, s.shape)
	defer e.endJobs()
	e.isEarlier, e.shape.events = true, 200+r.IntN(earlierEvents)
	e.begin()
	e.loop(func() bool { return e.events >= e.shape.events })
	disks := map[codec.NodeID]*vfs.Mem{}
	for _, n := range e.nodes {
		if n.stop(); !n.witness && !n.ghost.disk.last().IsZero() { // package engine refuses a log that a witness has written
			disks[n.id] = n.disk.mem
		}
	}
	if e.failure != nil {
		s.violate("in an earlier cluster: %v", e.failure)
	}
	return disks
}

// leaveOut prevents some voters of an earlier cluster from ever starting. Its other nodes then
// don't know their incarnations, and accept the nodes with their ids in the present cluster.
func (s *run) leaveOut(r *rand.Rand) {
	for _, n := range s.nodes[1:] { // the first one initializes the cluster
		n.gone = r.IntN(3) == 0
		if m, runs := &s.shape.membership, func(id codec.NodeID) bool { return !s.node(id).gone }; !elects(m, runs) || !writes(m, runs) {
			n.gone = false
		}
	}
}

// onlyGrowth switches off everything except what makes an earlier cluster grow.
func (f *faults) onlyGrowth() {
	f.on = [ClassEnd]bool{}
	for _, c := range []Class{ClassLearner, ClassPromote} {
		f.on[c], f.level[c] = true, 0.05
	}
}

// joinWithLeftovers adds a node with the whole directory of a node of an earlier cluster, or only
// with its snapshots.
func (a *admin) joinWithLeftovers(r *rand.Rand) bool {
	s, l := a.s, a.leader(r)
	if l == nil || len(s.hosts) >= nodesMax || a.earlierNodes >= earlierNodesMax {
		return false
	}
	if have := s.check.seen[l.id].member; have.Transient || len(have.Nodes) >= membersMax {
		return false
	}
	disks := s.earlier(r)
	id := codec.NodeID(len(s.hosts) + 1)
	whole := disks[id] != nil && r.IntN(2) == 0
	from := disks[id]
	if !whole {
		from = disks[codec.NodeID(1+r.IntN(len(s.nodes)))]
	}
	if from == nil {
		return false
	}
	names, _ := from.ReadDir(groupFolder)
	if !whole && !slices.ContainsFunc(names, func(name string) bool { return path.Ext(name) == ".snapshot" }) {
		return false
	}
	n := s.joinAt(s.addHost(), false)
	n.fromEarlierCluster, n.ownLog = true, !whole
	n.disk.snapshotDir = snapshotFolder // as in the earlier cluster
	a.earlierNodes++
	if whole {
		n.disk.mem = from.Crash(vfstest.KeepAll())
	} else if err := copySnapshots(n.disk.mem, from); err != nil {
		s.violate("snapshots can't be copied: %v", err)
	}
	s.tracef("node %d joins with files of an earlier cluster, whole directory: %v", n.id, whole)
	n.start()
	if r.IntN(2) == 0 {
		a.addEarlier(l, n)
	} else { // until then it looks for its own cluster
		s.after(exponential(r, 10*s.shape.timeout), func() {
			if l := a.leader(r); l != nil && !s.healing {
				a.addEarlier(l, n)
			}
		})
	}
	return true
}

// addEarlier asks a leader to add a node with files of an earlier cluster, as a learner, because
// its promises are not recorded here.
func (a *admin) addEarlier(l, n *node) {
	want := a.s.check.seen[l.id].member.Clone()
	if want.Transient || len(want.Nodes) >= membersMax {
		return
	}
	insert(&want, codec.Node{ID: n.id, Address: n.address})
	if err := l.metadata.Complete(&want); err != nil {
		a.s.violate("node %d knows other incarnations than its membership: %v", l.id, err)
	}
	a.wanted = append(a.wanted, &want)
	a.put(l, consensus.Input{Kind: consensus.InputChange, Membership: &want}, func(bool, error) {
		a.wanted = slices.DeleteFunc(a.wanted, func(m *codec.Membership) bool { return m == &want })
	})
}

// copySnapshots copies a group's snapshot files from one disk to another, with their recorded
// digests.
func copySnapshots(to, from *vfs.Mem) error {
	names, err := from.ReadDir(groupFolder)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAll(to, groupFolder, 0o700); err != nil {
		return err
	}
	for _, name := range names {
		if err := copyFile(to, from, path.Join(groupFolder, name)); err != nil {
			return err
		}
	}
	if err := copyFile(to, from, groupFolder+".past"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(to.SyncDir(groupFolder), to.SyncDir(snapshotFolder))
}

func copyFile(to, from *vfs.Mem, name string) error {
	b, err := vfs.ReadFile(from, name, nil)
	if err != nil {
		return err
	}
	f, err := to.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// isItsOwnCluster reports whether such a node can lead its earlier cluster without entries of
// members of the present one: alone, or with nodes that have none. It then keeps its promises to
// its own clients.
func (n *node) isItsOwnCluster() bool {
	m := n.core.Membership()
	return n.fromEarlierCluster && m != nil && elects(m, func(id codec.NodeID) bool {
		o := n.s.node(id)
		return o != nil && (o.fromEarlierCluster || o.isBlank())
	})
}

// isBlank reports whether a node has no entries that only its cluster has: it lost its disk, or
// waits for its first leader.
func (n *node) isBlank() bool { return n.ghost.mem.last().Index <= peers.SharedEntries }

// isTaken reports whether a write fills such a node with entries of an earlier cluster. From then
// on it belongs to that cluster. A snapshot also takes a node that knows none of its later entries
// to be committed, since there is nothing to compare it with.
func (n *node) isTaken(w *codec.LogWrite) bool {
	leader := n.s.node(n.core.Status().Leader)
	if leader == nil || !leader.fromEarlierCluster {
		return false
	}
	if w.Jump != nil {
		return n.mayBeTaken()
	}
	return n.isBlank() && !w.Frame.IsZero()
}

// mayBeTaken reports whether a node knows no committed entry that tells its cluster from an earlier
// one.
func (n *node) mayBeTaken() bool {
	return n.isBlank() || n.s.check.seen[n.id].commit <= peers.SharedEntries
}

var errEarlierCluster = errors.New("an earlier cluster has committed the proposal")

// outcomeHere returns what an answer means for the present cluster. A node that is being taken
// forwards proposals to its new leader before its log changes. That leader commits them in the
// earlier cluster, whose history is not recorded. From any other node such an answer is a
// violation.
func (n *node) outcomeHere(r contract.Result, err error) (contract.Result, error) {
	leader := n.s.node(r.LogID.Leader.Node)
	if err == nil && leader != nil && leader.fromEarlierCluster && n.mayBeTaken() && n.s.check.historyWith(r.LogID, n) == nil {
		return contract.Result{}, &contract.UnknownError{Cause: errEarlierCluster}
	}
	return r, err
}

// checkEarlierNode checks such a node after a step. Once it has adopted the cluster's state, it is
// an ordinary learner and may win an election with the longest log. Its commits are not recorded
// here, so the run then ends. Until then members may elect it too, since a vote does not compare
// logs, but none of them takes its entries or its snapshot.
func (k *checker) checkEarlierNode(n *node) {
	if n.status.Role == consensus.Leader && !n.isItsOwnCluster() && n.machine.index > 0 && k.stateAt(n.appliedTo()) == (effect{n.machine.index, n.machine.hash}) {
		k.s.abandoned = LimitStrayLeader
	}
}

// showed checks the state that such a node returns to a reader.
func (k *checker) showed(n *node, shows codec.Index) {
	shown := effect{n.machine.index, n.machine.hash}
	known := func(o *node) bool { return o.up && !o.witness && !o.fromEarlierCluster && o.appliedTo() >= shows }
	same := func(o *node) bool { return known(o) && shown == effect{o.machine.index, o.machine.hash} }
	if n.fromEarlierCluster && shown != k.stateAt(shows) && slices.ContainsFunc(k.s.nodes, known) && !slices.ContainsFunc(k.s.nodes, same) {
		k.s.violate("node %d, which has files of an earlier cluster, returns the state at %d, which is not the cluster's", n.id, shows)
	}
}

// taken checks, at the end, such nodes that the leader considers equal.
func (k *checker) taken(leader *node) {
	for _, p := range leader.core.Peers(nil) {
		n := k.s.node(p.Node)
		if !n.fromEarlierCluster || !n.up || p.Lost || !p.Streaming || p.Match < leader.status.LastLog.Index {
			continue
		}
		if n.appliedTo() >= leader.machine.index && n.machine.hash != leader.machine.hash && !n.status.WantsSnapshot {
			k.s.violate("node %d, which has files of an earlier cluster, follows node %d with another state", n.id, leader.id)
		}
	}
}

// toldOfRemoval checks that a member of this cluster tells such a node only of its removal from
// this cluster.
func (k *checker) toldOfRemoval(n *node, by codec.NodeID) {
	if o := k.s.node(by); !o.fromEarlierCluster && !k.everMember(n.id) {
		k.s.violate("node %d, which has files of an earlier cluster, is told by node %d of its removal from this one, to which it never belonged", n.id, by)
	}
}

func (k *checker) everMember(id codec.NodeID) bool {
	for _, p := range k.pasts {
		if p.membership != nil {
			if _, member := p.membership.Node(id); member {
				return true
			}
		}
	}
	return false
}
