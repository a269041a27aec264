package replica

import (
	"testing"

	"github.com/millrace/millrace/engine/consensus"
)

// The store trusts a peer as soon as its disk is saved, but the member learns that from its inbox,
// perhaps a round later.
func TestPacketsAreKeptUntilTheMemberHearsThatTheirSenderIsTrusted(t *testing.T) {
	g := newGroup(t, 3)
	late := g.members[3]
	news := late.inbox.Trusted
	late.inbox.Trusted = nil
	g.members[1].inbox.Requests = []Request{Initialize{Caller: &answers{}, Membership: g.firstMembership()}, Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	g.pass(timeout / 2)
	if leader := late.Status().Leader; leader != 0 || len(news) == 0 {
		t.Fatalf("the member follows node %d, and the news is %v: the test does not test what it is for", leader, news)
	}
	if dropped := late.table.Untrusted(); dropped > 0 {
		t.Errorf("%d packets were dropped, want them held", dropped)
	}
	late.inbox.Trusted = news
	g.until("the member follows", func() bool { return late.Status().Leader == 1 })
}
