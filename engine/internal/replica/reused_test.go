package replica

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// repeatTerm lets a leader draw the same term on two copies of its disk. In the first life it sends
// an entry to one follower, which is never committed. The other follower then elects it again.
func repeatTerm(t *testing.T) (g *group, leader, stale *member) {
	g, leader, stale = led(t, 3)
	g.pass(timeout)
	kept, vote, other := leader.Status().LastLog, leader.Status().Vote, 6-leader.id-stale.id
	leader.adjust = func(cfg *Config) { cfg.RestoreLeader = true }
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		commits := p.Message.Kind == codec.MessageAppendReply && p.Message.Log.Index > kept.Index+1
		return from == other || p.Node == other || commits
	}
	leader.restart(func(*codec.LogState) {})
	g.until("the leader is elected again", func() bool { return leader.Status().Established })
	g.submitEach(leader, "never committed")
	if stale.Status().LastLog.Index != kept.Index+2 {
		t.Fatalf("the follower's log ends at %v, want two entries after %v", stale.Status().LastLog, kept)
	}

	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == stale.id || p.Node == stale.id }
	g.apart = func(from, to codec.NodeID) bool { return from == stale.id || to == stale.id }
	g.members[other].inbox.Packets = nil
	waits := consensus.Input{Kind: consensus.InputSwitch, Switches: consensus.Switches{NoElections: true}}
	g.members[other].inbox.Requests = []Request{Command{&answers{}, waits}}
	leader.MemoryGroup.Submit(&codec.LogWrite{Seq: leader.written + 1, HasTruncate: true, Truncate: kept.Index})
	leader.restart(func(state *codec.LogState) { state.Vote, state.Commit = vote, 0 })
	g.until("the copy is elected", func() bool { return leader.Status().Established })
	g.apart = nil
	if vote := leader.Status().Vote; vote != stale.Status().Vote {
		t.Fatalf("the leader has vote %v, want %v", vote, stale.Status().Vote)
	}
	return g, leader, stale
}

func TestFollowerAppliesNothingUnderReusedLogIDs(t *testing.T) {
	t.Parallel()
	for name, forwards := range map[string]bool{"told by a heartbeat": false, "told by the answer to a forwarded write": true} {
		t.Run(name, func(t *testing.T) {
			g, leader, stale := repeatTerm(t)
			if forwards {
				g.lost = func(from codec.NodeID, p *codec.Packet) bool {
					isForward := p.Message.Kind == codec.MessageForward || p.Message.Kind == codec.MessageForwardReply
					return !isForward && (from == stale.id || p.Node == stale.id)
				}
				f, answer := forwarding1("committed")
				stale.inbox.Requests = append(stale.inbox.Requests, f)
				g.until("the answer", func() bool { return len(answer.errs) > 0 })
			} else {
				g.submitEach(leader, "committed")
				g.lost = nil
			}
			g.pass(timeout / 2)
			if !slices.Equal(leader.applied, []string{"committed"}) || len(stale.applied) > 0 {
				t.Errorf("the leader has applied %q and the follower %q, want one entry and none", leader.applied, stale.applied)
			}
		})
	}
}

// A probe inside a frame has no digest, so the follower would take its entries for those of the
// leader.
func TestProbeComparesLogsThatShareALogID(t *testing.T) {
	t.Parallel()
	g, repeating, stale := repeatTerm(t)
	for _, line := range []string{"three entries", "in one", "frame"} {
		if err := repeating.Propose(&pipeline.Proposal{Data: []byte(line)}, func(contract.Result, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	g.pass(timeout / 2)
	next := g.members[6-repeating.id-stale.id]
	repeating.adjust = nil
	repeating.restart(func(*codec.LogState) {})
	g.until("a later leader", func() bool {
		return next.Status().Vote != stale.Status().Vote && (next.Status().Established || repeating.Status().Established)
	})

	g.lost = nil
	g.pass(2 * timeout)
	if slices.Contains(stale.applied, "never committed") {
		t.Errorf("the follower has applied %q, the others %q", stale.applied, next.applied)
	}
}

// A restored node may have committed entries alone, but nobody else can tell it of those. Once all
// others have reported, it must vote again.
func TestRestoredNodeThatIsAWriteQuorumVotesAgain(t *testing.T) {
	t.Parallel()
	g, leader, back := led(t, 2)
	change := &answers{}
	leader.inbox.Requests = []Request{Change{Caller: change, Edit: func(now *codec.Membership) (Wanted, error) {
		m := now.Clone()
		m.Configs[0].Quorum = codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: 2, Write: 1}
		return Wanted{Membership: m}, nil
	}}}
	g.until("the change", func() bool { return len(change.errs) > 0 })
	if change.errs[0] != nil {
		t.Fatal(change.errs[0])
	}
	g.pass(timeout)
	kept := back.Status().LastLog
	g.submitEach(leader, "x")

	leader.inbox.Downs = []codec.NodeID{back.id}
	g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
	leader.round()
	leader.restart(func(*codec.LogState) {})
	back.MemoryGroup.Submit(&codec.LogWrite{Seq: back.written + 1, HasTruncate: true, Truncate: kept.Index})
	back.restart(func(state *codec.LogState) { state.Commit = min(state.Commit, kept.Index) })
	g.lost = nil
	g.until("the node is told", func() bool { return back.Status().WentBack })
	g.until("it has the entry again", func() bool { return len(back.applied) > 0 })
	if leader.Status().Role != consensus.Leader {
		t.Errorf("the node that lost nothing is a %v", leader.Status().Role)
	}
}
