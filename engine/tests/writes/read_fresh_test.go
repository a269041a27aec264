package writes

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// These tests put a read at the moment at which a shortcut would make it stale.

const (
	distantTrip = 100 * time.Millisecond // there and back
	lateApply   = 5 * distantTrip
)

// lateRegister takes lateApply for each entry "late".
type lateRegister struct{ *testbed.Register }

func (r lateRegister) Apply(entries []engine.Entry, results []engine.Result) error {
	late := slices.DeleteFunc(slices.Clone(entries), func(e engine.Entry) bool { return string(e.Data) != "late" })
	return errors.Join(sluggish{lateApply}.Apply(late, nil), r.Register.Apply(entries, results))
}

// startDistant returns an idle cluster whose leader has a lease. It needs virtual time.
func startDistant(t *testing.T) *testbed.Cluster {
	c := testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Away: distantTrip,
		Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.LeaseReads = true
		},
		Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			r := testbed.NewRegister()
			return lateRegister{r}, r
		},
	})
	c.AwaitApplied()
	testbed.AwaitLease(t, c.Leader())
	return c
}

// startWrite proposes an entry, and returns a channel that gets its index at the commit.
func startWrite(t *testing.T, leader *engine.Raft, data string) <-chan engine.Index {
	t.Helper()
	committed := make(chan engine.Index, 1)
	p := engine.Proposal{Data: []byte(data), Committed: func(id engine.LogID) { committed <- id.Index }}
	if err := leader.SubmitAsync(t.Context(), p, func(engine.Result, error) {}); err != nil {
		t.Fatal(err)
	}
	return committed
}

// newestIn returns the index of a register's last entry.
func newestIn(r *testbed.Register) engine.Index {
	r.Mu.Lock()
	defer r.Mu.Unlock()
	if len(r.IDs) == 0 {
		return 0
	}
	return r.IDs[len(r.IDs)-1].Index
}

// freshRead is a linearizable read. It returns the index up to which it has seen the log.
type freshRead func(context.Context, *engine.Raft, *testbed.Register) (engine.Index, error)

var freshReads = map[string]freshRead{
	"ReadIndex": func(ctx context.Context, r *engine.Raft, _ *testbed.Register) (engine.Index, error) {
		return r.ReadIndex(ctx)
	},
	"EnsureLinearizable": func(ctx context.Context, r *engine.Raft, sm *testbed.Register) (engine.Index, error) {
		index, err := r.EnsureLinearizable(ctx)
		return min(index, newestIn(sm)), err
	},
	"ReadStale": func(ctx context.Context, r *engine.Raft, sm *testbed.Register) (engine.Index, error) {
		index, err := r.ReadStale(ctx, 0)
		return min(index, newestIn(sm)), err
	},
	"LeaseRead": func(ctx context.Context, r *engine.Raft, sm *testbed.Register) (seen engine.Index, err error) {
		err = r.LeaseRead(ctx, func() error {
			seen = newestIn(sm)
			return nil
		})
		return seen, err
	},
}

// eachFreshRead runs a test with each kind of read, on the leader and on a follower.
func eachFreshRead(t *testing.T, test func(t *testing.T, leader *engine.Raft, read func() engine.Index)) {
	t.Parallel()
	for name, read := range freshReads {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := startDistant(t)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				leader, follower := c.Follower()
				for _, r := range []*engine.Raft{leader, follower} {
					t.Logf("reading on node %d", r.NodeID())
					test(t, leader, func() engine.Index {
						seen, err := read(ctx, r, c.Machines[r.NodeID()])
						if err != nil {
							t.Error(err)
						}
						return seen
					})
					time.Sleep(2 * lateApply)
				}
			})
		})
	}
}

// A write commits while the request of an earlier read is under way. Its answer is too old for a
// read that begins now.
func TestReadSharesNoEarlierRequest(t *testing.T) {
	eachFreshRead(t, func(t *testing.T, leader *engine.Raft, read func() engine.Index) {
		committed := startWrite(t, leader, "x")
		earlier := make(chan engine.Index)
		time.AfterFunc(distantTrip/4, func() { earlier <- read() })
		defer func() { <-earlier }()
		want := <-committed
		if seen := read(); seen < want {
			t.Errorf("read up to %d, but %d was committed before", seen, want)
		}
	})
}

func TestReadWaitsForACommittedEntry(t *testing.T) {
	eachFreshRead(t, func(t *testing.T, leader *engine.Raft, read func() engine.Index) {
		want := <-startWrite(t, leader, "late")
		if seen := read(); seen < want {
			t.Errorf("read up to %d, but %d was committed before", seen, want)
		}
	})
}

// The age of the state counts from the request for an index, and only once that index is applied.
func TestAgeOfAStaleRead(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := startDistant(t)
		leader, follower := c.Follower()
		read := func(maxAge time.Duration) (took time.Duration) {
			began := time.Now()
			if _, err := follower.ReadStale(t.Context(), maxAge); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		age := read(0)
		if took := read(age + time.Millisecond); took > 0 {
			t.Errorf("a read took %v, although the state was fresh enough", took)
		}
		if read(age-time.Millisecond) == 0 {
			t.Errorf("a read that allows less than %v used an index of that age", age)
		}

		want := <-startWrite(t, leader, "late")
		committed := time.Now()
		if _, err := follower.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		read(time.Since(committed))
		if seen := newestIn(c.Machines[follower.NodeID()]); seen < want {
			t.Errorf("read up to %d, want %d, which is confirmed but not applied", seen, want)
		}
	})
}

// Another leader commits an entry while the function of a LeaseRead is suspended. After "late",
// LeaseRead first has to wait for the state machine, which is another path.
func TestLeaseReadAcrossATransfer(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"x", "late"} {
		testbed.Watched(t, func(t *testing.T) {
			c := startDistant(t)
			old, next := c.Follower()
			<-startWrite(t, old, before)
			synctest.Wait()
			var seen, want engine.Index
			err := old.LeaseRead(t.Context(), func() error {
				if want == 0 {
					if err := old.TransferLeadership(t.Context(), next.NodeID()); err != nil {
						t.Fatal(err)
					}
					want = <-startWrite(t, next, "late")
				}
				seen = newestIn(c.Machines[old.NodeID()])
				return nil
			})
			if err != nil || seen < want {
				t.Errorf("after %q: read up to %d, %v, want %d", before, seen, err, want)
			}
		})
	}
}

// Other reads ask a quorum even if the leader has a lease, and a LeaseRead waits beside them.
func TestOnlyLeaseReadsTrustTheLease(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := startDistant(t)
		leader := c.Leader()
		<-startWrite(t, leader, "late")
		time.Sleep(lateApply - distantTrip/2)
		var calls sync.WaitGroup
		defer calls.Wait()
		calls.Go(func() { // holds up the loop, so that it takes all reads together
			if err := leader.Inspect(t.Context(), func(*engine.View) { time.Sleep(time.Millisecond) }); err != nil {
				t.Error(err)
			}
		})
		for _, name := range []string{"LeaseRead", "ReadIndex", "EnsureLinearizable", "ReadStale"} {
			synctest.Wait()
			calls.Go(func() {
				began := time.Now()
				_, err := freshReads[name](t.Context(), leader, c.Machines[leader.NodeID()])
				if took := time.Since(began); err != nil || (took < distantTrip) != (name == "LeaseRead") {
					t.Errorf("%s: %v after %v, with a round trip of %v", name, err, took, distantTrip)
				}
			})
		}
	})
}

// The state machine fails on the entry for which a confirmed read waits.
func TestReadOfAnEntryThatFails(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"EnsureLinearizable", "ReadStale", "LeaseRead"} {
		testbed.Watched(t, func(t *testing.T) {
			sm := testbed.NewRegister()
			sm.Fail = errors.New("broken")
			r := testbed.OpenAlone(t, lateRegister{sm}, func(cfg *engine.Config) { cfg.LeaseReads = true })
			<-startWrite(t, r, "late")
			if _, err := freshReads[name](t.Context(), r, sm); !errors.Is(err, engine.ErrStopped) {
				t.Errorf("%s: %v, want %v", name, err, engine.ErrStopped)
			}
			if _, err := r.ReadStale(t.Context(), time.Hour); !errors.Is(err, engine.ErrStopped) {
				t.Errorf("ReadStale after the failed %s: %v, want %v", name, err, engine.ErrStopped)
			}
		})
	}
}

// Close leaves committed entries to the next start. No read may take them for applied.
func TestReadOfAnEntryThatCloseLeaves(t *testing.T) {
	t.Parallel()
	for name, read := range freshReads {
		testbed.Watched(t, func(t *testing.T) {
			sm := testbed.NewRegister()
			r := testbed.OpenAlone(t, lateRegister{sm}, func(cfg *engine.Config) {
				cfg.LeaseReads, cfg.CloseTimeout = true, lateApply/2
			})
			<-startWrite(t, r, "late")
			synctest.Wait()
			want := <-startWrite(t, r, "x")
			time.AfterFunc(time.Millisecond, func() { _ = r.Close() })
			if seen, err := read(t.Context(), r, sm); seen < want && !errors.Is(err, engine.ErrStopped) {
				t.Errorf("%s: read up to %d, %v, want %d or %v", name, seen, err, want, engine.ErrStopped)
			}
			<-r.Done()
		})
	}
}

// A leader with a valid lease refuses a read whose context has ended, and any read after Close.
func TestLeaseEndsWithTheContextAndTheNode(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(cfg *engine.Config) { cfg.LeaseReads = true })
		testbed.AwaitLease(t, r)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.LeaseRead(ended, func() error { return nil }); !errors.Is(err, context.Canceled) {
			t.Errorf("with an ended context: %v", err)
		}
		if err := r.LeaseRead(t.Context(), r.Close); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("on a node that was closed meanwhile: %v, want %v", err, engine.ErrStopped)
		}
	})
}

// A lease ends in time even if the leader's loop is held up, and can't step down.
func TestLeaseEndsWithoutTheLoop(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := startDistant(t)
		old, release := c.Leader(), make(chan struct{})
		defer close(release)
		go func() { _ = old.Inspect(t.Context(), func(*engine.View) { <-release }) }()
		proposeAmong(c, c.Others(old.NodeID()), "x")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := old.LeaseRead(ctx, func() error { return nil }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after another leader's write: %v, want no answer", err)
		}
	})
}
