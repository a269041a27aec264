package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// reader is a caller that may have left.
type reader struct{ waits bool }

func (r *reader) Waits() bool { return r.waits }

func (m *member) countReads(step ReadStep) (n int) {
	for _, a := range m.reads {
		if a.Step == step {
			n++
		}
	}
	return n
}

// ledWithStuckFollower returns a group whose follower does not apply the newest entry.
func ledWithStuckFollower(t *testing.T) (g *group, leader, follower *member) {
	g, leader, follower = led(t, 3)
	g.pass(timeout)
	follower.slow = true
	leader.inbox.Requests = []Request{Barrier{Caller: &answers{}}}
	g.pass(timeout)
	return g, leader, follower
}

// Reads that wait for a stuck state machine are kept only for callers that still wait. Those get
// their answer as soon as it goes on.
func TestAbandonedReadsDontPileUp(t *testing.T) {
	g, _, follower := ledWithStuckFollower(t)
	const reads = 8 * applyingMax
	patient := &reader{waits: true}
	for i := range reads {
		caller := &reader{}
		if i == reads/2 {
			caller = patient
		}
		follower.inbox.Reads = append(follower.inbox.Reads, Read{Caller: caller, Lease: i%2 == 0})
		g.pass(time.Millisecond)
	}
	g.pass(timeout)
	confirmed, kept := follower.countReads(ReadConfirmed), len(follower.Replica.reads.unapplied)
	if applying := follower.countReads(ReadApplying); confirmed != reads || applying > applyingMax || kept > ReadRequestsMax {
		t.Fatalf("of %d confirmed reads, %d are in the applier's queue, and %d wait for it", confirmed, applying, kept)
	}

	follower.told = false
	follower.machine.Pump()
	if !follower.told {
		t.Error("the state machine's progress causes no round")
	}
	follower.round()
	if !slices.Contains(follower.reads, ReadAnswer{Caller: patient, Step: ReadApplied}) {
		t.Error("the caller that still waits gets no answer")
	}
}

// Abandoned reads prove how fresh the state is, so some of each period must reach their index.
func TestAbandonedReadsLeaveASample(t *testing.T) {
	g, _, follower := ledWithStuckFollower(t)
	callers := make([]*reader, 8*applyingMax)
	for i := range callers {
		callers[i] = &reader{}
		follower.inbox.Reads = append(follower.inbox.Reads, Read{Caller: callers[i]})
		g.pass(time.Millisecond)
	}
	follower.machine.Pump()
	follower.round()
	applied := func(c *reader) bool { return slices.Contains(follower.reads, ReadAnswer{Caller: c, Step: ReadApplied}) }
	for period := range slices.Chunk(callers[applyingMax:], applyingMax/4) {
		if !slices.ContainsFunc(period, applied) {
			t.Fatalf("all %d reads from number %d on were dropped", len(period), slices.Index(callers, period[0]))
		}
	}
}

// However many reads wait, none waits for the entries behind it.
func TestManyReadsWaitForNoLaterEntry(t *testing.T) {
	g, leader, follower := ledWithStuckFollower(t)
	for range 2 {
		for range applyingMax {
			follower.inbox.Reads = append(follower.inbox.Reads, Read{Caller: &reader{waits: true}})
			g.pass(time.Millisecond)
		}
		g.pass(timeout)
		leader.inbox.Requests = []Request{Barrier{Caller: &answers{}}}
		g.pass(timeout)
	}
	for follower.machine.PumpOne() && follower.machine.Applied() < follower.Status().Commit {
		follower.round()
	}
	if got := follower.countReads(ReadApplied); got != applyingMax {
		t.Errorf("%d of the last %d reads were answered before the entry behind them", got, applyingMax)
	}
}

// The leader holds the reads of a peer that lacks its first entry. Only those that the peer may
// still want are kept, and they cost the rounds nothing.
func TestReadsOfAnUnprovenPeer(t *testing.T) {
	g, old, leader := led(t, 3)
	behind := g.members[6-old.id-leader.id]
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		return p.Node == behind.id && p.Message.Kind == codec.MessageAppend
	}
	old.inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputTransfer, Peer: leader.id, Timeout: timeout}}}
	g.until("another leader", func() bool { return leader.Status().Established && leader.Core().Unproven(behind.id) })
	g.pass(timeout)
	const reads = 3 * ReadRequestsMax
	for i := range uint64(reads) {
		read := codec.Message{Kind: codec.MessageRead, Group: leader.cfg.Group, Vote: leader.Status().Vote, Stream: i}
		leader.inbox.Packets = append(leader.inbox.Packets, codec.Packet{Node: behind.id, Message: read})
	}
	leader.round()
	recounting := testing.AllocsPerRun(10, leader.checkCostly) // 0 without the build tag "invariants"
	if allocations := testing.AllocsPerRun(10, leader.round) - recounting; allocations > 0 {
		t.Errorf("a round allocates %v times beside held reads", allocations)
	}

	var answered []uint64
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		if p.Message.Kind == codec.MessageReadReply && p.Message.Status == codec.StatusOK {
			answered = append(answered, p.Message.Stream)
		}
		return false
	}
	g.until("answers", func() bool { return len(answered) > 0 })
	if len(answered) != ReadRequestsMax || answered[0] != reads-ReadRequestsMax {
		t.Errorf("the leader answers %d reads from number %d on, want the newest %d", len(answered), answered[0], ReadRequestsMax)
	}
}
