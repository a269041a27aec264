package host

import (
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/wal"
)

// wire is a transport that is driven by the test.
type wire struct {
	contract.Transport
	link  codec.Link
	peers []codec.Node
}

func (w *wire) Start(link codec.Link) error { w.link = link; return nil }
func (w *wire) SetPeers(peers []codec.Node) { w.peers = peers }

// member records what a group is told.
type member struct {
	transport *Transport
	got       []uint64 // streams of the packets
	downs     []codec.NodeID
	refused   int
}

func open(t *testing.T, n *Network, group codec.GroupID, peers ...codec.Node) *member {
	t.Helper()
	m := &member{transport: n.Group(group)}
	if err := m.transport.Start(codec.Link{
		Deliver: func(packets []codec.Packet) {
			for _, p := range packets {
				m.got = append(m.got, p.Message.Stream)
			}
		},
		Down:    func(peer codec.NodeID, _ codec.Lane) { m.downs = append(m.downs, peer) },
		Refused: func(codec.NodeID, codec.Handshake) { m.refused++ },
	}); err != nil {
		t.Fatal(err)
	}
	m.transport.SetPeers(peers)
	return m
}

// Each group gets its own packets, in order, and all hear of lost connections. A closed one hears
// nothing.
func TestPacketsReachTheirGroup(t *testing.T) {
	t.Parallel()
	w := &wire{}
	n := NewNetwork(w)
	if err := n.Start(codec.Link{}); err != nil {
		t.Fatal(err)
	}
	one, two := open(t, n, 1), open(t, n, 2)
	packets := func() (all []codec.Packet) {
		for i, group := range []codec.GroupID{1, 2, 2, 7, 1, 1 << 63, 1<<63 | 2, 1} {
			all = append(all, codec.Packet{Node: 9, Message: codec.Message{Group: group, Stream: uint64(i)}})
		}
		return all
	}
	w.link.Deliver(packets())
	w.link.Down(9, codec.LaneAppend)
	w.link.Refused(9, codec.Handshake{})
	if want := []uint64{0, 4, 7}; !slices.Equal(one.got, want) {
		t.Errorf("group 1 got packets %v, want %v", one.got, want)
	}
	if want := []uint64{1, 2, 6}; !slices.Equal(two.got, want) {
		t.Errorf("group 2 got packets %v, want %v", two.got, want)
	}
	if strays := n.Strays(); strays != 2 {
		t.Errorf("%d strays, want 2: those of groups 7 and 0", strays)
	}
	if !slices.Equal(one.downs, []codec.NodeID{9}) || !slices.Equal(two.downs, []codec.NodeID{9}) || one.refused != 1 || two.refused != 1 {
		t.Errorf("groups heard of lost connections to %v and %v, and of %d and %d refusals", one.downs, two.downs, one.refused, two.refused)
	}
	w.link.GroupDown(8, codec.LaneAppend, 1<<63|2)
	w.link.GroupDown(8, codec.LaneAppend, 7)
	if !slices.Equal(one.downs, []codec.NodeID{9}) || !slices.Equal(two.downs, []codec.NodeID{9, 8}) {
		t.Errorf("group 2 lost packets to node 8; groups 1 and 2 heard of %v and %v", one.downs, two.downs)
	}
	if err := n.Group(2).Start(codec.Link{Deliver: func([]codec.Packet) {}, Down: func(codec.NodeID, codec.Lane) {}}); !errors.Is(err, ErrOpen) {
		t.Errorf("group 2 opened again: %v, want ErrOpen", err)
	}
	if err := two.transport.Close(); err != nil {
		t.Fatal(err)
	}
	w.link.Deliver(packets())
	w.link.Down(9, codec.LaneAppend)
	if len(two.got) != 3 || len(two.downs) != 2 || len(one.got) != 6 || n.Strays() != 7 {
		t.Errorf("after group 2 was closed, it got %v and %v, group 1 %v; %d strays", two.got, two.downs, one.got, n.Strays())
	}
	again := open(t, n, 2)
	w.link.Deliver(packets())
	if len(again.got) != 3 {
		t.Errorf("group 2 opened again got %v", again.got)
	}
}

// The transport is connected to the peers of all groups, at the address that was told last.
func TestPeersOfAllGroups(t *testing.T) {
	t.Parallel()
	w := &wire{}
	n := NewNetwork(w)
	a, b := codec.Node{ID: 2, Address: "a"}, codec.Node{ID: 3, Address: "b"}
	moved := codec.Node{ID: 2, Address: "moved"}
	check := func(after string, want ...codec.Node) {
		t.Helper()
		if !slices.Equal(w.peers, want) {
			t.Errorf("%s: connected to %v, want %v", after, w.peers, want)
		}
	}
	one := open(t, n, 1, a)
	check("one group", a)
	two := open(t, n, 2, moved, b)
	check("another group", moved, b)
	one.transport.SetPeers([]codec.Node{a})
	check("the first group again", a, b)
	for range 20 {
		if err := open(t, n, 3, b).transport.Close(); err != nil {
			t.Fatal(err)
		}
		check("a group without that peer came and went", a, b)
	}
	if err := two.transport.Close(); err != nil {
		t.Fatal(err)
	}
	check("the second group was closed", a)
}

// Closing the log of a group leaves that of others open.
func TestLogsAreClosedOneByOne(t *testing.T) {
	t.Parallel()
	shared := memory{wal.NewMemory()}
	flushed := map[codec.GroupID]uint64{}
	write := func(l *Log, group codec.GroupID) contract.GroupLog {
		t.Helper()
		g, _, err := l.Group(group, func(seq uint64, err error) { flushed[group] = seq })
		if err != nil {
			t.Fatal(err)
		}
		g.Submit(&codec.LogWrite{Seq: 1, HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: 1, Node: 1}}})
		return g
	}
	one, two := NewLog(shared), NewLog(shared)
	write(one, 1)
	other := write(two, 2)
	if err := one.Close(); err != nil {
		t.Fatal(err)
	}
	other.Submit(&codec.LogWrite{Seq: 2, HasVote: true, Vote: codec.Vote{Leader: codec.LeaderID{Term: 2, Node: 1}}})
	if flushed[1] != 1 || flushed[2] != 2 {
		t.Errorf("groups have flushed %v, want 1 and 2 writes", flushed)
	}
}

type memory struct{ *wal.Memory }

func (m memory) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	return m.Memory.Group(id, flushed)
}

// A delivery may have found its group just before Close. It either ends first, or doesn't happen.
func TestNothingIsDeliveredAfterClose(t *testing.T) {
	t.Parallel()
	part := open(t, NewNetwork(&wire{}), 1).transport
	part.tell(func(*codec.Link) {
		if part.gate.TryLock() {
			t.Fatal("Close would not wait for this delivery")
		}
	})
	if err := part.Close(); err != nil {
		t.Fatal(err)
	}
	part.tell(func(*codec.Link) { t.Error("a closed group got a delivery") })
}
