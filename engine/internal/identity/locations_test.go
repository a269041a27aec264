package identity

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// TestLocationsSurviveARestart, whatever the addresses.
func TestLocationsSurviveARestart(t *testing.T) {
	t.Parallel()
	log, disk := wal.NewMemory(), codec.Incarnation{2, 2}
	open := func() *Metadata {
		b := NewMetadata(1, log, func(codec.NodeID) {})
		if err := b.Registry().Verify(2, disk); err != nil {
			t.Fatal(err)
		}
		return b
	}
	name := strings.Repeat("a-long-name.", 20) + "example:7001"
	for _, address := range []string{"10.0.0.9:7001", name[len(name)-codec.AddressBytesMax+3:], "[fd00::9]:7001", "a:1", "10.0.0.10:7001"} {
		b := open()
		b.Registry().SetLocator(func(codec.Node, string) (_, _ string) { return address, address })
		b.Registry().Locate(codec.Node{ID: 2, Address: "10.0.0.2:7001"})
		b = open()
		var last string
		b.Registry().SetLocator(func(_ codec.Node, at string) (_, _ string) { last = at; return })
		if b.Registry().Locate(codec.Node{ID: 2, Address: "10.0.0.2:7001"}); last != address {
			t.Errorf("after a restart it looks at %q, want %q", last, address)
		}
		if known := b.Nodes(); !slices.Equal(known, []codec.NodeID{1, 2}) {
			t.Errorf("it knows nodes %v, want node 2 and itself", known)
		}
	}
}

// TestInvalidLocations: incomplete records, and records of another data directory, are ignored.
func TestInvalidLocations(t *testing.T) {
	t.Parallel()
	disk := codec.Incarnation{2, 2}
	written := wal.NewMemory()
	b := NewMetadata(1, written, func(codec.NodeID) {})
	if err := b.Registry().Verify(2, disk); err != nil {
		t.Fatal(err)
	}
	b.Registry().SetLocator(func(codec.Node, string) (_, _ string) { return "10.0.0.9:7001", "10.0.0.9:7001" })
	b.Registry().Locate(codec.Node{ID: 2, Address: "10.0.0.2:7001"})
	for what, change := range map[string]func(map[codec.NodeID]codec.Incarnation){
		"a rest that is lost": func(known map[codec.NodeID]codec.Incarnation) {
			delete(known, codec.NodeID(keyOf(codec.NodeID(2), kindAddress+1)))
		},
		"a rest that is older": func(known map[codec.NodeID]codec.Incarnation) {
			known[codec.NodeID(keyOf(codec.NodeID(2), kindAddress+1))] = codec.Incarnation{'x'}
		},
		"another disk of the id": func(known map[codec.NodeID]codec.Incarnation) { known[2] = codec.Incarnation{3} },
	} {
		known := maps.Clone(written.Peers())
		change(known)
		b := NewMetadata(1, &slowPeers{known: known}, func(codec.NodeID) {})
		b.Registry().SetLocator(func(_ codec.Node, last string) (_, _ string) {
			if last != "" {
				t.Errorf("%s: node 2 was last at %q", what, last)
			}
			return
		})
		b.Registry().Locate(codec.Node{ID: 2, Address: "10.0.0.2:7001"})
	}
}

// TestMovedMemberOfManyGroups: each group's leader corrects its membership, and the log gets no
// record for each look.
func TestMovedMemberOfManyGroups(t *testing.T) {
	t.Parallel()
	log, at := &slowPeers{}, "10.0.0.2:7001"
	r := NewRegistry(1, log)
	r.SetLocator(func(codec.Node, string) (_, _ string) { return at, at })
	var addresses []string
	for group := range codec.GroupID(3) {
		open(r, group+1, one, two)
		addresses = append(addresses, at)
	}
	if err := r.Verify(2, codec.Incarnation{2}); err != nil {
		t.Fatal(err)
	}
	look := func(i int) (moved bool) {
		_, moved = r.Locate(codec.Node{ID: 2, Address: addresses[i]})
		return moved
	}
	for _, next := range []string{at, "10.0.0.3:7001", "10.0.0.4:7001"} {
		moves := next != at
		at = next
		for i := range addresses { // one after the other
			if moved := look(i); moved != moves {
				t.Errorf("group %d: moved to %s is %v, want %v", i+1, at, moved, moves)
			}
			addresses[i] = at
			look(i)
		}
		written := len(log.done)
		for i := range addresses {
			look(i)
		}
		if len(log.done) != written {
			t.Errorf("%d records for nothing new", len(log.done)-written)
		}
	}
	addresses[1] = "proxy:7001"
	look(1)
	written := len(log.done)
	for i := range 2 * len(addresses) {
		if moved := look(i % len(addresses)); moved {
			t.Error("an address that the member never named is corrected")
		}
	}
	if len(log.done) != written {
		t.Errorf("%d records while the memberships differ", len(log.done)-written)
	}
}
