package host

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// scripted is a member that does what a test says. Unlike [busyMember], it doesn't look for news
// in Sleep, which would hide a lost call.
type scripted struct {
	turn     *Turn
	at       func(step string) // called in each method, with its name
	next     Next
	restless bool // the next Sleep returns false
	rounds   int
	ends     int
}

func join(ws *Workers) *scripted {
	m := &scripted{at: func(string) {}, next: Next{At: never}}
	m.turn = ws.Join(m)
	return m
}

func (m *scripted) Proposals() Proposals { return Proposals{} }

func (m *scripted) Calls() int { return 0 }

func (m *scripted) Round(out *Outbox) {
	m.rounds++
	out.Send(codec.LaneAppend, []codec.Packet{{Node: 2}})
	m.at("Round")
}

func (m *scripted) Next() Next {
	m.at("Next")
	return m.next
}

func (m *scripted) Sleep() bool {
	m.at("Sleep")
	sleeps := !m.restless
	m.restless = false
	return sleeps
}

func (m *scripted) End() { m.ends++ }

// sender is a transport that calls a function for each Send.
type sender struct {
	contract.Transport
	send func()
}

func (s sender) Send(codec.Lane, []codec.Packet) { s.send() }

// startWorkers returns workers that are all asleep. It needs virtual time.
func startWorkers(t *testing.T, n int, send func()) *Workers {
	start := time.Now()
	timers := NewTimers(func() time.Duration { return time.Since(start) }, time.Millisecond)
	ws := NewWorkers(n, sender{send: send}, timers)
	t.Cleanup(ws.Close)
	synctest.Wait()
	return ws
}

// A call at any step of a turn brings one more round. Although another worker is free, that round
// begins only after the turn, whose packets have left by then.
func TestCallAtEachStepOfATurn(t *testing.T) {
	turn := []string{"Round", "Send", "Next", "Sleep"}
	for i, step := range turn {
		synctest.Test(t, func(t *testing.T) {
			var m *scripted
			var steps []string
			m = join(startWorkers(t, 2, func() { m.at("Send") }))
			m.at = func(step string) {
				steps = append(steps, step)
				if len(steps) == i+1 {
					m.turn.Call()
					m.turn.Call()
					time.Sleep(time.Millisecond) // the other worker's chance
				}
			}
			m.turn.Start()
			synctest.Sleep(time.Second)
			if want := slices.Concat(turn, turn); !slices.Equal(steps, want) {
				t.Errorf("after a call during %s: %v, want %v", step, steps, want)
			}
		})
	}
}

func TestRoundsWithoutACall(t *testing.T) {
	for name, c := range map[string]struct {
		next     Next
		restless bool
		want     []time.Duration
	}{
		"nothing to do":      {Next{At: never}, false, []time.Duration{0}},
		"news before sleep":  {Next{At: never}, true, []time.Duration{0, 0}},
		"a passed deadline":  {Next{}, false, []time.Duration{0, 0}},
		"a deadline":         {Next{At: time.Second}, false, []time.Duration{0, time.Second}},
		"a deadline at rest": {Next{At: time.Second, Rests: true}, false, []time.Duration{0, time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, start := join(startWorkers(t, 1, func() {})), time.Now()
			m.next, m.restless = c.next, c.restless
			var got []time.Duration
			m.at = func(step string) {
				if step == "Round" {
					got = append(got, time.Since(start))
				} else if m.rounds > 1 {
					m.next.At = never
				}
			}
			m.turn.Start()
			synctest.Sleep(time.Minute)
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: rounds at %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestNoRoundBeforeStartOrAfterEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws := startWorkers(t, 2, func() {})
		m := join(ws)
		expect := func(what string, do func(), rounds, ends int) {
			do()
			synctest.Wait()
			if m.rounds != rounds || m.ends != ends {
				t.Fatalf("%s: %d rounds and %d ends, want %d and %d", what, m.rounds, m.ends, rounds, ends)
			}
		}
		m.next.At = time.Second
		expect("a call before Start", m.turn.Call, 0, 0)
		expect("Start", m.turn.Start, 1, 0)
		m.next.Ended = true
		expect("the last round", m.turn.Call, 2, 1)
		expect("a call after the end", m.turn.Call, 2, 1)
		if len(ws.timers.heap) > 0 {
			t.Error("the timers keep a member that has ended")
		}
	})
}

// A member waits for at most one pass of those in the other queue, however many they are.
func TestBusyAndRestingMembersTakeTurns(t *testing.T) {
	for _, crowdRests := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ws := startWorkers(t, 1, func() { time.Sleep(time.Second) }) // once in each pass
			var crowd []*scripted
			for range 10 * passMax {
				m := join(ws)
				m.next.Rests = crowdRests
				m.turn.Start()
				crowd = append(crowd, m)
			}
			other := join(ws)
			other.next.Rests = !crowdRests
			other.turn.Start()
			time.Sleep(time.Minute)
			for _, m := range append(crowd, other) {
				m.turn.Call()
			}
			synctest.Sleep(time.Second)
			if other.rounds != 2 {
				t.Errorf("the others rest: %v; a member got no round in two passes", crowdRests)
			}
		})
	}
}

// Members don't wait while a worker sleeps, and Close waits for all workers.
func TestAllWorkersHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 4
		var sending atomic.Int32
		ws := startWorkers(t, workers, func() {
			sending.Add(1)
			time.Sleep(time.Second)
			sending.Add(-1)
		})
		// Queue them without waking anyone, as if the first worker were still on its way.
		for range (workers - 1) * passMax {
			turn := join(ws).turn
			turn.state.Store(queued)
			ws.busy.push(turn)
		}
		join(ws).turn.Start()
		synctest.Wait()
		if n := sending.Load(); n != workers {
			t.Errorf("%d workers are at work, want %d", n, workers)
		}
		ws.Close()
		if n := sending.Load(); n != 0 {
			t.Errorf("%d workers still run after Close", n)
		}
	})
}

// Deadlines of several members are kept if some move past others, and some are removed.
func TestDeadlinesOfSeveralMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timers := startWorkers(t, 0, nil).timers
		want := []time.Duration{9, 0, 3, 8, 1, 3} // seconds; 0 for a timer that is stopped
		got := make([]time.Duration, len(want))
		var all []*Timer
		for i := range want {
			all = append(all, timers.New(func() { got[i] += timers.now() / time.Second }))
			all[i].Set(0, time.Duration(i+2)*time.Second)
		}
		for i, due := range want {
			if due == 0 {
				all[i].Stop()
			} else {
				all[i].Set(0, due*time.Second)
			}
		}
		synctest.Sleep(time.Minute)
		if !slices.Equal(got, want) {
			t.Errorf("called after %d seconds, want %d", got, want)
		}
	})
}
