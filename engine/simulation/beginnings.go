package simulation

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Usually one node or each voter is initialized with the first membership. In some seeds a few voters start with an
// exported state of another cluster: all with the same one, or with exports of two ages. The others are initialized
// with the same membership or wait. All start in random order.
//
// The first commit decides which state the cluster has. A node that has built on another one may be refused or stop. A
// run is given up if the cluster can't begin because of that.

// beginning is what a node's program does with an empty directory.
type beginning uint8

const (
	waits       beginning = iota // waits for a leader
	initializes                  // initializes the group
	imports                      // imports an exported state into the directory
)

// imported is a state with which a cluster may begin.
type imported struct {
	hash  uint64
	entry ghostEntry
}

// importsMax is the number of exports of different ages.
const importsMax = 2

func (s *run) drawBeginnings() {
	m := &s.shape.membership
	for _, n := range s.nodes {
		if n.id == m.Nodes[0].ID || s.shape.initializeAll && ordinaryVoter(m, n.id) {
			n.begins = initializes
		}
	}
	r := s.faults.rolls[ClassImport]
	if s.isEarlier {
		s.leaveOut(r)
	}
	if !s.faults.on[ClassImport] {
		return
	}
	for _, n := range s.nodes {
		n.begins = waits
	}
	// If two election quorums can be disjoint, two beginnings could both get followers without any commit.
	alike := len(m.Configs) > 1 || m.Configs[0].Quorum.Kind != codec.QuorumMajority
	ages := 1 + r.IntN(importsMax)
	if alike {
		ages = 1
	}
	exports := make([]uint64, ages)
	for i := range exports {
		exports[i] = r.Uint64() | 1
	}
	voters := slices.DeleteFunc(slices.Clone(m.Configs[0].Voters), func(id codec.NodeID) bool { return s.node(id).witness })
	first := r.IntN(len(voters))
	for i, id := range voters {
		n := s.node(id)
		switch how := r.IntN(4); {
		case i == first || how < 2:
			s.faults.count(ClassImport)
			n.begins = imports
			if err := s.importAt(n, exports[r.IntN(ages)], r); err != nil {
				s.violate("node %d can't import an exported state: %v", n.id, err)
			}
		case how == 2 && !alike:
			n.begins = initializes
		default:
			n.begins = waits
		}
	}
	for _, n := range s.nodes {
		if r.IntN(2) == 0 {
			n.firstStart = exponential(r, 2*s.shape.timeout)
		}
	}
}

// importAt imports an export into a node's directory, as package engine does.
func (s *run) importAt(n *node, hash uint64, r *rand.Rand) error {
	const folder, exported = "old", "exported"
	disk, m := vfs.NewMem(), s.shape.membership.Clone()
	id := codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 1}, Index: 1 + codec.Index(hash%100)}
	store, err := snapshot.Open(snapshot.Config{FS: disk, Dir: folder, Cluster: "old", Group: s.id})
	if err != nil {
		return err
	}
	w, err := store.Create(snapshot.Meta{Base: codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: codec.LogID{Index: 1}, Membership: m}}})
	if err != nil {
		return err
	}
	if _, err := w.Write((&source{hash: hash}).bytes()); err != nil {
		return err
	}
	info, err := w.Commit()
	if err != nil {
		return err
	}
	if err := errors.Join(store.Export(info, disk, exported), store.Close()); err != nil {
		return err
	}
	from, err := snapshot.OpenExport(disk, exported)
	if err != nil {
		return err
	}
	err = snapshots.Import(snapshot.Config{
		FS: n.disk.mem, Dir: n.snaps.folder(), Cluster: clusterID, Group: s.id, Keep: 1 + r.IntN(3), Compression: s.shape.compression, ChunkBytes: s.shape.pieceBytes,
	}, from, m)
	sum := from.Info().Hash
	s.check.mayBegin(peers.ImportLogID(&m, binary.LittleEndian.Uint64(sum[:])), &m, hash)
	return errors.Join(err, from.Close())
}

// mayBegin records an imported state with which the cluster may begin. Its log id must be unique.
func (k *checker) mayBegin(id codec.LogID, m *codec.Membership, state uint64) {
	e := ghostEntry{id: id, kind: codec.EntryMembership, chain: mix(mix(uint64(id.Leader.Node), state), 1)}
	if p, ok := k.pasts[id]; ok && p.chain != e.chain {
		k.s.violate("two different states are imported as %v", id)
	}
	k.pasts[id] = past{chain: e.chain, kind: e.kind, membership: m}
	k.open = append(k.open, id)
	k.imports[id] = imported{state, e}
}

// provisional reports whether a log begins with an imported state but has no entry that decides whether the cluster
// does.
func (k *checker) provisional(g *ghostLog) bool {
	if len(g.entries) != 1 {
		return false
	}
	_, is := k.imports[g.entries[0].id]
	return is
}

// hasObsoleteImport reports whether a node has only an import with which the cluster did not begin.
func (k *checker) hasObsoleteImport(n *node) bool {
	own := &n.ghost.mem
	return len(k.committed) > 0 && k.provisional(own) && own.entries[0].id != k.committed[0].id
}

// onUnconfirmedBeginning reports whether a node's log builds on a beginning that the cluster has not committed: the
// node led without committing anything, or followed such a leader. If the cluster begins differently, the node looks
// like one of another cluster, and is refused or stops.
func (k *checker) onUnconfirmedBeginning(n *node) bool {
	g := &n.ghost.mem
	return len(k.imports) > 0 && len(g.entries) > 1 && (len(k.committed) == 0 || g.entries[0].id != k.committed[0].id)
}

func (k *checker) onOtherBeginning(n *node) bool {
	return len(k.committed) > 0 && k.onUnconfirmedBeginning(n)
}

// cannotBegin reports whether the cluster can't begin. Either nodes that need each other have built on different
// beginnings, or the leader needs a node that has the greater import and waits for a snapshot of entries that can't be
// committed.
func (k *checker) cannotBegin() bool {
	first := codec.LogID{}
	if l := k.s.leader(); l != nil && l.out.Commit <= 1 {
		for _, n := range k.s.nodes {
			if own := &n.ghost.mem; k.provisional(own) && own.entries[0].id.Compare(l.ghost.mem.entries[0].id) > 0 {
				return true
			}
		}
	}
	for _, n := range k.s.nodes {
		if len(k.committed) > 0 || !k.onUnconfirmedBeginning(n) {
			continue
		}
		if own := n.ghost.mem.entries[0].id; first.IsZero() {
			first = own
		} else if own != first {
			return true
		}
	}
	return false
}

func (k *checker) wasImported(hash uint64) bool {
	for _, x := range k.imports {
		if x.hash == hash {
			return true
		}
	}
	return false
}

// begins records that the cluster has committed on an imported state, which all nodes must then have.
func (k *checker) begins(first codec.LogID) {
	if x, is := k.imports[first]; is && len(k.effects) == 0 {
		k.s.tracef("the cluster begins with the imported state %v", first)
		k.effects = append(k.effects, effect{1, x.hash})
	}
}
