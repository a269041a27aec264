package writes

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// handOverFunc makes node 1 give up its leadership, and waits for the next leader.
type handOverFunc func(context.Context, *testbed.Cluster)

// eachHandOver runs a test for each way in which node 1 gives up its leadership, in each [mode].
func eachHandOver(t *testing.T, names []string, test func(t *testing.T, m mode, handOver handOverFunc)) {
	change := func(c engine.Change) func(context.Context, *engine.Raft) error {
		return func(ctx context.Context, r *engine.Raft) error { return testbed.Err(r.ChangeMembership(ctx, c)) }
	}
	ways := map[string]func(context.Context, *engine.Raft) error{
		"transfer": func(ctx context.Context, r *engine.Raft) error { return r.TransferLeadership(ctx, 2) },
		"removal":  change(engine.Remove(1)),
		"demotion": change(engine.Demote(1)),
		"priority": change(engine.SetNode(engine.Node{ID: 2, Priority: 9})),
		"close":    func(_ context.Context, r *engine.Raft) error { return r.Close() },
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachCompression(t, func(t *testing.T, m mode) {
				test(t, m, func(ctx context.Context, c *testbed.Cluster) {
					if err := ways[name](ctx, c.Nodes[1]); err != nil {
						t.Fatal(err)
					}
					c.LeaderAmong(c.Others(1))
				})
			})
		})
	}
}

var allHandOvers = []string{"transfer", "removal", "demotion", "priority", "close"}

// rows is a series of writes. Invariant: the rows that succeeded come before those that were
// refused.
type rows struct {
	answers       sync.WaitGroup
	done, refused int
}

func writeRows(t *testing.T, leader *engine.Raft, n int, bulk bool) *rows {
	t.Helper()
	r := &rows{}
	for i := range n {
		r.answers.Add(1)
		row := engine.Proposal{Data: padded(i, 1000), Bulk: bulk}
		err := leader.SubmitAsync(context.Background(), row, func(_ engine.Result, err error) {
			defer r.answers.Done()
			switch {
			case err == nil && i == r.done:
				r.done++
			case engine.FateOf(err) == engine.FateNotDone:
				r.refused++
			default:
				t.Errorf("row %d ends with %v after %d rows were done, want success in order, or a refusal", i, err, r.done)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// checkNextLeader fails the test if the next leader has inherited a backlog, or other rows than
// those that succeeded.
func (r *rows) checkNextLeader(t *testing.T, c *testbed.Cluster) {
	t.Helper()
	r.answers.Wait()
	next, began := c.LeaderAmong(c.Others(1)), time.Now()
	result, err := next.Propose(t.Context(), nil)
	if took := time.Since(began); err != nil || took > time.Second || string(result.Data) != fmt.Sprint(r.done+1) {
		t.Errorf("after %d rows, the next write became entry %s after %v, with the error %v", r.done, result.Data, took, err)
	}
}

func TestAcceptedWritesPrecedeTheEndOfALeadership(t *testing.T) {
	t.Parallel()
	eachHandOver(t, allHandOvers, func(t *testing.T, m mode, handOver handOverFunc) {
		c, machines := startCostly(t, m.options())
		machines[2].Cost(0)
		machines[3].Cost(0)
		b := startBacklog(t, c.Nodes[1], false)
		handOver(t.Context(), c)
		if b.answers.Wait(); b.failed.Load() > 0 {
			t.Errorf("%d accepted writes failed", b.failed.Load())
		}
	})
}

func TestHandOverDoesNotWaitForBulk(t *testing.T) {
	t.Parallel()
	eachHandOver(t, allHandOvers, func(t *testing.T, m mode, handOver handOverFunc) {
		c, _ := startCostly(t, m.options())
		r := writeRows(t, c.Nodes[1], 6*capacity, true)
		handOver(t.Context(), c)
		if r.checkNextLeader(t, c); r.done > 3*capacity {
			t.Errorf("%d rows were done first, want less than 3 s of them", r.done)
		}
	})
}

func TestHandOverServesABacklogWithinItsCallersTime(t *testing.T) {
	t.Parallel()
	eachHandOver(t, []string{"transfer", "removal", "demotion"}, func(t *testing.T, m mode, handOver handOverFunc) {
		c, _ := startCostly(t, m.options())
		r := writeRows(t, c.Nodes[1], 10*capacity, false)
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		handOver(ctx, c)
		if r.checkNextLeader(t, c); r.done < 4*capacity || r.refused == 0 {
			t.Errorf("%d rows were done and %d refused, want 4 s of them done", r.done, r.refused)
		}
	})
}

// TestTransferLeavesAStateMachineThatHangs: its backlog would never end, and nothing else limits
// the wait.
func TestTransferLeavesAStateMachineThatHangs(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		c, machines := startCostly(t, testbed.Options{Adjust: func(cfg *engine.Config) {
			m.adjust(cfg)
			cfg.DiskStallTimeout = -1
		}})
		machines[1].Pause(time.Minute)
		r := writeRows(t, c.Nodes[1], 2*capacity, false)
		began := time.Now()
		if err := c.Nodes[1].TransferLeadership(t.Context(), 2); err != nil || time.Since(began) > 10*time.Second {
			t.Errorf("the transfer returned %v after %v", err, time.Since(began))
		}
		r.checkNextLeader(t, c)
	})
}

func TestFailedTransferLeavesBulkWritesAlone(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		c, _ := startCostly(t, m.options())
		c.Close(2)
		leader := c.Nodes[1]
		r := writeRows(t, leader, 10*capacity, true)
		if err := leader.TransferLeadership(t.Context(), 2); err == nil {
			t.Fatal("the leadership went to a node that is closed")
		}
		began := time.Now()
		if _, err := leader.Propose(t.Context(), nil); err != nil || time.Since(began) > time.Second {
			t.Errorf("the next write returned %v after %v, want success within a second", err, time.Since(began))
		}
		if r.answers.Wait(); r.refused > 0 {
			t.Errorf("%d rows were refused", r.refused)
		}
	})
}

// TestLoneNodeAppendsBulkWritesBeforeItCloses: no other leader would wait behind it.
func TestLoneNodeAppendsBulkWritesBeforeItCloses(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		machine := testbed.NewCostly()
		node := testbed.OpenAlone(t, machine, m.adjust)
		machine.Cost(time.Second / capacity)
		for range 10 * capacity {
			err := node.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1000), Bulk: true}, func(_ engine.Result, err error) {
				if engine.FateOf(err) == engine.FateNotDone {
					t.Errorf("a row was refused: %v", err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestCloseAsksOneBusyVoterAtATime: both have a backlog, and would otherwise campaign when it ends.
func TestCloseAsksOneBusyVoterAtATime(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, machines := startCostly(t, testbed.Options{Away: 10 * time.Millisecond})
		for _, id := range c.Others(1) {
			machines[id].Pause(330 * time.Millisecond)
		}
		c.Propose("slow")
		time.Sleep(100 * time.Millisecond) // for the voters to learn of the commit
		c.Close(1)
		c.LeaderAmong(c.Others())
		campaigns := uint64(0)
		for _, r := range c.Nodes {
			campaigns += r.Metrics().Elections
		}
		if campaigns != 1 {
			t.Errorf("%d voters campaigned, want one", campaigns)
		}
	})
}

// TestTransferLeavesAHungStateMachineAtOnce: no write is served while the transfer waits.
func TestTransferLeavesAHungStateMachineAtOnce(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, machines := startCostly(t, testbed.Options{Adjust: func(cfg *engine.Config) { cfg.DiskStallTimeout = -1 }})
		machines[2].Cost(0)
		machines[3].Cost(0)
		machines[1].Pause(time.Minute)
		submitRows(t, c.Nodes[1], 1000, false)
		time.Sleep(20 * time.Second)
		began := time.Now()
		err := c.Nodes[1].TransferLeadership(t.Context(), 2)
		if err != nil || time.Since(began) > time.Second {
			t.Errorf("nothing was applied for 20 s, and the transfer still took %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Minute)
	})
}

// TestCancelledTransferDoesNotHappenMuchLater: its caller was told that node 1 leads, and can't
// stop it.
func TestCancelledTransferDoesNotHappenMuchLater(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, machines := startCostly(t, testbed.Options{})
		for _, m := range machines {
			m.Cost(20 * time.Millisecond)
		}
		submitRows(t, c.Nodes[1], 3000, false)
		time.Sleep(6 * time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		err := c.Nodes[1].TransferLeadership(ctx, 2)
		time.Sleep(30 * time.Second)
		before := c.Nodes[3].Metrics().Leader
		time.Sleep(time.Minute)
		if after := c.Nodes[3].Metrics().Leader; after != before {
			t.Errorf("the call returned %q, and more than 30 s later the leadership went from %d to %d", err, before, after)
		}
	})
}

func TestHandOverFinishesFewBulkWrites(t *testing.T) {
	t.Parallel()
	eachHandOver(t, allHandOvers, func(t *testing.T, m mode, handOver handOverFunc) {
		c, _ := startCostly(t, m.options())
		time.Sleep(3 * time.Second) // a new leader ignores priorities
		r := writeRows(t, c.Nodes[1], capacity/2, true)
		handOver(t.Context(), c)
		if r.checkNextLeader(t, c); r.refused > 0 {
			t.Errorf("%d rows were refused", r.refused)
		}
	})
}

// TestTransferGoesAtThePaceOfAFasterTarget: with the smaller factor, the leader's state machine
// falls behind by more than DiskStallTimeout before the last row is in the log.
func TestTransferGoesAtThePaceOfAFasterTarget(t *testing.T) {
	t.Parallel()
	const backlog = 40 * time.Second
	for _, factor := range []time.Duration{3, 100} {
		testbed.Watched(t, func(t *testing.T) {
			c, machines := startCostly(t, testbed.Options{})
			for _, id := range c.Others(1) {
				machines[id].Cost(time.Second / capacity / factor)
			}
			r, began := writeRows(t, c.Nodes[1], int(backlog.Seconds())*capacity, false), time.Now()
			err := c.Nodes[1].TransferLeadership(t.Context(), 2)
			took := time.Since(began)
			if r.checkNextLeader(t, c); err != nil || took > backlog/factor*3/2+time.Second || r.refused > 0 {
				t.Errorf("%d times as fast: the transfer returned %v after %v, with %d rows refused", factor, err, took, r.refused)
			}
		})
	}
}

// TestSecondTransferKeepsAcceptedWrites: the first target has let the leader fall far behind.
func TestSecondTransferKeepsAcceptedWrites(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		c, machines := startCostly(t, m.options())
		machines[2].Cost(time.Second / capacity / 10)
		r := writeRows(t, c.Nodes[1], 20*capacity, false)
		first := make(chan error)
		go func() { first <- c.Nodes[1].TransferLeadership(t.Context(), 2) }()
		time.Sleep(time.Second)
		err, replaced := c.Nodes[1].TransferLeadership(t.Context(), 3), <-first
		if r.checkNextLeader(t, c); err != nil || replaced == nil || r.refused > 0 {
			t.Errorf("the transfers returned %v and %v, with %d rows refused", replaced, err, r.refused)
		}
	})
}
