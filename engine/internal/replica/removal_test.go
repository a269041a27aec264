package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// TestFormerMembersStayConnected for a while: they and the others wait for answers, such as to
// forwarded proposals.
func TestFormerMembersStayConnected(t *testing.T) {
	g, leader, follower := led(t, 3) // which has just begun, so the first membership is as young as the next
	third := g.members[6-leader.id-follower.id]
	peers := map[*member][]codec.NodeID{}
	pass := func(d time.Duration) {
		for range d / time.Millisecond {
			g.pass(time.Millisecond)
			for _, m := range []*member{leader, third} {
				if m.work.Peers != nil {
					peers[m] = idsOf(m.work.Peers)
				}
			}
		}
	}
	caller := &answers{}
	leader.inbox.Requests = []Request{Change{Caller: caller, Edit: func(now *codec.Membership) (Wanted, error) {
		next := now.Clone()
		next.Nodes = slices.DeleteFunc(next.Nodes, func(n codec.Node) bool { return n.ID == follower.id })
		next.Configs = []codec.VoterConfig{codec.MajorityConfig(idsOf(next.Nodes)...)}
		return Wanted{Membership: next}, nil
	}}}
	pass(3 * timeout)
	if len(caller.errs) != 1 || caller.errs[0] != nil || len(peers) != 2 {
		t.Fatalf("the change is answered with %v, and %d members got new peers", caller.errs, len(peers))
	}
	for m, ids := range peers {
		if !slices.Contains(ids, follower.id) {
			t.Errorf("node %d has disconnected from node %d at once", m.id, follower.id)
		}
	}
	pass(2 * timeout)
	for m, ids := range peers {
		if slices.Contains(ids, follower.id) {
			t.Errorf("node %d still connects to node %d, which was removed long ago", m.id, follower.id)
		}
	}
}
