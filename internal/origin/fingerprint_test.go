package origin

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestGoldenHashes pins the values that released versions store and send. If one changed, an
// upgraded node would take its peers for another cluster.
func TestGoldenHashes(t *testing.T) {
	one := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})
	three := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2}, codec.Node{ID: 3})
	detailed := three.Clone()
	detailed.Level = 3
	detailed.Nodes[0] = codec.Node{ID: 1, Address: "a:1", Priority: 2, Incarnation: codec.Incarnation{1}, Data: "data"}

	for name, c := range map[string]struct {
		members           codec.Membership
		state             uint64
		initial, imported uint64
	}{
		"one voter":      {one, 1, 0xc5fdb263cec50789, 0xc5fdb263c7cfd01f},
		"three voters":   {three, 1, 0x877be04b250b806f, 0x877be04bc1979b93},
		"ignored fields": {detailed, 1, 0x877be04b250b806f, 0x877be04bc1979b93},
		"another state":  {three, 1 << 63, 0x877be04b250b806f, 0x877be04b012ba3e4},
	} {
		first := codec.MembershipRecord{ID: codec.LogID{Index: 1}, Membership: c.members}
		if got := Fingerprint(&first); got != c.initial {
			t.Errorf("%s: the fingerprint is %#x, want %#x", name, got, c.initial)
		}
		first.ID = FirstOfImport(&c.members, c.state)
		if got := Fingerprint(&first); got != c.imported {
			t.Errorf("%s: the fingerprint of the import is %#x, want %#x", name, got, c.imported)
		}
		if !SameMembers(c.initial, c.imported) {
			t.Errorf("%s: the import seems to have other members", name)
		}
	}
}
