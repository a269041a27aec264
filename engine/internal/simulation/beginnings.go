package simulation

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Usually one node or each voter is initialized with the first membership. In some seeds a few
// voters start with an exported state of another cluster: all with the same one, or with two, which
// often have the same index. The others are initialized with the same membership or wait. All start
// in random order. An import begins at the index of its export, or at index 1 if a version up to
// 0.9 has made it.
//
// The first commit decides which state the cluster has. A node that has built on another one may be
// refused or stop. A run is given up if the cluster can't begin because of that.

// beginning is what a node's program does with an empty directory.
type beginning uint8

const (
	waits       beginning = iota // waits for a leader
	initializes                  // initializes the group
	imports                      // imports an exported state into the directory
)

// imported is a state with which a cluster may begin.
type imported struct {
	hash uint64
	// entries stand for the state in a ghost log. The first has the membership, and a log id that
	// no other import has.
	entries []ghostEntry
}

func (x imported) last() codec.LogID { return x.entries[len(x.entries)-1].id }

// export is a state of another cluster.
type export struct {
	hash uint64
	last codec.LogID
}

// importsMax is the number of different exports.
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
	// If two election quorums can be disjoint, two beginnings could both get followers without any
	// commit.
	alike := len(m.Configs) > 1 || m.Configs[0].Quorum.Kind != codec.QuorumMajority
	ages := 1 + r.IntN(importsMax)
	if alike {
		ages = 1
	}
	exports := make([]export, ages)
	for i := range exports {
		term := []codec.Term{1, 2, 3, 2 * consensus.RecoveryTerms}[r.IntN(4)] // the last is that of a recovered cluster
		exports[i] = export{r.Uint64() | 1, codec.LogID{Leader: codec.LeaderID{Term: term, Node: 1}, Index: 2 + codec.Index(r.IntN(40))}}
		if r.IntN(2) == 0 {
			exports[i].last.Index = exports[0].last.Index
		}
	}
	forms := []importForm{atExport}
	switch how := r.IntN(8); {
	case how < 2:
		forms = []importForm{atIndex1}
	case how == 2 && !alike:
		forms = []importForm{atExport, atIndex1}
	}
	voters := slices.DeleteFunc(slices.Clone(m.Configs[0].Voters), func(id codec.NodeID) bool { return s.node(id).witness })
	first := r.IntN(len(voters))
	for i, id := range voters {
		n := s.node(id)
		switch how := r.IntN(4); {
		case i == first || how < 2:
			s.faults.count(ClassImport)
			n.begins = imports
			if err := s.importAt(n, exports[r.IntN(ages)], forms[r.IntN(len(forms))], r); err != nil {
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

// importForm says where the log of an import begins.
type importForm uint8

const (
	atExport importForm = iota // at the index of the export
	atIndex1                   // as versions up to 0.9 wrote it
)

// open writes the export, and opens it.
func (e export) open(group codec.GroupID, m codec.Membership) (*snapshot.Reader, error) {
	const folder, exported = "old", "exported"
	disk := vfs.NewMem()
	store, err := snapshot.Open(snapshot.Config{FS: disk, Dir: folder, Cluster: "old", Group: group})
	if err != nil {
		return nil, err
	}
	w, err := store.Create(snapshot.Meta{Base: codec.LogBase{ID: e.last, Membership: codec.MembershipRecord{ID: codec.LogID{Index: 1}, Membership: m}}})
	if err != nil {
		return nil, err
	}
	if _, err := w.Write((&source{hash: e.hash}).bytes()); err != nil {
		return nil, err
	}
	info, err := w.Commit()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(store.Export(info, disk, exported), store.Close()); err != nil {
		return nil, err
	}
	return snapshot.OpenExport(disk, exported)
}

// importAt imports an export into a node's directory. The snapshot and the vote are those of
// package engine.
func (s *run) importAt(n *node, e export, form importForm, r *rand.Rand) (err error) {
	m := s.shape.membership.Clone()
	from, err := e.open(s.id, m)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	var meta snapshot.Meta
	last := origin.Import(e.last.Index)
	if form == atIndex1 {
		sum := from.Info().Hash
		last = origin.FirstOfImport(&m, binary.LittleEndian.Uint64(sum[:]))
		meta.Base = codec.LogBase{ID: last, Membership: codec.MembershipRecord{ID: last, Membership: m}}
	} else {
		if meta, err = snapshots.Imported(from, m); err != nil {
			return err
		}
		if err := n.writeFirstVote(origin.ImportVote(e.last)); err != nil {
			return err
		}
	}
	if meta.Base.ID != last {
		s.violate("an export up to %v is imported as %v, want %v", e.last, meta.Base.ID, last)
	}
	s.check.mayBegin(&meta.Base, e.hash)
	return snapshots.WriteImport(snapshot.Config{
		FS: n.disk.mem, Dir: n.snaps.folder(), Cluster: clusterID, Group: s.id, Keep: 1 + r.IntN(3), Compression: s.shape.compression, ChunkBytes: s.shape.pieceBytes,
	}, meta, from)
}

// writeFirstVote makes the log of a node that has not run yet, with only a vote.
func (n *node) writeFirstVote(vote codec.Vote) error {
	cfg := n.storageConfig(n.disk.mem)
	log, err := wal.OpenSimulation(cfg.WAL, cfg.Simulation)
	if err != nil {
		return err
	}
	group, _, err := log.Group(n.s.id, func(uint64, error) {})
	if err == nil {
		group.Submit(&codec.LogWrite{Seq: 1, HasVote: true, Vote: vote})
		n.ghost.mem.vote, n.ghost.disk.vote = vote, vote
	}
	return errors.Join(err, log.Close())
}

// mayBegin records an imported state with which the cluster may begin. The log id of its membership
// must be unique.
func (k *checker) mayBegin(base *codec.LogBase, state uint64) {
	first := base.Membership.ID
	e := ghostEntry{id: first, kind: codec.EntryMembership, chain: mix(mix(uint64(first.Leader.Node), state), 1)}
	if x, ok := k.imports[first]; ok && (x.hash != state || x.last() != base.ID) {
		k.s.violate("two different imports begin with %v", first)
	}
	k.pasts[first] = past{chain: e.chain, kind: e.kind, membership: &base.Membership.Membership}
	k.open = append(k.open, first)
	x := imported{state, []ghostEntry{e}}
	for e.id.Index < base.ID.Index { // no node has these entries, but ghost logs have no gaps
		e.id.Index++
		e.kind, e.chain = codec.EntryBlank, mix(e.chain, uint64(e.id.Index))
		x.entries = append(x.entries, e)
	}
	x.entries[len(x.entries)-1].id = base.ID
	k.imports[first] = x
}

// importsAt returns the number of different imports for which a log id stands.
func (k *checker) importsAt(id codec.LogID) (count int) {
	for _, x := range k.imports {
		if x.last() == id {
			count++
		}
	}
	return count
}

func (k *checker) isImport(id codec.LogID) bool { return k.importsAt(id) > 0 }

// importedUpTo returns the index of the import with which a log begins, or 0.
func (k *checker) importedUpTo(g *ghostLog) codec.Index {
	if len(g.entries) == 0 {
		return 0
	}
	return codec.Index(len(k.imports[g.entries[0].id].entries))
}

// provisional reports whether a log begins with an imported state but has no entry that decides
// whether the cluster does.
func (k *checker) provisional(g *ghostLog) bool {
	return len(g.entries) > 0 && g.last().Index == k.importedUpTo(g)
}

// hasObsoleteImport reports whether a node has only an import with which the cluster did not begin.
func (k *checker) hasObsoleteImport(n *node) bool {
	own := &n.ghost.mem
	return len(k.committed) > 0 && k.provisional(own) && own.entries[0].id != k.committed[0].id
}

// onUnconfirmedBeginning reports whether a node's log builds on a beginning that the cluster has
// not committed: the node led without committing anything, or followed such a leader. If the
// cluster begins differently, the node looks like one of another cluster, and is refused or stops.
func (k *checker) onUnconfirmedBeginning(n *node) bool {
	g := &n.ghost.mem
	return len(k.imports) > 0 && len(g.entries) > 1 && !k.provisional(g) && (len(k.committed) == 0 || g.entries[0].id != k.committed[0].id)
}

// keepsImport reports whether a node has only an import that a leader with another first entry may
// be unable to replace. If the log on disk begins there, that takes a higher index. Otherwise it
// takes an import that is at least as late, or any committed entry.
func (k *checker) keepsImport(n *node, first codec.LogID) bool {
	own := &n.ghost.mem
	if !k.provisional(own) || own.entries[0].id == first || len(own.entries) == 1 {
		return false
	}
	theirs := len(k.imports[first].entries)
	if n.ghost.unwritten {
		return len(k.committed) == 0 && len(own.entries) > theirs
	}
	return len(own.entries) >= theirs
}

// lastingIndex returns the index that all of a node's later snapshots reach, once it has this one.
// An import may give way to a lower index.
func lastingIndex(snapshot codec.LogID) codec.Index {
	if origin.IsImport(snapshot) {
		return 1
	}
	return snapshot.Index
}

// noteBeginning records the first entry of a node's log.
func (k *checker) noteBeginning(n *node) {
	if own := n.ghost.mem.entries; len(own) > 0 && !slices.Contains(n.firsts, own[0].id) {
		n.firsts = append(n.firsts, own[0].id)
	}
}

// beganApart reports whether two nodes have had different first entries, one of them that of an
// import beyond index 1.
func (k *checker) beganApart(a, b *node) bool {
	for _, ours := range a.firsts {
		for _, theirs := range b.firsts {
			if ours != theirs && max(len(k.imports[ours].entries), len(k.imports[theirs].entries)) > 1 {
				return true
			}
		}
	}
	return false
}

// needsKeptImport reports whether no node can commit the first entry without a node that keeps
// another import.
func (k *checker) needsKeptImport() bool {
	if len(k.committed) > 0 {
		return false
	}
	found := false
	for _, l := range k.s.nodes {
		if len(l.ghost.mem.entries) == 0 {
			continue
		}
		first := l.ghost.mem.entries[0].id
		// A node that is lost, or has entries on another beginning, can't stand in for such a node.
		available := func(id codec.NodeID) bool {
			n := k.s.node(id)
			return !n.lost() && (!k.onUnconfirmedBeginning(n) || n.ghost.mem.entries[0].id == first)
		}
		follows := func(id codec.NodeID) bool { return available(id) && !k.keepsImport(k.s.node(id), first) }
		if m := &k.s.shape.membership; !hasQuorums(m, follows) {
			found = found || hasQuorums(m, available)
		} else if !l.witness && !l.lost() {
			return false
		}
	}
	return found
}

func (k *checker) onOtherBeginning(n *node) bool {
	return len(k.committed) > 0 && (k.onUnconfirmedBeginning(n) || k.keepsImport(n, k.committed[0].id))
}

// cannotBegin reports whether the cluster can't begin. Either nodes that need each other have built
// on different beginnings, or the leader needs a node that has the greater import and waits for a
// snapshot of entries that can't be committed.
func (k *checker) cannotBegin() bool {
	first := codec.LogID{}
	if l := k.s.leader(); l != nil && l.out.Commit <= 1 {
		for _, n := range k.s.nodes {
			if own := &n.ghost.mem; len(own.entries) == 1 && k.provisional(own) && own.entries[0].id.Compare(l.ghost.mem.entries[0].id) > 0 {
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

// hasOnlyImport reports whether a node's state machine has an imported state, and no entry after it
// was applied.
func (k *checker) hasOnlyImport(n *node) bool {
	for _, x := range k.imports {
		if n.machine.index == 1 && n.machine.hash == x.hash && n.appliedTo() == x.last().Index {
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

// begins records that the cluster has committed on an imported state, which all nodes must then
// have.
func (k *checker) begins(first codec.LogID) {
	if x, is := k.imports[first]; is && len(k.effects) == 0 {
		k.s.tracef("the cluster begins with the imported state %v", first)
		k.effects = append(k.effects, effect{1, x.hash})
	}
}
