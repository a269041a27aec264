package consensus

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
)

// A member that returned without its log votes as if it still had that, and can't be elected before
// it has as much. Otherwise voters that returned could elect a node that missed all later
// memberships, and the group would have two leaders.
func TestReturnedMemberVotesByItsFormerLog(t *testing.T) {
	t.Parallel()
	former := at(5, 2, 40)
	members := testMembership(codec.OneLeaderPerTerm, 3)
	returned := func(st codec.LogState) *testCore {
		cfg := testConfig(3)
		cfg.Former = former
		c, err := New(cfg, st, 0)
		if err != nil {
			t.Fatal(err)
		}
		return &testCore{t: t, c: c, node: 3}
	}
	for _, x := range []struct {
		last codec.LogID
		want codec.Status
	}{{first, codec.StatusRefused}, {at(5, 2, 39), codec.StatusRefused}, {former, codec.StatusOK}, {at(6, 2, 3), codec.StatusOK}} {
		for _, preVote := range []bool{true, false} {
			l := returned(codec.LogState{Vote: won(5, 2)})
			l.now = l.now.Add(l.c.cfg.ElectionTimeoutMin)
			out := l.hear(1, codec.Message{Kind: codec.MessageVote, Vote: asked(7, 1), Log: x.last, PreVote: preVote, Stamp: 5})
			sent := append(out.Now, out.AfterFlush...)
			if len(sent) != 1 || sent[0].Message.Status != x.want {
				t.Errorf("a candidate whose log ends at %v, pre-vote %v: %+v, want %v", x.last, preVote, sent, x.want)
			}
		}
	}

	l := returned(logOf(won(6, 1), members, by(4, 1)))
	if l.step(Input{Kind: InputElect}); !errors.Is(l.out.Reason, ErrMayNotCampaign) {
		t.Errorf("told to campaign with a log up to %v: %v, want ErrMayNotCampaign", l.c.Status().LastLog, l.out.Reason)
	}
	if l.wait(10 * l.c.cfg.ElectionTimeoutMax); l.c.Status().Role != Follower {
		t.Errorf("campaigns with a log up to %v", l.c.Status().LastLog)
	}
	l = returned(logOf(won(6, 1), members, by(4, 1), by(6, 1)))
	l.now = l.now.Add(l.c.cfg.ElectionTimeoutMin)
	if l.step(Input{Kind: InputElect}); l.out.Refused {
		t.Errorf("can't campaign with a later log: %v", l.out.Reason)
	}
}
