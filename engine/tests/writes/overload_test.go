package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

// capacity is the number of entries per second that the state machines of these tests apply, in
// virtual time.
const capacity = 500

func startCostly(t *testing.T, o testbed.Options) (*testbed.Cluster, map[codec.NodeID]*testbed.Costly) {
	t.Helper()
	o.Nodes, o.Memory = 3, true
	o, machines := testbed.CostlyMachines(o)
	c := testbed.Start(t, o)
	time.Sleep(time.Second) // for the nodes to learn each other's levels, and the leader its round trip
	for _, m := range machines {
		m.Cost(time.Second / capacity)
	}
	return c, machines
}

// offered is the outcome of writes that arrive at a fixed rate, each attempt with a deadline of a
// second.
type offered struct {
	mu                     sync.Mutex
	answered, failed       int
	refused, refusedAtOnce int
	notDone                []string
}

var writeNumbers atomic.Int64

// padded returns a number, and spaces up to a size. A width in a format takes several times as
// long.
func padded(number, size int) []byte {
	text := strconv.Itoa(number)
	data := bytes.Repeat([]byte{' '}, max(size, len(text)))
	copy(data, text)
	return data
}

// offer writes for a time, and returns once all calls have ended.
func offer(t *testing.T, write func(context.Context, []byte) error, perSecond, attempts int, d time.Duration) *offered {
	o, calls := &offered{}, sync.WaitGroup{}
	for range d / (20 * time.Millisecond) {
		for range perSecond / 50 {
			calls.Go(func() {
				for range attempts {
					if o.attempt(t, write) {
						return
					}
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
	}
	calls.Wait()
	return o
}

func (o *offered) attempt(t *testing.T, write func(context.Context, []byte) error) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	began, data := time.Now(), fmt.Sprintf("%0100d", writeNumbers.Add(1))
	err := write(ctx, []byte(data))
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.answered++
		return true
	}
	o.failed++
	if engine.FateOf(err) == engine.FateNotDone {
		o.notDone = append(o.notDone, data)
	}
	if errors.As(err, new(*engine.OverloadError)) && engine.ClassOf(err) == engine.ClassRetry {
		o.refused++
		if time.Since(began) < 200*time.Millisecond {
			o.refusedAtOnce++
		}
	}
	return false
}

// checkNotDone fails the test if a write was applied although its error said that it did not
// happen.
func (o *offered) checkNotDone(t *testing.T, c *testbed.Cluster) {
	t.Helper()
	c.Propose("last")
	applied := map[string]bool{}
	for _, data := range c.States()[c.Leader().NodeID()] {
		applied[data] = true
	}
	if i := slices.IndexFunc(o.notDone, func(data string) bool { return applied[data] }); i >= 0 {
		t.Errorf("write %s was applied, although its error said that it was not", o.notDone[i])
	}
}

func submitTo(r *engine.Raft) func(context.Context, []byte) error {
	return func(ctx context.Context, data []byte) error {
		return testbed.Err(r.Submit(ctx, engine.Proposal{Data: data, Forward: true}))
	}
}

func submitAsyncTo(r *engine.Raft) func(context.Context, []byte) error {
	return func(ctx context.Context, data []byte) error {
		return awaitCallback(ctx, r, engine.Proposal{Data: data})
	}
}

// awaitCallback waits for the callback, even if that comes after the context has ended.
func awaitCallback(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
	answer := make(chan error, 1)
	if err := r.SubmitAsync(ctx, p, func(_ engine.Result, err error) { answer <- err }); err != nil {
		return err
	}
	if err := <-answer; err != nil || ctx.Err() == nil {
		return err
	}
	return &engine.UnknownError{Cause: ctx.Err()} // too late for its client
}

// hangingUp turns the deadline of each write into a cancellation, under the server's own deadline
// of 5 s.
func hangingUp(write func(context.Context, []byte) error) func(context.Context, []byte) error {
	return func(client context.Context, data []byte) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(client), 5*time.Second)
		defer cancel()
		defer context.AfterFunc(client, cancel)()
		return write(ctx, data)
	}
}

// eachPath runs a test in virtual time for each way in which a write reaches the log.
func eachPath(t *testing.T, test pathTest) { onPaths(t, allPaths, test) }

var allPaths = []string{"leader", "forwarded", "far", "session", "async"}

// sampledPaths is for tests of how a window recovers. The default form has the leader's window and
// a follower's. The other paths share the leader's, and the tests that use [eachPath] cover them.
func sampledPaths() []string { return testenv.Sample([]string{"leader", "forwarded"}, allPaths) }

type pathTest func(*testing.T, *testbed.Cluster, map[codec.NodeID]*testbed.Costly, func(context.Context, []byte) error)

func onPaths(t *testing.T, paths []string, test pathTest) {
	for _, path := range paths {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				var o testbed.Options
				if path == "far" {
					o.Away = 100 * time.Millisecond
				}
				c, machines := startCostly(t, o)
				leader, follower := c.Follower()
				write := submitTo(leader)
				switch path {
				case "forwarded":
					write = submitTo(follower)
				case "async":
					write = submitAsyncTo(leader)
				case "session":
					write = sessionWriter(t, leader)
				}
				test(t, c, machines, write)
			})
		})
	}
}

// sessionWriter spreads writes over enough sessions that none has too many open.
func sessionWriter(t *testing.T, r *engine.Raft) func(context.Context, []byte) error {
	var sessions []*engine.Session
	for range 32 {
		sessions = append(sessions, testbed.OpenSession(t, r))
	}
	var next atomic.Int64
	return func(ctx context.Context, data []byte) error {
		s := sessions[next.Add(1)%int64(len(sessions))]
		_, err := r.Submit(ctx, engine.Proposal{Data: data, Session: s})
		if open := (*engine.OpenCommandError)(nil); errors.As(err, &open) {
			return errors.Join(err, s.GiveUp(open.Serial))
		}
		return err
	}
}

func TestOverloadIsRefusedAndTheRestAnswered(t *testing.T) {
	t.Parallel()
	eachPath(t, func(t *testing.T, c *testbed.Cluster, _ map[codec.NodeID]*testbed.Costly, write func(context.Context, []byte) error) {
		const seconds = 8
		o := offer(t, write, 4*capacity, 1, seconds*time.Second)
		if o.answered < seconds*capacity*9/10 || o.refusedAtOnce < o.failed*2/3 {
			t.Errorf("%d answered in time and %d failed, %d of them at once; want 0.9 of %d, and most at once",
				o.answered, o.failed, o.refusedAtOnce, seconds*capacity)
		}
		refused := uint64(0)
		for _, r := range c.Nodes {
			refused += r.Metrics().Refused.Overload
		}
		if a := c.Leader().Metrics().Admission; refused < uint64(o.refusedAtOnce) || a.Delayed == 0 || a.Delay == 0 {
			t.Errorf("the nodes count %d refusals, and the leader %+v", refused, a)
		}
		o.checkNotDone(t, c)
		if o = offer(t, write, capacity*9/10, 1, 2*time.Second); o.failed > 0 {
			t.Errorf("%d writes failed below the capacity, right after the overload", o.failed)
		}
	})
}

// Without adaptive admission a node sheds no load, even if writes wait for a limit in bytes and
// their callers give up. That limit still holds, and a leader with admission still sheds load.
func TestNoAdaptiveAdmission(t *testing.T) {
	t.Parallel()
	const bytesMax = 256 << 10
	for _, c := range []struct {
		name             string
		forwards, leader bool // whether a follower takes the writes, and the leader has admission
	}{{"at the leader", false, false}, {"at a follower", true, false}, {"only on followers", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				cluster, _ := startCostly(t, testbed.Options{Adjust: func(cfg *engine.Config) {
					cfg.NoAdaptiveAdmission = !c.leader || cfg.NodeID != 1
					cfg.UnappliedBytesMax, cfg.ForwardBytesMax = bytesMax, 2*bytesMax
				}})
				leader, follower := cluster.Follower()
				if leader.NodeID() != 1 {
					t.Fatalf("node %d leads, want node 1", leader.NodeID())
				}
				write := submitTo(leader)
				if c.forwards {
					write = submitTo(follower)
				}
				result := make(chan *offered)
				go func() { result <- offer(t, write, 2*capacity, 1, 4*time.Second) }()
				time.Sleep(3 * time.Second)
				m := leader.Metrics()
				o := <-result
				// Each entry counts its 100 bytes and 192 more. One round's writes may exceed the
				// limit.
				if unapplied := int(m.Lags.UnappliedEntries) * 292; unapplied > bytesMax*5/4 {
					t.Errorf("%d bytes are unapplied, want about %d at most", unapplied, bytesMax)
				}
				if (o.refusedAtOnce > 0) != c.leader || m.Admission.Overloaded != c.leader || o.failed == 0 {
					t.Errorf("%d of %d failed writes were shed; the leader has %+v", o.refusedAtOnce, o.failed, m.Admission)
				}
				o.checkNotDone(t, cluster)
			})
		})
	}
}

func TestWritesRecoverFromAStall(t *testing.T) {
	t.Parallel()
	onPaths(t, sampledPaths(), func(t *testing.T, c *testbed.Cluster, machines map[codec.NodeID]*testbed.Costly, write func(context.Context, []byte) error) {
		for _, m := range machines {
			m.Pause(3 * time.Second)
		}
		stalled := make(chan *offered)
		go func() { stalled <- offer(t, write, capacity/2, 3, 6*time.Second) }()
		time.Sleep(6 * time.Second)
		if o := offer(t, write, capacity/2, 3, 2*time.Second); o.failed > 0 {
			t.Errorf("%d attempts failed 3 s after the stall", o.failed)
		}
		o := <-stalled
		if len(o.notDone) < o.failed*2/3 {
			t.Errorf("%d of %d attempts that failed are known not to have happened, want most", len(o.notDone), o.failed)
		}
		o.checkNotDone(t, c)
	})
}

// TestBurstsBelowTheCapacityAreNotRefused: each burst takes most of its deadline. One caller that
// misses its own changes nothing for the others.
func TestBurstsBelowTheCapacityAreNotRefused(t *testing.T) {
	t.Parallel()
	eachPath(t, func(t *testing.T, _ *testbed.Cluster, _ map[codec.NodeID]*testbed.Costly, write func(context.Context, []byte) error) {
		for burst := range 8 {
			if burst == 3 {
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
					defer cancel()
					time.Sleep(time.Millisecond)
					if write(ctx, nil) == nil {
						t.Error("a write overtook the burst")
					}
				}()
			}
			if o := offer(t, write, 50*capacity*8/10, 1, 20*time.Millisecond); o.failed > 0 {
				t.Errorf("%d writes of burst %d failed", o.failed, burst)
			}
			time.Sleep(150 * time.Millisecond)
		}
	})
}

// TestOverloadEndsForClientsThatHangUp: their deadlines say nothing. A caller that stays gets its
// answer all the same.
func TestOverloadEndsForClientsThatHangUp(t *testing.T) {
	t.Parallel()
	for tenths, paths := range map[int][]string{12: sampledPaths(), 100: testenv.Sample(allPaths[:1], allPaths)} {
		t.Run(fmt.Sprint(tenths), func(t *testing.T) {
			t.Parallel()
			onPaths(t, paths, func(t *testing.T, c *testbed.Cluster, _ map[codec.NodeID]*testbed.Costly, write func(context.Context, []byte) error) {
				const warmup = 3
				seconds := 12
				if tenths == 100 {
					seconds = testenv.Sample(5, 12) // nearly all the work is for calls that fail
				}
				length := time.Duration(seconds) * time.Second
				rate := capacity * tenths / 10
				before, patient := make(chan *offered), make(chan error, 1)
				go func() { before <- offer(t, hangingUp(write), rate, 1, warmup*time.Second) }()
				time.Sleep(warmup * time.Second)
				time.AfterFunc(length/2, func() { patient <- submitTo(c.Leader())(t.Context(), nil) })
				o := offer(t, hangingUp(write), rate, 1, length)
				if err := <-patient; o.answered < seconds*capacity*9/10 || err != nil {
					t.Errorf("%d answered in time, want 0.9 of %d; the patient call got %v", o.answered, seconds*capacity, err)
				}
				(<-before).checkNotDone(t, c)
				o.checkNotDone(t, c)
			})
		})
	}
}

// TestWorkersWithEnoughTimeRecoverFromAPause: they need 0.7 s of their second, so their backlog
// never ends.
func TestWorkersWithEnoughTimeRecoverFromAPause(t *testing.T) {
	t.Parallel()
	onPaths(t, sampledPaths(), func(t *testing.T, c *testbed.Cluster, machines map[codec.NodeID]*testbed.Costly, write func(context.Context, []byte) error) {
		began, workers := time.Now(), sync.WaitGroup{}
		var early, late offered
		for i := range capacity * 7 / 10 {
			workers.Go(func() {
				time.Sleep(time.Duration(i) * time.Second / capacity)
				for o := &early; time.Since(began) < 14*time.Second; {
					if time.Since(began) > 9*time.Second {
						o = &late
					}
					if !o.attempt(t, write) {
						time.Sleep(20 * time.Millisecond)
					}
				}
			})
		}
		time.Sleep(4 * time.Second)
		machines[c.Leader().NodeID()].Pause(time.Second / 2)
		workers.Wait()
		if early.failed == 0 || late.failed > 0 {
			t.Errorf("%d writes failed around the pause, and %d from 5 s after it; want some, and none", early.failed, late.failed)
		}
	})
}

// Later writes pass the bulk writes in the proposal queue. A barrier waits for all of them.
func TestWritesPassQueuedBulkWritesButABarrierWaits(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{})
		leader, follower := c.Follower()
		const rows = 10 * capacity
		began := time.Now()
		for i := range rows {
			row := engine.Proposal{Data: padded(i, 1000), Bulk: true}
			err := leader.SubmitAsync(context.Background(), row, func(_ engine.Result, err error) {
				if err != nil {
					t.Error(err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := leader.TransferLeadership(t.Context(), 99); err == nil { // which must not let the bulk writes into the log
			t.Error("the leadership went to a node that does not exist")
		}
		for _, r := range []*engine.Raft{leader, follower} {
			if o := offer(t, submitTo(r), capacity/10, 1, 2*time.Second); o.failed > 0 {
				t.Errorf("%d writes at node %d failed beside the bulk writes", o.failed, r.NodeID())
			}
		}
		if _, err := leader.Barrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		next := 0
		for _, data := range c.States()[leader.NodeID()] {
			if n, _ := strconv.Atoi(strings.TrimSpace(data)); len(data) == 1000 && n == next {
				next++
			}
		}
		if took := time.Since(began); next != rows || took > 11*time.Second {
			t.Errorf("after %v a barrier follows %d bulk entries in order, want %d within 11 s", took, next, rows)
		}
	})
}

// TestBulkTakesWhatIsLeft: it gets some of the capacity even if others could use all of it.
func TestBulkTakesWhatIsLeft(t *testing.T) {
	t.Parallel()
	for percent, want := range map[int]struct{ answered, bulk int }{70: {70, 25}, 200: {85, 3}} {
		testbed.Watched(t, func(t *testing.T) {
			const seconds = 10
			c, machines := startCostly(t, testbed.Options{})
			var bulk atomic.Int64
			row := engine.Proposal{Data: make([]byte, 100), Bulk: true}
			for range 2 * seconds * capacity {
				if err := c.Leader().SubmitAsync(context.Background(), row, func(engine.Result, error) { bulk.Add(1) }); err != nil {
					t.Fatal(err)
				}
			}
			var share int
			time.AfterFunc(seconds*time.Second, func() { share = 100 * int(bulk.Load()) / (seconds * capacity) })
			o := offer(t, submitTo(c.Leader()), capacity*percent/100, 1, seconds*time.Second)
			synctest.Wait()
			if answered := 100 * o.answered / (seconds * capacity); answered < want.answered || share < want.bulk {
				t.Errorf("at %d %% of the capacity, requests got %d %% and bulk writes %d %%, want %+v", percent, answered, share, want)
			}
			for _, m := range machines {
				m.Cost(0)
			}
		})
	}
}

// TestBulkWritesStartSmall: cheap writes before it, even bulk ones, say nothing of its cost. A hook
// does not let it into the log either.
func TestBulkWritesStartSmall(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, machines := startCostly(t, testbed.Options{})
		leader := c.Leader()
		write := func(each time.Duration, p engine.Proposal) {
			for _, m := range machines {
				m.Cost(each)
			}
			for range 10 * capacity {
				if err := leader.SubmitAsync(context.Background(), p, func(engine.Result, error) {}); err != nil {
					t.Fatal(err)
				}
			}
		}
		write(0, engine.Proposal{Bulk: true})
		time.Sleep(2 * time.Second)
		write(time.Second/capacity, engine.Proposal{Bulk: true, Committed: func(engine.LogID) {}})
		if o := offer(t, submitTo(leader), capacity/10, 1, 2*time.Second); o.failed > 0 {
			t.Errorf("%d writes failed beside the bulk writes", o.failed)
		}
		write(0, engine.Proposal{})
	})
}

// TestCommitHookDoesNotHideAnOverload: such writes find room however far the state machine is
// behind.
func TestCommitHookDoesNotHideAnOverload(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"blocking", "asynchronous", "hangs up"} {
		testbed.Watched(t, func(t *testing.T) {
			c, machines := startCostly(t, testbed.Options{Blind: true})
			leader := c.Leader()
			write := func(ctx context.Context, data []byte) error {
				p := engine.Proposal{Data: data, Committed: func(engine.LogID) {}}
				if call == "asynchronous" {
					return awaitCallback(ctx, leader, p)
				}
				return testbed.Err(leader.Submit(ctx, p))
			}
			if call == "hangs up" {
				write = hangingUp(write)
			}
			for _, m := range machines {
				m.Pause(2 * time.Second)
			}
			const warmup, seconds = 6, 10
			before := make(chan *offered)
			go func() { before <- offer(t, write, 2*capacity, 1, warmup*time.Second) }()
			time.Sleep(warmup * time.Second)
			if o := offer(t, write, 2*capacity, 1, seconds*time.Second); o.answered < seconds*capacity*85/100 {
				t.Errorf("%s: %d answered in time, want 0.85 of %d", call, o.answered, seconds*capacity)
			}
			<-before

			// Afterwards a burst is committed at once again.
			time.Sleep(time.Second)
			delay := leader.Metrics().Admission.Delay
			offer(t, write, 50*capacity/2, 1, 20*time.Millisecond)
			if delay = leader.Metrics().Admission.Delay - delay; delay > 0 {
				t.Errorf("%s: after the overload, a burst waited for %v in all", call, delay)
			}
		})
	}
}

// TestLeavingAtTheCommitIsNoOverload: such a server answers its client from the hook, which ends
// the request.
func TestLeavingAtTheCommitIsNoOverload(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{Away: time.Millisecond})
		leader := c.Leader()
		o := offer(t, func(ctx context.Context, data []byte) error {
			request, end := context.WithCancel(ctx)
			defer end()
			_, _ = leader.Submit(request, engine.Proposal{Data: data, Committed: func(engine.LogID) { end() }})
			return ctx.Err()
		}, 3*capacity, 1, 2*time.Second)
		if o.failed > 0 || leader.Metrics().Admission.Delay > 0 {
			t.Errorf("%d commits took more than a second, and writes waited for %v", o.failed, leader.Metrics().Admission.Delay)
		}
		time.Sleep(5 * time.Second)
	})
}

// TestFixedCostsDoNotShrinkTheWindow: a smaller backlog would not make these writes any faster.
func TestFixedCostsDoNotShrinkTheWindow(t *testing.T) {
	t.Parallel()
	const clients, seconds = 500, 10
	both := []codec.NodeID{1, 2}
	for _, c := range []struct {
		call, away time.Duration
		nodes      []codec.NodeID
	}{
		{call: 110 * time.Millisecond, nodes: testenv.Sample(both[:1], both)},
		{call: 300 * time.Millisecond, nodes: testenv.Sample(both[1:], both)},
		{away: 300 * time.Millisecond, nodes: both},
	} {
		for _, at := range c.nodes {
			testbed.Watched(t, func(t *testing.T) {
				cluster, machines := startCostly(t, testbed.Options{Blind: true, Away: c.away})
				for _, m := range machines {
					m.Cost(0)
					m.CallCost(c.call)
				}
				var answered atomic.Int64
				var workers sync.WaitGroup
				from := time.Now().Add(seconds * time.Second)
				for range clients {
					workers.Go(func() {
						for time.Since(from) < seconds*time.Second {
							if submitTo(cluster.Nodes[at])(t.Context(), make([]byte, 500)) == nil && time.Since(from) > 0 {
								answered.Add(1)
							}
						}
					})
				}
				workers.Wait()
				// A write may have to wait for the call before its own, and a forwarded one travels
				// twice.
				each := clients * seconds * time.Second / time.Duration(max(1, answered.Load()))
				if want := (2*c.call + time.Duration(at)*c.away) * 11 / 10; each > want {
					t.Errorf("with %+v, a write at node %d takes %v, want at most %v", c, at, each, want)
				}
			})
		}
	}
}

// TestForwardedWritesWaitInOrder: a large one waits for its turn, and small ones wait behind it.
// That also holds if the leader's limit is lower than the follower's.
func TestForwardedWritesWaitInOrder(t *testing.T) {
	t.Parallel()
	for _, leaderLimit := range []int{2000, 1000} {
		testbed.Watched(t, func(t *testing.T) {
			c, machines := startCostly(t, testbed.Options{Adjust: func(cfg *engine.Config) {
				cfg.ForwardBytesMax = 2000
				if cfg.NodeID == 1 {
					cfg.ForwardBytesMax = leaderLimit
				}
			}})
			machines[1].Pause(time.Second)
			var want []string
			var calls sync.WaitGroup
			for i, size := range []int{500, 500, 500, 50_000, 1, 1, 500} {
				data := strings.Repeat(strconv.Itoa(i), size)
				want = append(want, data)
				calls.Go(func() {
					if err := submitTo(c.Nodes[2])(t.Context(), []byte(data)); err != nil {
						t.Errorf("write %d: %v", i, err)
					}
				})
				synctest.Wait()
			}
			calls.Wait()
			if got := c.States()[1]; !slices.Equal(got, want) {
				t.Errorf("with a limit of %d on the leader, it applied %.1q", leaderLimit, got)
			}
		})
	}
}

// TestCancelledForwardIsNotAppended: the leader drops it from its queue, although it has no
// deadline.
func TestCancelledForwardIsNotAppended(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, machines := startCostly(t, testbed.Options{})
		leader, follower := c.Follower()
		machines[leader.NodeID()].Pause(2 * time.Second)
		for range 2 {
			if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1<<20)}, func(engine.Result, error) {}); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if err := submitTo(follower)(ctx, []byte("left")); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		c.Propose("last")
		if n := leader.Metrics().Refused.Abandoned; n != 1 || machines[leader.NodeID()].Holds("left") {
			t.Errorf("the leader dropped %d writes, want the one whose caller left", n)
		}
	})
}

// TestCloseAnswersCallsInTheQueue: they were accepted, so Close waits for them as for those in the
// log.
func TestCloseAnswersCallsInTheQueue(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		c, _ := startCostly(t, m.options())
		leader := c.Leader()
		var calls sync.WaitGroup
		for range capacity / 2 {
			calls.Go(func() {
				if _, err := leader.Propose(t.Context(), make([]byte, 4000)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if leader.Metrics().Admission.Waiting == 0 {
			t.Error("no call waits")
		}
		c.Close(leader.NodeID())
		calls.Wait()
	})
}
