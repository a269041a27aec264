package consensus

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestIdle follows two frames through a leader of three: only the confirmation that commits one
// can't wait.
func TestIdle(t *testing.T) {
	l := openOf(t, 1, codec.SeveralLeadersPerTerm, codec.Vote{})
	want(t, "a follower", l.c.Idle(), Idle{})
	l.lead(2, 3)
	l.flush()
	l.ack(2, codec.StatusOK, l.last())
	l.ack(3, codec.StatusOK, l.last())
	committed := l.last()
	want(t, "all is committed", l.c.Idle(), Idle{})

	l.propose(1, 100)
	first := l.last()
	want(t, "no confirmation yet", l.c.Idle(), Idle{AcksUpTo: committed.Index, Flush: true})
	l.ack(2, codec.StatusOK, first)
	want(t, "a peer has confirmed", l.c.Idle(), Idle{AcksUpTo: committed.Index})

	l.propose(1, 100)
	l.ack(3, codec.StatusOK, first)
	want(t, "committed without the leader's disk", l.c.Idle(), Idle{AcksUpTo: first.Index})
	l.flush()
	idle := l.c.Idle()
	want(t, "ignores an old acknowledgement", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Log: first}), true)
	want(t, "ignores a new one", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Log: l.last()}), false)
	want(t, "ignores a refusal", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusRefused, Log: first}), false)

	l.step(Input{Kind: InputPeerDown, Peer: 3})
	want(t, "a peer is being probed", l.c.Idle(), Idle{})
}
