package identity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/wal"
)

// slowPeers is a log that makes peers durable when the test says so.
type slowPeers struct {
	Log
	known map[codec.NodeID]codec.Incarnation
	done  []func(error)
}

func (p *slowPeers) Incarnation() codec.Incarnation { return codec.Incarnation{9} }

func (p *slowPeers) Peers() map[codec.NodeID]codec.Incarnation { return p.known }

func (p *slowPeers) RememberPeer(_ codec.NodeID, _ codec.Incarnation, done func(error)) {
	p.done = append(p.done, done)
}

func (p *slowPeers) flush() {
	for _, done := range p.done {
		done(nil)
	}
}

var one, two, three = codec.Node{ID: 1}, codec.Node{ID: 2}, codec.Node{ID: 3}

// open opens the metadata of a group whose members are the given nodes; none leaves it without a
// membership.
func open(r *Registry, group codec.GroupID, members ...codec.Node) *Metadata {
	b := r.Metadata(group, func(codec.NodeID) {})
	setMembers(b, members...)
	return b
}

func setMembers(b *Metadata, members ...codec.Node) (mismatched []codec.NodeID) {
	if len(members) == 0 {
		return b.SetMembers(nil)
	}
	m := codec.NewMembership(codec.OneLeaderPerTerm, members...)
	return b.SetMembers(&m)
}

// wantHeard checks which of the nodes 2 to 9 a group hears.
func wantHeard(t *testing.T, what string, b *Metadata, want ...codec.NodeID) {
	t.Helper()
	var heard []codec.NodeID
	for id := codec.NodeID(2); id < 10; id++ {
		if hears, _ := b.Trusts(id); hears {
			heard = append(heard, id)
		}
	}
	if !slices.Equal(heard, want) {
		t.Errorf("%s: group %d hears %v, want %v", what, b.group, heard, want)
	}
}

// mustVerify connects a node whose incarnation begins with its ID.
func mustVerify(t *testing.T, r *Registry, ids ...codec.NodeID) {
	t.Helper()
	for _, id := range ids {
		var disk codec.Incarnation
		binary.LittleEndian.PutUint64(disk[:], uint64(id))
		if err := r.Verify(id, disk); err != nil {
			t.Fatalf("node %d: %v", id, err)
		}
	}
}

// TestPeersAreKnownByTheirFirstIncarnation, once that is durable.
func TestPeersAreKnownByTheirFirstIncarnation(t *testing.T) {
	t.Parallel()
	var changed []codec.NodeID
	log := &slowPeers{}
	b := NewMetadata(1, log, func(id codec.NodeID) { changed = append(changed, id) })
	mustVerify(t, b.Registry(), 2, 2)
	if len(log.done) != 1 {
		t.Fatalf("a peer that connected twice was saved %d times", len(log.done))
	}
	wantHeard(t, "not durable", b)
	log.done[0](nil)
	wantHeard(t, "durable", b, 2)
	if !slices.Equal(changed, []codec.NodeID{2}) {
		t.Errorf("told of changes for %v, want node 2", changed)
	}
	var other *contract.IncarnationError
	if err := b.Registry().Verify(2, codec.Incarnation{7}); !errors.As(err, &other) || *other != (contract.IncarnationError{Node: 2, Seen: codec.Incarnation{2}, Got: codec.Incarnation{7}}) {
		t.Errorf("another incarnation: %v", err)
	}
	mustVerify(t, b.Registry(), 3)
	log.done[1](wal.ErrPoisoned)
	wantHeard(t, "the log failed to save node 3", b, 2)
	for id, says := range map[codec.NodeID]string{1: "peer claims to be node 1, which is this node", 0: "without a node ID"} {
		if err := b.Registry().Verify(id, codec.Incarnation{2}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("node %d: %v, want an error that says %q", id, err, says)
		}
	}
	if err := b.Registry().Verify(4, codec.Incarnation{}); err == nil {
		t.Error("a peer without an incarnation was accepted")
	}
	for id := codec.NodeID(10); b.registry.numSaved() < savedMax; id++ {
		mustVerify(t, b.Registry(), id)
	}
	written := len(log.done)
	if mustVerify(t, b.Registry(), 1<<40); len(log.done) != written {
		t.Errorf("one ID more than the limit was saved")
	}
	setMembers(b, one, two, codec.Node{ID: 1 << 40})
	if _, saving := b.Trusts(1 << 40); !saving {
		t.Error("a new member is not saved, because the limit of others is reached")
	}
	again := NewMetadata(1, &slowPeers{known: map[codec.NodeID]codec.Incarnation{2: {2}}}, nil)
	if err := again.Registry().Verify(2, codec.Incarnation{7}); !errors.As(err, &other) {
		t.Errorf("another incarnation after a restart: %v", err)
	}
}

// TestUnknownPeersAreAccepted: an unknown peer may be a member that this node does not know yet,
// however many came before. Their number in memory is bounded, and nothing about them is saved.
func TestUnknownPeersAreAccepted(t *testing.T) {
	t.Parallel()
	log := &slowPeers{}
	b := open(NewRegistry(1, log), 1, one, two)
	const first, count = 100, 3 * UnknownPeersMax
	for id := codec.NodeID(first); id < first+count; id++ {
		mustVerify(t, b.Registry(), id)
		if hears, _ := b.Trusts(id); !hears {
			t.Fatalf("unknown peer %d is not heard", id)
		}
		if kept := len(b.Nodes()); kept > 1+UnknownPeersMax {
			t.Fatalf("%d nodes are kept", kept)
		}
	}
	if len(log.done) != 0 {
		t.Errorf("%d saved", len(log.done))
	}
	if err := b.Registry().Verify(first+count-1, codec.Incarnation{2}); !errors.As(err, new(*contract.IncarnationError)) {
		t.Errorf("an unknown peer with another incarnation: %v", err)
	}
}

// TestUnknownPeerBecomesAMember: from then on its messages count, so its incarnation is saved
// first, unless the membership has it.
func TestUnknownPeerBecomesAMember(t *testing.T) {
	t.Parallel()
	log := &slowPeers{}
	r := NewRegistry(1, log)
	b, second := open(r, 1, one, two), open(r, 2, one, two)
	mustVerify(t, r, 3, 4, 5)
	wantHeard(t, "unknown", b, 3, 4, 5)
	members := []codec.Node{one, two, three, {ID: 4, Incarnation: codec.Incarnation{4}}, {ID: 5, Incarnation: codec.Incarnation{2}}}
	if mismatched := setMembers(b, members...); !slices.Equal(mismatched, []codec.NodeID{5}) {
		t.Errorf("mismatched %v, want node 5", mismatched)
	}
	wantHeard(t, "members", b, 4)
	if _, saving := b.Trusts(3); !saving || len(log.done) != 2 {
		t.Errorf("node 3 will be heard: %v; %d saved, want nodes 3 and 4", saving, len(log.done))
	}
	setMembers(second, one, two, three)
	wantHeard(t, "a member of another group, too", second, 4, 5)
	log.flush()
	wantHeard(t, "durable", b, 3, 4)
	wantHeard(t, "durable", second, 3, 4, 5)
	if setMembers(b, members...); len(log.done) != 2 {
		t.Error("saved twice")
	}
}

// TestMembershipNamesIncarnations: they hold for nodes that have never met the member, and override
// what a node has seen.
func TestMembershipNamesIncarnations(t *testing.T) {
	t.Parallel()
	first, second := codec.Incarnation{1}, codec.Incarnation{2}
	b := NewMetadata(1, &slowPeers{known: map[codec.NodeID]codec.Incarnation{3: second}}, func(codec.NodeID) {})
	if mismatched := setMembers(b, one, codec.Node{ID: 2, Incarnation: first}, codec.Node{ID: 3, Incarnation: first}); !slices.Equal(mismatched, []codec.NodeID{3}) {
		t.Fatalf("mismatched %v, want node 3, which was known by another incarnation", mismatched)
	}
	for id := codec.NodeID(2); id <= 3; id++ {
		var other *contract.IncarnationError
		if err := b.Registry().Verify(id, second); !errors.As(err, &other) || *other != (contract.IncarnationError{Node: id, Seen: first, Got: second}) {
			t.Errorf("node %d with another disk: %v", id, err)
		}
		if err := b.Registry().Verify(id, first); err != nil {
			t.Errorf("node %d with its own disk: %v", id, err)
		}
	}
	wantHeard(t, "with their own disks", b, 2, 3)
}

// TestNewDiskStartsWithoutHistory: what is known about a node does not apply to a new data
// directory in the membership.
func TestNewDiskStartsWithoutHistory(t *testing.T) {
	t.Parallel()
	now := codec.Incarnation{7}
	b := open(NewRegistry(1, &slowPeers{known: map[codec.NodeID]codec.Incarnation{2: {2}}}), 1, one, two)
	b.SaveEpoch(2, control.Epoch{Number: 7})
	if b.Registry().Verify(2, now) == nil {
		t.Fatal("another disk was let in")
	}
	setMembers(b, one, codec.Node{ID: 2, Incarnation: now})
	if err := b.Registry().Verify(2, now); err != nil {
		t.Fatal(err)
	}
	if run := b.Epoch(2); run != (control.Epoch{}) {
		t.Errorf("%+v is remembered of a disk that was never seen", run)
	}
}

// TestOldDiskBecomesDurableLate: that must not count for the one that the membership has named
// since.
func TestOldDiskBecomesDurableLate(t *testing.T) {
	t.Parallel()
	log, now := &slowPeers{}, codec.Incarnation{7}
	b := open(NewRegistry(1, log), 1, one, two)
	mustVerify(t, b.Registry(), 2)
	if b.Registry().Verify(2, now) == nil {
		t.Fatal("another disk was let in")
	}
	setMembers(b, one, codec.Node{ID: 2, Incarnation: now})
	if err := b.Registry().Verify(2, now); err != nil {
		t.Fatal(err)
	}
	setMembers(b, one, two)
	log.done[0](nil)
	wantHeard(t, "the old incarnation is durable", b)
	log.done[1](nil)
	wantHeard(t, "the new incarnation is durable", b, 2)
}

// TestMembershipOfOneGroupLeavesTheOthers: it must not take a peer from them, nor let in another
// data directory whose messages they would count.
func TestMembershipOfOneGroupLeavesTheOthers(t *testing.T) {
	t.Parallel()
	theirs, ours := codec.Incarnation{1}, codec.Incarnation{2}
	r := NewRegistry(1, wal.NewMemory())
	first, second := open(r, 1, one, two), open(r, 2, one, two)
	mustVerify(t, r, 2)
	if mismatched := setMembers(second, one, codec.Node{ID: 2, Incarnation: theirs}); !slices.Equal(mismatched, []codec.NodeID{2}) {
		t.Errorf("group 2 is told of %v, want node 2", mismatched)
	}
	if mismatched := setMembers(first, one, two); len(mismatched) != 0 {
		t.Errorf("group 1 distrusts %v because of the other group's membership", mismatched)
	}
	if err := r.Verify(2, ours); err != nil || first.OtherDisk(2) != nil || second.OtherDisk(2) == nil {
		t.Errorf("the peer of group 1: %v; another one for group 1: %v, for group 2: %v", err, first.OtherDisk(2), second.OtherDisk(2))
	}
	var other *contract.IncarnationError
	if err := r.Verify(2, theirs); !errors.As(err, &other) || other.Seen != ours {
		t.Errorf("another data directory of a member of group 1, which group 2 names: %v", err)
	}
	wantHeard(t, "named with another incarnation", second)
	setMembers(first, one, three)
	if err := r.Verify(2, theirs); err != nil {
		t.Errorf("the member of group 2, once group 1 has no use for the other: %v", err)
	}
	wantHeard(t, "its own member", second, 2)
}

// TestEmptyDiskOfAnotherGroupsMember: a group that does not have the member would let in any data
// directory, whose messages the other group would count.
func TestEmptyDiskOfAnotherGroupsMember(t *testing.T) {
	t.Parallel()
	r := NewRegistry(1, wal.NewMemory())
	open(r, 1, one, three)
	second := open(r, 2, one, codec.Node{ID: 2, Incarnation: codec.Incarnation{2}})
	if err := r.Verify(2, codec.Incarnation{7}); !errors.As(err, new(*contract.IncarnationError)) {
		t.Errorf("an empty disk: %v", err)
	}
	if second.OtherDisk(2) == nil {
		t.Error("its group does not know why")
	}
	if err := r.Verify(2, codec.Incarnation{2}); err != nil || second.OtherDisk(2) != nil {
		t.Errorf("its own disk: %v, %v", err, second.OtherDisk(2))
	}
}

// recorded is a log that keeps records as they are.
type recorded map[codec.NodeID]codec.Incarnation

func (recorded) Incarnation() codec.Incarnation { return codec.Incarnation{9, 8, 7} }

func (r recorded) Peers() map[codec.NodeID]codec.Incarnation { return maps.Clone(r) }

func (r recorded) RememberPeer(id codec.NodeID, record codec.Incarnation, done func(error)) {
	r[id] = record
	done(nil)
}

// TestRecordsOfTheFirstGroup: every released version reads them.
func TestRecordsOfTheFirstGroup(t *testing.T) {
	t.Parallel()
	log := recorded{}
	use := func(b *Metadata) {
		b.Registry().SetLocator(func(codec.Node, string) (_, _ string) { return "10.0.0.9:7001", "10.0.0.9:7001" })
		if err := b.Registry().Verify(2, codec.Incarnation{1, 2, 3}); err != nil {
			t.Fatal(err)
		}
		b.SaveEpoch(1, control.Epoch{Number: 5, Nonce: 6, Previous: 7})
		b.SaveEpoch(2, control.Epoch{Number: 3, Nonce: 4, Term: 5, Index: 6, Previous: 7})
		b.Registry().Locate(codec.Node{ID: 2, Address: "10.0.0.2:7001"})
		b.SaveFingerprint(1 << 60)
	}
	use(NewMetadata(1, log, func(codec.NodeID) {}))
	want := map[codec.NodeID]string{
		2:                    "01020300000000000000000000000000",
		10945555033643174342: "00000000000000000000000000000000",
		12600018056630171340: "05000000060009080700000000000000",
		15976664076405566872: "05000000000000000600000000000000",
		14239511310149659139: "03000000040001020700000000000000",
		15920746639586646254: "2e302e393a3730303100000000000000",
		16574164978284110587: "0d0001020000000008d7d3ee31302e30",
		0:                    "00000000000000100000000000000000",
	}
	check := func(what string) {
		t.Helper()
		for id, record := range want {
			if got := fmt.Sprintf("%x", [16]byte(log[id])); got != record {
				t.Errorf("%s: record %d is %s, want %s", what, id, got, record)
			}
		}
	}
	if check("alone"); len(log) != len(want) {
		t.Errorf("%d records, want %d", len(log), len(want))
	}
	r := NewRegistry(1, log)
	use(r.Metadata(2, func(codec.NodeID) {}))
	r.Forget(2)
	check("beside another group")
}

// TestGroupsHaveRecordsOfTheirOwn, which survive a restart until the group is forgotten.
func TestGroupsHaveRecordsOfTheirOwn(t *testing.T) {
	t.Parallel()
	log := recorded{}
	run := func(group codec.GroupID, id codec.NodeID) control.Epoch {
		n := uint64(group)<<8 | uint64(id)
		return control.Epoch{Number: uint32(n), Nonce: uint16(n + 1), Term: codec.Term(1<<47 + n&0xffffff), Index: codec.Index(1<<46 + n&0xffffff), Previous: control.PreviousMax - n&0xffffff}
	}
	groups := []codec.GroupID{1, 2, 3, 1<<62 + 1}
	r := NewRegistry(1, log)
	for _, group := range groups {
		b := r.Metadata(group, func(codec.NodeID) {})
		mustVerify(t, r, 2, 3)
		for id := codec.NodeID(1); id <= 3; id++ {
			b.SaveEpoch(id, run(group, id))
		}
		b.SaveFingerprint(uint64(group) + 5)
	}
	for _, removed := range append([]codec.GroupID{0}, groups...) {
		r = NewRegistry(1, log)
		if removed != 0 {
			r.Forget(removed)
			groups = slices.DeleteFunc(slices.Clone(groups), func(g codec.GroupID) bool { return g == removed })
			own, peer, want := r.Metadata(removed, nil).Epoch(1), r.Metadata(removed, nil).Epoch(2), run(removed, 1)
			if r.Metadata(removed, nil).Fingerprint() != 0 || own.Number != want.Number || own.Nonce != want.Nonce || peer != (control.Epoch{}) {
				t.Errorf("group %d is remembered: runs %+v and %+v", removed, own, peer)
			}
			r = NewRegistry(1, log)
		}
		for _, group := range groups {
			b := r.Metadata(group, nil)
			wantHeard(t, "restarted", b, 2, 3)
			if got, want := b.Fingerprint(), uint64(group)+5; got != want {
				t.Errorf("without group %d: the fingerprint of group %d is %d, want %d", removed, group, got, want)
			}
			for id := codec.NodeID(1); id <= 3; id++ {
				if got, want := b.Epoch(id), run(group, id); got != want {
					t.Errorf("without group %d: group %d remembers %+v of node %d, want %+v", removed, group, got, id, want)
				}
			}
		}
	}
}
