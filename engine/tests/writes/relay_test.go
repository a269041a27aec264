package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/pipeline"
)

// stream is one caller that forwards numbered writes without waiting for them.
type stream struct {
	t       *testing.T
	node    *engine.Raft
	session *engine.Session
	sent    int
	waiting sync.WaitGroup
	// These are in the order of the callbacks.
	numbers []int
	results []engine.Result
	errs    []error
}

func (s *stream) submit(ctx context.Context, padding int) error {
	number := s.sent
	p := engine.Proposal{Data: fmt.Appendf(nil, "%0*d", padding, number), Forward: true, Session: s.session}
	s.waiting.Add(1)
	err := s.node.SubmitAsync(ctx, p, func(result engine.Result, err error) {
		s.numbers, s.results, s.errs = append(s.numbers, number), append(s.results, result), append(s.errs, err)
		s.waiting.Done()
	})
	if err != nil {
		s.waiting.Done()
		return err
	}
	s.sent++
	return nil
}

func (s *stream) write(n int) {
	s.t.Helper()
	for range n {
		if err := s.submit(context.Background(), 0); err != nil {
			s.t.Fatalf("write %d: %v", s.sent, err)
		}
	}
}

// succeeds checks that each write has got its own result, in order, from a register that has no
// others.
func (s *stream) succeeds() {
	s.t.Helper()
	s.waiting.Wait()
	for i := range s.sent {
		if s.numbers[i] != i || s.errs[i] != nil || string(s.results[i].Data) != strconv.Itoa(i+1) {
			s.t.Fatalf("callback %d is that of write %d, with %q and %v", i, s.numbers[i], s.results[i].Data, s.errs[i])
		}
	}
}

func relayCluster(t *testing.T, adjust func(*engine.Config)) *testbed.Cluster {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Away: 10 * time.Millisecond, Adjust: adjust})
	c.AwaitApplied()
	return c
}

func TestFollowerPipelines(t *testing.T) {
	for name, inSession := range map[string]bool{"plain": false, "session": true} {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := relayCluster(t, nil)
				leader, follower := c.Follower()
				s := &stream{t: t, node: follower}
				if inSession {
					s.session = testbed.Resume(t, follower, testbed.OpenSession(t, leader).State())
				}
				began := time.Now()
				s.write(1000)
				last, err := follower.Submit(t.Context(), engine.Proposal{Data: []byte("last"), Forward: true})
				if err != nil || string(last.Data) != "1001" {
					t.Errorf("a blocking write behind the others: %q, %v", last.Data, err)
				}
				s.succeeds()
				if took := time.Since(began); took > 100*time.Millisecond {
					t.Errorf("the writes took %v, with round trips of 10 ms", took)
				}
				c.Agree(1001)
				if ids := c.Machines[leader.NodeID()].IDs; s.results[999].LogID != ids[999] {
					t.Errorf("the last write was applied at %v, and answered with %v", ids[999], s.results[999].LogID)
				}
				if inSession && len(s.session.State().Open) > 0 {
					t.Errorf("commands stay open: %v", s.session.State())
				}
			})
		})
	}
}

// TestPipelineSurvivesTransfers to and from the caller's node, and between the two others, without
// a failure.
func TestPipelineSurvivesTransfers(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, nil)
		leader, follower := c.Follower()
		third := c.Nodes[c.Others(leader.NodeID(), follower.NodeID())[0]]
		s := &stream{t: t, node: follower}
		for _, next := range []*engine.Raft{third, follower, leader} {
			transferred := make(chan error, 1)
			go func() { transferred <- leader.TransferLeadership(t.Context(), next.NodeID()) }()
			for range 30 {
				s.write(2)
				time.Sleep(2 * time.Millisecond)
			}
			if err := <-transferred; err != nil {
				t.Fatal(err)
			}
			leader = next
		}
		s.succeeds()
		if batches, _ := c.Cables.Count(follower.NodeID(), codec.MessageForwardBatch); batches == 0 {
			t.Error("no batch was sent")
		}
	})
}

func TestWritesAfterLostOnes(t *testing.T) {
	for name, silent := range map[string]bool{"broken link": false, "dropped packets": true} {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := relayCluster(t, nil)
				leader, follower := c.Follower()
				s := &stream{t: t, node: follower}
				// Only the third write may reveal the break. Once the follower knows of it, it
				// holds writes back, and they are not lost.
				c.Cables.Silent.Store(true)
				c.Cables.Part([]codec.NodeID{leader.NodeID()}, []codec.NodeID{follower.NodeID()})
				s.write(2)
				synctest.Wait()
				c.Cables.Silent.Store(silent)
				s.write(1)
				time.Sleep(20 * time.Millisecond)
				c.Cables.Heal()
				began := time.Now()
				s.write(3)
				s.waiting.Wait()
				for i, err := range s.errs {
					if want := map[bool]engine.Fate{true: engine.FateUnknown, false: engine.FateDone}[i < 3]; s.numbers[i] != i || engine.FateOf(err) != want {
						t.Errorf("callback %d is that of write %d, with %v", i, s.numbers[i], err)
					}
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("the later writes took %v", took)
				}
				c.Agree(3)
			})
		})
	}
}

// TestLateBatchMeetsALaterLeadership of the node that it was sent to, after a later write has
// succeeded elsewhere.
func TestLateBatchMeetsALaterLeadership(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, nil)
		leader, follower := c.Follower()
		third := c.Nodes[c.Others(leader.NodeID(), follower.NodeID())[0]]
		deliver := c.Cables.Delay(follower.NodeID(), leader.NodeID())
		s := &stream{t: t, node: follower}
		for _, pair := range [][2]*engine.Raft{{leader, third}, {third, leader}} {
			s.write(1)
			time.Sleep(2 * time.Second)
			if err := pair[0].TransferLeadership(t.Context(), pair[1].NodeID()); err != nil {
				t.Fatal(err)
			}
			s.waiting.Wait()
		}
		time.Sleep(time.Second)
		deliver()
		time.Sleep(time.Second)
		if got := c.Machines[leader.NodeID()].Datas; !slices.Equal(got, []string{"1"}) || engine.FateOf(s.errs[0]) != engine.FateUnknown {
			t.Errorf("applied %q, and answered with %v", got, s.errs)
		}
	})
}

func TestPipelineWithoutALeader(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, nil)
		_, follower := c.Follower()
		for _, id := range c.Others(follower.NodeID()) {
			c.Close(id)
		}
		time.Sleep(time.Minute)
		s := &stream{t: t, node: follower}
		s.write(100)
		s.waiting.Wait()
		if i := slices.IndexFunc(s.errs, func(err error) bool { return !errors.As(err, new(*engine.NotLeaderError)) }); i >= 0 {
			t.Errorf("write %d: %v, want a NotLeaderError", i, s.errs[i])
		}
	})
}

// TestPipelineIsBounded while the leader's state machine hangs, or that of the follower, whose
// goroutine runs the callbacks.
func TestPipelineIsBounded(t *testing.T) {
	for _, hangs := range []string{"leader", "follower"} {
		t.Run(hangs, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				gates := map[codec.NodeID]chan struct{}{}
				c := testbed.Start(t, testbed.Options{
					Nodes: 3, Memory: true,
					Adjust: func(cfg *engine.Config) { cfg.IntakeBytesMax, cfg.ForwardBytesMax = 256<<10, 64<<10 },
					Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
						sm := newGatedRegister()
						gates[id] = sm.gate
						return sm, &sm.Register
					},
				})
				leader, follower := c.Follower()
				stuck := map[string]*engine.Raft{"leader": leader, "follower": follower}[hangs].NodeID()
				for _, id := range c.Others(stuck) {
					close(gates[id])
				}
				time.Sleep(time.Second)
				s := &stream{t: t, node: follower}
				var err error
				for ; err == nil && s.sent < 2000; time.Sleep(time.Millisecond) {
					err = s.submit(context.Background(), 1024)
				}
				if held := s.sent * (1024 + pipeline.EntryOverhead); !errors.Is(err, engine.ErrBusy) || held > 330<<10 {
					t.Errorf("after %d bytes: %v, want ErrBusy at 320 KiB", held, err)
				}
				close(gates[stuck])
				s.succeeds()
			})
		})
	}
}

// TestCanceledWriteLeavesTheFollowersQueue, and later ones go on.
func TestCanceledWriteLeavesTheFollowersQueue(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, func(cfg *engine.Config) { cfg.ForwardBytesMax = 1 })
		_, follower := c.Follower()
		s := &stream{t: t, node: follower}
		s.write(1)
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		if err := s.submit(ctx, 0); err != nil {
			t.Fatal(err)
		}
		s.write(1)
		cancel()
		s.waiting.Wait()
		if err := s.errs[slices.Index(s.numbers, 1)]; !errors.Is(err, context.Canceled) || engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("the canceled write: %v", err)
		}
		c.Agree(2)
		if got := c.Machines[follower.NodeID()].Datas; !slices.Equal(got, []string{"0", "2"}) {
			t.Errorf("applied %q", got)
		}
	})
}

// repeater answers each entry with its data, 300,000 times.
type repeater struct{}

func (repeater) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		results[i].Data = bytes.Repeat(e.Data, 300_000)
	}
	return nil
}

// TestLargeResultsOfABatch need several messages.
func TestLargeResultsOfABatch(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{
			Nodes: 3, Memory: true, Away: 10 * time.Millisecond,
			Adjust:  func(cfg *engine.Config) { cfg.ProposalBytesMax = 1 << 10 },
			Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) { return repeater{}, testbed.NewRegister() },
		})
		_, follower := c.Follower()
		time.Sleep(time.Second)
		s := &stream{t: t, node: follower}
		s.write(10)
		if err := s.submit(context.Background(), 4); err != nil {
			t.Fatal(err)
		}
		s.waiting.Wait()
		for i := range 10 {
			if s.errs[i] != nil || !bytes.Equal(s.results[i].Data, bytes.Repeat([]byte{'0' + byte(i)}, 300_000)) {
				t.Errorf("write %d: %d bytes, %v", i, len(s.results[i].Data), s.errs[i])
			}
		}
		if !errors.As(s.errs[10], new(*engine.AppliedError)) {
			t.Errorf("a result beyond the limit of a message: %v, want an AppliedError", s.errs[10])
		}
	})
}

// TestLargeResultsLimitThePipeline, so that they fit the leader's queue for the follower.
func TestLargeResultsLimitThePipeline(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{
			Nodes: 3, Memory: true, Away: 10 * time.Millisecond,
			Adjust:  func(cfg *engine.Config) { cfg.ForwardBytesMax = 3 << 20 },
			Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) { return repeater{}, testbed.NewRegister() },
		})
		leader, follower := c.Follower()
		s := &stream{t: t, node: follower}
		s.write(10)
		s.waiting.Wait()
		synctest.Wait()
		before := leader.Metrics().Entries
		s.write(40)
		time.Sleep(7 * time.Millisecond)
		if n := leader.Metrics().Entries - before; n == 0 || n > 15 {
			t.Errorf("the leader has %d writes at once, each with a result of 300 kB or more", n)
		}
		s.waiting.Wait()
	})
}

// TestBurstAtAFollowerOfASlowLeader takes four times ForwardTimeout.
func TestBurstAtAFollowerOfASlowLeader(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{
			Nodes: 3, Memory: true,
			Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
				sm := testbed.NewCostly()
				sm.Cost(10 * time.Millisecond)
				return sm, &sm.Register
			},
		})
		_, follower := c.Follower()
		s := &stream{t: t, node: follower}
		s.write(4000)
		s.succeeds()
	})
}

// TestBarrierFollowsForwardedWrites that were on their way when their node became the leader.
func TestBarrierFollowsForwardedWrites(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, nil)
		leader, follower := c.Follower()
		deliver := c.Cables.Delay(follower.NodeID(), leader.NodeID())
		s := &stream{t: t, node: follower}
		s.write(3)
		if err := leader.TransferLeadership(t.Context(), follower.NodeID()); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(50*time.Millisecond, deliver)
		id, err := follower.Barrier(t.Context())
		if s.succeeds(); err != nil || id.Index < s.results[2].LogID.Index {
			t.Errorf("the barrier is at %v, %v; the last write at %v", id, err, s.results[2].LogID)
		}
	})
}

func TestCloseWaitsForThePipeline(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, func(cfg *engine.Config) { cfg.ForwardBytesMax = 16 << 10 })
		_, follower := c.Follower()
		s := &stream{t: t, node: follower}
		s.write(500)
		c.Close(follower.NodeID())
		s.succeeds()
	})
}

// TestFullLeaderMakesNoHoles, although it has less room than the follower may use.
func TestFullLeaderMakesNoHoles(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := startSlowCluster(t, func(cfg *engine.Config) { cfg.ForwardBytesMax = 1 << (10 * cfg.NodeID) })
		if err := c.leader.TransferLeadership(t.Context(), 1); err != nil && c.leader.NodeID() != 1 {
			t.Fatal(err)
		}
		c.leader = c.Nodes[1]
		s := &stream{t: t, node: c.Nodes[2]}
		for i := range 3000 {
			if i == 2900 {
				c.fill() // it stays full for longer than a write waits for a leader
			}
			s.write(1)
			time.Sleep(time.Duration(i%7) * 1500 * time.Microsecond)
		}
		s.waiting.Wait()
		if err := errors.Join(s.errs...); err != nil {
			t.Errorf("%.300v", err)
		}
		s.wasApplied(c.applied())
	})
}

// wasApplied checks that the entries are the writes that have succeeded, in the order of their
// calls.
func (s *stream) wasApplied(entries []string) {
	s.t.Helper()
	var got, want []int
	for _, entry := range entries {
		n, _ := strconv.Atoi(entry)
		got = append(got, n)
	}
	for n := range s.sent {
		if s.errs[slices.Index(s.numbers, n)] == nil {
			want = append(want, n)
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("applied %v, want %v", got, want)
	}
}

// TestWritesOfABatchLeaveAlone while the others wait on, also for the next leader.
func TestWritesOfABatchLeaveAlone(t *testing.T) {
	for after := 2400 * time.Millisecond; after < 4*time.Second; after += 300 * time.Millisecond {
		testbed.Watched(t, func(t *testing.T) {
			c := startSlowCluster(t, func(*engine.Config) {})
			c.costs[c.third.NodeID()].Cost(2 * time.Millisecond)
			c.fill()
			s := &stream{t: t, node: c.follower}
			hasty, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for i := range 900 {
				if err := s.submit([]context.Context{hasty, t.Context(), context.Background()}[i%3], 1000); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(after)
			c.costs[c.leader.NodeID()].Cost(2 * time.Millisecond)
			// With little time, the leader can't serve all that waits before it leaves.
			soon, stop := context.WithTimeout(t.Context(), 600*time.Millisecond)
			defer stop()
			if err := c.leader.TransferLeadership(soon, c.third.NodeID()); err != nil {
				t.Fatal(err)
			}
			s.waiting.Wait()
			for i, err := range s.errs {
				if isHasty := s.numbers[i]%3 == 0; isHasty != errors.Is(err, context.DeadlineExceeded) || (!isHasty && err != nil) {
					t.Fatalf("transfer after %v, write %d: %v", after, s.numbers[i], err)
				}
			}
			s.wasApplied(c.applied())
		})
	}
}

// TestReconnectWaitsForTheLevel: later batches could overtake a write in the message for old
// leaders.
func TestReconnectWaitsForTheLevel(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := relayCluster(t, nil)
		leader, follower := c.Follower()
		s := &stream{t: t, node: follower}
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, []codec.NodeID{follower.NodeID()})
		s.write(1)
		s.waiting.Wait()
		c.Cables.Heal()
		before, _ := c.Cables.Count(follower.NodeID(), codec.MessageForwardBatch)
		s.write(1)
		s.waiting.Wait()
		if after, _ := c.Cables.Count(follower.NodeID(), codec.MessageForwardBatch); after == before || s.errs[1] != nil {
			t.Errorf("%d batches, %v; want the write in a batch", after-before, s.errs[1])
		}
	})
}
