package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// heardCluster returns a cluster in memory, with a log for each node.
func heardCluster(t *testing.T) (*testbed.Cluster, map[codec.NodeID]*testbed.LogLines) {
	logs := map[codec.NodeID]*testbed.LogLines{1: {}, 2: {}, 3: {}}
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.ShortTimeouts(cfg)
		cfg.Logger = slog.New(slog.NewTextHandler(logs[cfg.NodeID], nil))
	}})
	c.Propose("x")
	return c, logs
}

// warnings returns the warnings in a text log.
func warnings(l *testbed.LogLines) (found []string) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for line := range strings.Lines(l.Text.String()) {
		if strings.Contains(line, "level=WARN") {
			found = append(found, line)
		}
	}
	return found
}

// holdUp blocks a node's loop for this long, as if its process were stopped.
func holdUp(t *testing.T, r *engine.Raft, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := r.Inspect(t.Context(), func(*engine.View) { <-ctx.Done() }); err != nil {
		t.Fatal(err)
	}
}

// TestPauseOfAFollowerIsTold: the leader logs it once, and the follower itself when it continues.
func TestPauseOfAFollowerIsTold(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c, logs := heardCluster(t)
		leader, follower := c.Follower()
		holdUp(t, follower, time.Minute)
		time.Sleep(3 * time.Second)
		own := logs[follower.NodeID()]
		own.Line(t, "level=WARN", "node was paused", "waited=")
		log := logs[leader.NodeID()]
		log.Line(t, "level=WARN", "connected but not responding", fmt.Sprint("peer=", follower.NodeID()))
		log.Line(t, "level=INFO", "is responding again", fmt.Sprint("peer=", follower.NodeID()))
		if all := warnings(log); len(all) != 1 {
			t.Errorf("the leader warns of more: %q", all)
		}
	})
}

// TestPauseOfALeaderIsTold: its successor logs it, and the leader itself.
func TestPauseOfALeaderIsTold(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c, logs := heardCluster(t)
		leader := c.Leader()
		holdUp(t, leader, time.Minute)
		time.Sleep(3 * time.Second)
		next := c.LeaderAmong(c.Others(leader.NodeID()))
		logs[leader.NodeID()].Line(t, "level=WARN", "node was paused", "waited=")
		if n := logs[leader.NodeID()].Count("connected but not responding"); n > 0 {
			t.Errorf("it calls %d peers silent", n)
		}
		if first := warnings(logs[next.NodeID()]); len(first) == 0 || !strings.Contains(first[0], fmt.Sprint("leader=", leader.NodeID())) {
			t.Errorf("the next leader warns %q, want first of the last one", first)
		}
	})
}

// TestMissingQuorumIsTold: the remaining node logs it at growing intervals, with the missing
// voters, and then that it is over.
func TestMissingQuorumIsTold(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c, logs := heardCluster(t)
		c.Close(2)
		c.Close(3)
		time.Sleep(10 * time.Minute)
		const words = "no contact with a leader; writes are failing"
		if n := logs[1].Count(words); n < 5 || n > 8 {
			t.Errorf("%d warnings in ten minutes, want them after 6, 12, 24 ... 384 s:\n%s", n, strings.Join(warnings(logs[1]), ""))
		}
		if n := logs[1].Count("no quorum without voters [2 3]"); n != logs[1].Count(words) {
			t.Errorf("%d warnings name the missing nodes:\n%s", n, strings.Join(warnings(logs[1]), ""))
		}
	})
}

// TestTransferIsNoSilence: a leader that transfers its leadership or closes is not reported as
// silent.
func TestTransferIsNoSilence(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c, logs := heardCluster(t)
		leader := c.Leader()
		if err := leader.TransferLeadership(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		c.Propose("y")
		time.Sleep(time.Second) // a leader hands over to who has answered it
		c.Close(c.Leader().NodeID())
		c.LeaderAmong(c.Others())
		for id, log := range logs {
			if all := warnings(log); len(all) > 0 {
				t.Errorf("node %d warns %q", id, all)
			}
		}
	})
}

// TestDeadLeaderIsNone: if the quorum was lost with the leader, WaitLeader waits until there is a
// leader again.
func TestDeadLeaderIsNone(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) { testbed.ShortTimeouts(cfg); cfg.NoTransferOnClose = true }})
		c.Propose("x")
		c.Agree(1)
		leader, follower := c.Follower()
		for _, id := range c.Others(follower.NodeID()) {
			c.Close(id)
		}
		time.Sleep(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		silent := fmt.Sprintf("node %d, the last leader, does not respond", leader.NodeID())
		if n, err := follower.WaitLeader(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), silent) {
			t.Errorf("WaitLeader: %v, %v", n, err)
		}
		if _, err := follower.Wait(ctx, engine.HasLeader()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Wait: %v", err)
		}
		if n, known := follower.Leader(); known {
			t.Errorf("Leader: %v", n)
		}
		var refused *engine.NotLeaderError
		if _, err := follower.Propose(t.Context(), nil); !errors.As(err, &refused) || refused.Leader.ID != 0 || !strings.Contains(err.Error(), silent) {
			t.Errorf("Propose: %v", err)
		}
		if err := follower.Ready(t.Context()); !errors.As(err, &refused) {
			t.Errorf("Ready: %v", err)
		}
		for id := range c.Configs {
			if c.Nodes[id] == nil {
				c.Open(id)
			}
		}
		if n, err := follower.WaitLeader(t.Context()); err != nil || n.Address == "" {
			t.Errorf("WaitLeader: %v, %v", n, err)
		}
	})
}
