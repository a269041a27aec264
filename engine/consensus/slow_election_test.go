package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// A leader commits on disks that are slower than the election timeouts, but nobody could succeed
// it: each winner stepped down before its first answer, and a candidate with a fast disk gave up
// before the grants arrived.
func TestLeaderIsElectedOnSlowDisks(t *testing.T) {
	for _, mode := range []codec.VoteMode{one, several} {
		for _, sync := range []time.Duration{testTimeout * 11 / 10, 4 * testTimeout} {
			for _, size := range []struct{ nodes, fast int }{{3, 0}, {3, 1}, {5, 0}, {5, 2}} {
				t.Run(fmt.Sprintf("%v,%v,%+v", mode, sync, size), func(t *testing.T) {
					for seed := range uint64(10) {
						succeedOnSlowDisks(t, newTestCluster(t, seed, size.nodes), mode, sync, size.fast)
					}
				})
			}
		}
	}
}

func succeedOnSlowDisks(t *testing.T, c *testCluster, mode codec.VoteMode, sync time.Duration, fast int) {
	c.config = func(id codec.NodeID) Config {
		cfg := testConfig(id)
		cfg.Switches.NoPreVote = false
		return cfg
	}
	c.startAll(mode)
	former := c.elect()
	c.run(testTimeout, nil)
	c.flushDelay = func(n *testNode) time.Duration {
		if behind := (int(n.id-former.id) + len(c.nodes)) % len(c.nodes); behind > 0 && behind <= fast {
			return 0
		}
		return sync
	}
	c.crash(former, 0)
	commits := func() bool {
		l := c.leader()
		return l != nil && l.core.commit >= l.core.lead.first
	}
	if !c.run(40*sync, commits) {
		t.Fatalf("no leader commits within 40 syncs of %v", sync)
	}
	l := c.leader()
	if deposed := c.run(10*sync, func() bool { return l.core.role != Leader }); deposed {
		t.Fatalf("node %d has lost its leadership again", l.id)
	}
}

// A leader waits longer for its first answers only after a slow campaign, and only by that time.
func TestFirstQuorumCheckWaitsAsLongAsTheCampaignTook(t *testing.T) {
	for took, extra := range map[time.Duration]time.Duration{
		testTimeout / 4:     0,
		testTimeout * 3 / 2: testTimeout * 3 / 2,
		time.Hour:           4 * testTimeouts,
	} {
		l := openOf(t, 1, several, codec.Vote{})
		vote := l.campaign()
		l.now = l.now.Add(took)
		l.grant(2, vote)
		want(t, "role", l.c.role, Leader)
		won := l.now
		for l.c.role == Leader {
			l.now = l.flush().Deadline
			l.step(Input{Kind: InputTick})
		}
		want(t, fmt.Sprint("time as leader after a campaign of ", took), time.Duration(l.now-won), testTimeout+extra)
	}
}

// A winner that is cut off after its first commit steps down as soon as any other leader.
func TestFirstCommitEndsTheLongerWait(t *testing.T) {
	l := openOf(t, 1, several, codec.Vote{})
	vote := l.campaign()
	l.now = l.now.Add(3 * testTimeout)
	l.grant(2, vote)
	l.flush()
	l.hbReply(2, codec.StatusOK)
	l.ack(2, codec.StatusOK, l.last())
	want(t, "commit", l.c.commit, l.last().Index)
	committed := l.now
	for l.c.role == Leader {
		l.now = l.flush().Deadline
		l.step(Input{Kind: InputTick})
	}
	want(t, "time as leader after the commit", time.Duration(l.now-committed), testTimeout)
}

// A disk that hung once must not delay the next attempt by as long as it hung, and nothing of that
// may remain once a leader has committed.
func TestHungDiskLengthensTimeoutsOnlyALittle(t *testing.T) {
	l := openOf(t, 1, several, codec.Vote{})
	l.wait(testTimeouts)
	want(t, "role", l.c.role, Candidate)
	l.now = l.now.Add(time.Minute)
	next := time.Duration(l.flush().Deadline - l.now)
	if next < 2*testTimeout || next > testTimeouts+4*testTimeout {
		t.Errorf("the next campaign is due in %v, want %v to %v", next, 2*testTimeout, testTimeouts+4*testTimeout)
	}
	l.frame(won(9, 2), l.last(), by(9, 2), 1, l.last().Index+1)
	if next := time.Duration(l.heartbeat(won(9, 2), l.last(), l.last().Index).Deadline - l.now); next > testTimeouts {
		t.Errorf("under a leader the timeout is %v, want at most %v", next, testTimeouts)
	}
}
