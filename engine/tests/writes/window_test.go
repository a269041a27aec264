package writes

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

// startWithSyncs starts a cluster on fast disks. The returned function gives each later sync a
// fixed cost.
func startWithSyncs(t *testing.T) (*testbed.Cluster, func(leader, followers time.Duration)) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Blind: true, Away: time.Millisecond, Adjust: testbed.NoSpares})
	time.Sleep(time.Second)
	return c, func(leader, followers time.Duration) {
		c.Disk(1).Set(leader, 0)
		c.Disk(2).Set(followers, 0)
		c.Disk(3).Set(followers, 0)
	}
}

// writesPerSecond runs clients that write 1000 bytes at a time, and counts their answers after a
// warm-up.
func writesPerSecond(t *testing.T, r *engine.Raft, clients int, warmup, d time.Duration) int {
	var answered atomic.Int64
	var workers sync.WaitGroup
	from := time.Now().Add(warmup)
	for range clients {
		workers.Go(func() {
			for time.Since(from) < d {
				if err := submitTo(r)(t.Context(), make([]byte, 1000)); err != nil {
					t.Error(err)
					return
				}
				if at := time.Since(from); at > 0 && at < d {
					answered.Add(1)
				}
			}
		})
	}
	workers.Wait()
	return int(float64(answered.Load()) / d.Seconds())
}

// submitRows submits bulk rows of 1000 bytes, and returns the count of those that are done.
func submitRows(t *testing.T, r *engine.Raft, n int, bulk bool) *atomic.Int64 {
	var done atomic.Int64
	for range n {
		err := r.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1000), Bulk: bulk}, func(_ engine.Result, err error) {
			if err == nil {
				done.Add(1)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return &done
}

// largeSizes returns sizes of writes that take a slow disk a fifth of a second or more.
func largeSizes() []int { return testenv.Sample([]int{1_000_000}, []int{600_000, 1_000_000}) }

// TestSlowSyncsOfFollowersDoNotShrinkTheWindow: a smaller backlog would not make their syncs any
// faster.
func TestSlowSyncsOfFollowersDoNotShrinkTheWindow(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, setSyncs := startWithSyncs(t)
		setSyncs(time.Millisecond, 250*time.Millisecond)
		got := writesPerSecond(t, c.Nodes[1], 200, 15*time.Second, 10*time.Second)
		if got < 300 {
			t.Errorf("200 clients got %d writes/s, want about 400: two syncs for each write", got)
		}
	})
}

// TestWindowLearnsThatAllDisksBecameSlower: the clients never pause, so no sync is without a
// backlog.
func TestWindowLearnsThatAllDisksBecameSlower(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, setSyncs := startWithSyncs(t)
		setSyncs(200*time.Millisecond, 200*time.Millisecond)
		got := writesPerSecond(t, c.Nodes[1], 200, 15*time.Second, 30*time.Second)
		if got < 400 {
			t.Errorf("200 clients got %d writes/s, want about 500: two syncs for each write", got)
		}
	})
}

// TestBulkGetsItsSixteenthOfALargeWindow: Proposal.Bulk promises that at any capacity.
func TestBulkGetsItsSixteenthOfALargeWindow(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		const perSecond, seconds = 5000, 6
		c, machines := startCostly(t, testbed.Options{Blind: true, Away: time.Millisecond})
		for _, m := range machines {
			m.Cost(time.Second / perSecond)
		}
		others := make(chan int)
		go func() { others <- writesPerSecond(t, c.Nodes[1], 2000, 2*time.Second, seconds*time.Second) }()
		time.Sleep(2 * time.Second)
		done := submitRows(t, c.Nodes[1], 4000, true)
		time.Sleep(seconds * time.Second)
		got := done.Load()
		<-others
		if want := int64(perSecond * seconds / 16); got < want/2 {
			t.Errorf("bulk writes got %d of %d entries, want a sixteenth: %d", got, perSecond*seconds, want)
		}
	})
}

// TestWindowDoesNotTakeItsOwnWritesForASlowSync: the disk writes 3 MiB a second, and has no fixed
// cost.
func TestWindowDoesNotTakeItsOwnWritesForASlowSync(t *testing.T) {
	t.Parallel()
	for _, size := range largeSizes() {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				o := testbed.OnSlowDisks(testbed.Options{Nodes: 3, Blind: true})
				leader := testbed.Start(t, o).Nodes[1]
				time.Sleep(time.Second)
				var calls sync.WaitGroup
				var outcome offered
				data, most := make([]byte, size), 0
				for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(time.Second * time.Duration(size) / (6 << 20)) {
					calls.Go(func() {
						outcome.attempt(t, func(ctx context.Context, _ []byte) error { return submitTo(leader)(ctx, data) })
					})
					most = max(most, leader.Metrics().Admission.WindowBytes)
				}
				calls.Wait()
				if most > 3<<20 {
					t.Errorf("the window grew to %d bytes, more than a second of work", most)
				}
			})
		})
	}
}

// TestLargeBulkRowsStayOutOfASlowLog: the sync of the first row is the work of that row, and no
// fixed cost.
func TestLargeBulkRowsStayOutOfASlowLog(t *testing.T) {
	t.Parallel()
	for _, size := range largeSizes() {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				o := testbed.OnSlowDisks(testbed.Options{Nodes: 3, Blind: true})
				leader := testbed.Start(t, o).Nodes[1]
				time.Sleep(time.Second)
				row := engine.Proposal{Data: make([]byte, size), Bulk: true}
				for range 40_000_000 / size {
					if err := leader.SubmitAsync(context.Background(), row, func(engine.Result, error) {}); err != nil {
						t.Fatal(err)
					}
				}
				var longest time.Duration
				for began := time.Now(); time.Since(began) < 14*time.Second; time.Sleep(100 * time.Millisecond) {
					sent := time.Now()
					if _, err := leader.Propose(t.Context(), nil); err != nil {
						t.Fatal(err)
					}
					longest = max(longest, time.Since(sent))
				}
				if longest > 2*time.Second {
					t.Errorf("a small write took %v beside the bulk writes", longest)
				}
			})
		})
	}
}

// TestFirstForwardedBurstTakesOneJourney: a follower does not yet know how far away its leader is.
func TestFirstForwardedBurstTakesOneJourney(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		const away = 200 * time.Millisecond
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Blind: true, Away: away})
		time.Sleep(time.Second)
		var calls sync.WaitGroup
		began := time.Now()
		for range 100 {
			calls.Go(func() {
				if err := submitTo(c.Nodes[2])(t.Context(), make([]byte, 10_000)); err != nil {
					t.Error(err)
				}
			})
		}
		if calls.Wait(); time.Since(began) > 5*away/2 {
			t.Errorf("the burst took %v, want two round trips", time.Since(began))
		}
	})
}
