package consensus

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// Commands for snapshots and reads. A requested snapshot waits until carry delivers it.

func (s *tracePlayer) barrier(a *arguments) { s.c.step(s.running(a), &Input{Kind: InputBarrier}) }

func (s *tracePlayer) read(a *arguments) {
	lease := a.has("lease")
	s.c.read(s.running(a), lease)
}

func (s *tracePlayer) snapshot(a *arguments) {
	for _, n := range s.some(a) {
		s.c.takeSnapshot(n)
	}
}

// purge purges a node's log: to=10.
func (s *tracePlayer) purge(a *arguments) {
	s.c.step(s.running(a), &Input{Kind: InputPurge, Index: codec.Index(a.number("to", 0))})
}

// carry delivers the snapshot that leader from=1 requested for the named node. With crash=on that
// node crashes after the snapshot is durable, before its core hears of it.
func (s *tracePlayer) carry(a *arguments) {
	to, from := s.running(a), s.node(codec.NodeID(a.number("from", 0)))
	if from.moves[to.id] == nil {
		mistake("no snapshot waits at node %d for node %d", from.id, to.id)
	}
	if !s.c.finishMove(from, to.id) {
		mistake("node %d does not lead any more", from.id)
	}
	if a.isOn("crash", false) {
		s.c.crash(to, 0)
	}
}

// late delivers snapshot of=6 that node from=1 sent earlier, under vote=T1-N1+.
func (s *tracePlayer) late(a *arguments) {
	n, from := s.running(a), s.node(codec.NodeID(a.number("from", 0)))
	index := codec.Index(a.number("of", 0))
	i := slices.IndexFunc(from.snapshots, func(s testSnapshot) bool { return s.base.ID.Index == index })
	if i < 0 {
		mistake("node %d has no snapshot of %d", from.id, index)
	}
	snapshot := from.snapshots[i]
	n.keepSnapshot(snapshot)
	s.say("%d: has a snapshot of %v from node %d, late", n.id, snapshot.base.ID, from.id)
	s.c.step(n, &Input{Kind: InputInstall, Peer: from.id, Base: &snapshot.base, Message: codec.Message{
		Kind: codec.MessageSnapshot, Group: testGroup, Vote: parseVote(a.text("vote")), Log: snapshot.base.ID, Mode: s.mode, Stream: 1,
	}})
}

// dropOff makes a snapshot transfer fail: peer=3.
func (s *tracePlayer) dropOff(a *arguments) {
	s.c.loseMove(s.running(a), codec.NodeID(a.number("peer", 0)))
}

// bring gives a node the newest snapshot of node from=2, as its caller could.
func (s *tracePlayer) bring(a *arguments) {
	n, from := s.running(a), s.node(codec.NodeID(a.number("from", 0)))
	snapshot := *from.newest()
	n.keepSnapshot(snapshot)
	s.c.step(n, &Input{Kind: InputInstall, Base: &snapshot.base})
}

func (s *tracePlayer) damage(a *arguments) {
	for _, n := range s.some(a) {
		if n.up() {
			mistake("node %d runs", n.id)
		}
		n.snapshots = nil
	}
}
