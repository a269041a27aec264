package codec

import (
	"bytes"
	"errors"
	"testing"
)

// A node decodes some data before it knows whether the sender is a member. The cost must not exceed
// the size of the data.

// TestCompressedMembershipIsRefused uses a membership of a few kilobytes that would expand to 60
// MiB.
func TestCompressedMembershipIsRefused(t *testing.T) {
	t.Parallel()
	const raw = 60 << 20
	data := make([]byte, raw)
	body := AppendEntry(nil, data[:raw-4])
	for _, c := range []Compression{CompressionS2, CompressionZstd} {
		stored := Compress(nil, body, c)
		f := packed(t, c, stored, uint32(len(body)), 1)
		b := bytes.Clone(f.Bytes())
		b[1] = byte(EntryMembership)
		f, _, err := ReadFrame(reseal(b)) // a log would accept it
		if err != nil {
			t.Fatal(err)
		}
		m := Message{Kind: MessageAppend, Vote: Vote{Leader: LeaderID{Term: 9, Node: 9}, Committed: true}}
		wire := append(AppendMessage(nil, &m, len(f.Bytes())), f.Bytes()...)
		if p, _, err := ReadMessage(wire, len(wire)); !errors.Is(err, ErrCorrupt) || p.Body() != nil {
			t.Errorf("%v: %d bytes that unpack to %d: %v, want ErrCorrupt", c, len(wire), len(body), err)
		}
	}
}

// TestMembershipIsNeverCompressed requests compression, which peers would reject.
func TestMembershipIsNeverCompressed(t *testing.T) {
	t.Parallel()
	var nodes []Node
	for id := NodeID(1); id <= 100; id++ {
		nodes = append(nodes, Node{ID: id, Address: "node.example.org:7001"})
	}
	m := NewMembership(SeveralLeadersPerTerm, nodes...)
	spec := frameSpec{
		meta:    FrameMeta{First: 1, Count: 1, Kind: EntryMembership},
		entries: [][]byte{AppendMembership(nil, &m)}, compression: CompressionZstd,
	}
	f := spec.seal(t)
	if f.Compression() != CompressionNone {
		t.Errorf("sealed with compression %v", f.Compression())
	}
	wire := append(AppendMessage(nil, &Message{Kind: MessageAppend}, len(f.Bytes())), f.Bytes()...)
	if _, _, err := ReadMessage(wire, len(wire)); err != nil {
		t.Error(err)
	}
}

// BenchmarkReadLargestMembership checks that the time grows linearly with the number of voters.
func BenchmarkReadLargestMembership(b *testing.B) {
	var nodes []Node
	for id := NodeID(1); id <= MembershipNodesMax; id++ {
		nodes = append(nodes, Node{ID: id})
	}
	m := NewMembership(SeveralLeadersPerTerm, nodes...)
	for len(m.Configs) < MembershipConfigsMax {
		m.Configs = append(m.Configs, m.Configs[0])
	}
	encoded := AppendMembership(nil, &m)
	b.SetBytes(int64(len(encoded)))
	for b.Loop() {
		if _, _, err := ReadMembership(encoded); err != nil {
			b.Fatal(err)
		}
	}
}
