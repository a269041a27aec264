package host

import (
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// busyMember checks how workers drive a member: it takes what was posted, as a member empties its
// inbox.
type busyMember struct {
	t       *testing.T
	turn    *Turn
	posted  atomic.Int64
	flushed atomic.Int64 // posted without a call unless the member is asleep
	asleep  atomic.Bool
	driven  atomic.Bool
	seen    int64 // sum of both; owner: the worker
	want    int64
	done    chan struct{} // closed once seen is want
	ended   chan struct{}
}

func (m *busyMember) Proposals() Proposals { return Proposals{} }

func (m *busyMember) Calls() int { return 0 }

func (m *busyMember) Round(*Outbox) {
	if m.driven.Swap(true) {
		m.t.Error("two workers drive a member at the same time")
	}
	m.asleep.Store(false)
	if now := m.posted.Load() + m.flushed.Load(); now != m.seen {
		if m.seen = now; now == m.want {
			close(m.done)
		}
	}
	m.driven.Store(false)
}

func (m *busyMember) Next() Next {
	return Next{At: never, Ended: m.posted.Load() > m.want, Rests: m.seen%2 == 0}
}

func (m *busyMember) Sleep() bool {
	m.asleep.Store(true)
	return m.posted.Load()+m.flushed.Load() == m.seen
}

func (m *busyMember) End() { close(m.ended) }

// Whatever a member is called for, and however many call it, a round of it follows, on one worker
// at a time. A lost call leaves all goroutines blocked, which fails the test.
func TestNoCallIsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const callers, calls = 8, 400
		start := time.Now()
		ws := NewWorkers(3, &wire{}, NewTimers(func() time.Duration { return time.Since(start) }, time.Millisecond))
		members := make([]*busyMember, 40)
		for i := range members {
			m := &busyMember{t: t, want: callers * calls, done: make(chan struct{}), ended: make(chan struct{})}
			m.turn = ws.Join(m)
			m.turn.Call() // before it starts: counts for its first round
			m.turn.Start()
			members[i] = m
		}
		var all sync.WaitGroup
		for caller := range callers {
			all.Go(func() {
				random := rand.New(rand.NewPCG(1, uint64(caller)))
				for range calls {
					for _, i := range random.Perm(len(members)) {
						if m := members[i]; caller%2 == 0 {
							m.posted.Add(1)
							m.turn.Call()
						} else if m.flushed.Add(1); m.asleep.Load() {
							m.turn.Call()
						}
					}
				}
			})
		}
		all.Wait()
		for _, m := range members {
			<-m.done
			m.posted.Add(m.want + 1)
			m.turn.Call()
			<-m.ended
			m.turn.Call() // does nothing
		}
		ws.Close()
	})
}

// A member is called between its deadline and the next point of the grid, also after it has moved
// the deadline in either direction.
func TestDeadlinesAreKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const grid = 25 * time.Millisecond
		start := time.Now()
		now := func() time.Duration { return time.Since(start) }
		timers := NewTimers(now, grid)
		for seed := range uint64(300) {
			random := rand.New(rand.NewPCG(1, seed))
			calls, due := 0, time.Duration(0)
			var timer *Timer
			set := func() {
				due = now() + time.Millisecond + time.Duration(random.Int64N(int64(300*time.Millisecond)))
				timer.Set(now(), due)
			}
			timer = timers.New(func() {
				if late := now() - due; late < 0 || late > grid {
					t.Errorf("called %v after the deadline, want 0 to %v", late, grid)
				}
				if calls++; calls < 20 {
					set()
					set()
				}
			})
			for range 1 + random.IntN(5) {
				set()
			}
			want := 20
			if seed%10 == 0 {
				timer.Stop()
				want = 0
			}
			time.Sleep(10 * time.Second)
			if synctest.Wait(); calls != want {
				t.Fatalf("called %d times, want %d", calls, want)
			}
		}
	})
}

// sent records the calls of Send.
type sent struct {
	contract.Transport
	calls []codec.Packet // the first packet of each
	sizes []int
}

func (s *sent) Send(_ codec.Lane, packets []codec.Packet) {
	s.calls, s.sizes = append(s.calls, packets[0]), append(s.sizes, len(packets))
}

// Packets of several groups for the same peer leave together, in order.
func TestPacketsLeaveTogether(t *testing.T) {
	t.Parallel()
	s := &sent{}
	out := NewOutbox(s)
	for group := range codec.GroupID(3) {
		out.Send(codec.LaneAppend, []codec.Packet{{Node: 2, Message: codec.Message{Group: group}}, {Node: 3}})
	}
	out.Send(codec.LaneControl, []codec.Packet{{Node: 3}})
	if len(s.calls) != 0 {
		t.Fatalf("%d calls before Flush", len(s.calls))
	}
	out.Flush()
	out.Flush()
	if len(s.calls) != 3 || s.sizes[0] != 3 || s.sizes[1] != 1 || s.sizes[2] != 3 || s.calls[0].Node != 2 {
		t.Errorf("sent packets in calls of %v, want 3 for node 2, and 1 and 3 for node 3", s.sizes)
	}
}

// recorder keeps the stamps of all packets, by stream.
type recorder struct {
	contract.Transport
	stamps [codec.LaneEnd][]int64
}

func (r *recorder) Send(lane codec.Lane, packets []codec.Packet) {
	for _, p := range packets {
		r.stamps[lane] = append(r.stamps[lane], p.Message.Stamp)
	}
}

// Each packet leaves once, in order and on its own stream, although its sender reuses the slice.
func TestOutboxKeepsEveryStreamInOrder(t *testing.T) {
	t.Parallel()
	got, want := &recorder{}, &recorder{}
	out, packets := NewOutbox(got), []codec.Packet{{Node: 2}}
	for _, count := range []int{3, keptPackets + 1, 0, 3} {
		for range count {
			for lane := codec.LaneControl; lane < codec.LaneEnd; lane++ {
				packets[0].Message.Stamp++
				out.Send(lane, packets)
				want.Send(lane, packets)
			}
		}
		out.Flush()
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("after a flush of %d packets on each stream, others have left than were sent", count)
		}
	}
}

// TestBusyQueueKeepsItsSize: a queue that is never empty needs no more memory, and keeps its order.
func TestBusyQueueKeepsItsSize(t *testing.T) {
	t.Parallel()
	var q queue
	turns := make([]Turn, 100)
	for i := range turns {
		q.push(&turns[i])
	}
	var pass []*Turn
	for taken := 0; taken < 100_000; {
		pass = q.pop(pass[:0], passMax)
		for _, got := range pass {
			if want := &turns[taken%len(turns)]; got != want {
				t.Fatalf("member %d came out of order", taken)
			}
			q.push(got)
			taken++
		}
	}
	if q.len() != len(turns) || cap(q.turns) > 5*len(turns) {
		t.Errorf("the queue has %d members and room for %d, want %d and at most %d", q.len(), cap(q.turns), len(turns), 5*len(turns))
	}
}

func TestOutboxForgetsFormerPeers(t *testing.T) {
	t.Parallel()
	out := NewOutbox(&recorder{})
	out.Send(codec.LaneControl, []codec.Packet{{Node: 2}})
	for range 2 * sweepEvery {
		out.Send(codec.LaneControl, []codec.Packet{{Node: 3}})
		out.Flush()
	}
	if len(out.peers) != 1 || out.peers[0].node != 3 {
		t.Errorf("the outbox has %+v, want only node 3", out.peers)
	}
}

// costlyMember is a member whose rounds take a while, and that has no deadlines.
type costlyMember struct {
	busyMember
	cost   time.Duration
	rounds *sync.WaitGroup
	driver *Outbox // of the worker that ran its last round
}

func (m *costlyMember) Round(out *Outbox) {
	time.Sleep(m.cost)
	m.driver = out
	m.rounds.Done()
}

func (m *costlyMember) Next() Next { return Next{At: never} }

// A sync wakes all groups together. Idle workers share those with costly rounds, and leave the
// cheap ones to one worker, which sends their packets together.
func TestIdleWorkersTakeSlowMembers(t *testing.T) {
	t.Parallel()
	for cost, want := range map[time.Duration]int{slowRound: passMax, slowRound / 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			ws := NewWorkers(2*passMax, &wire{}, NewTimers(func() time.Duration { return time.Since(start) }, time.Millisecond))
			defer ws.Close()
			var rounds sync.WaitGroup
			members := make([]*costlyMember, passMax)
			for i := range members {
				members[i] = &costlyMember{cost: cost, rounds: &rounds}
				members[i].turn = ws.Join(members[i])
				rounds.Add(1)
				members[i].turn.Start()
			}
			rounds.Wait()
			synctest.Wait()

			// No worker may look before all are queued.
			ws.mu.Lock()
			for _, m := range members {
				rounds.Add(1)
				m.turn.state.Store(queued)
				ws.busy.push(m.turn)
			}
			first := ws.claimSleeper()
			ws.mu.Unlock()
			first.wake <- struct{}{}
			rounds.Wait()
			drivers := map[*Outbox]bool{}
			for _, m := range members {
				drivers[m.driver] = true
			}
			if len(drivers) != want {
				t.Errorf("%d workers ran rounds of %v, want %d", len(drivers), cost, want)
			}
		})
	}
}
