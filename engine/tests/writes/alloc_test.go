package writes

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

// TestAllocationsOfTheGuidesCalls counts those of all three nodes. It must not run beside other
// tests.
func TestAllocationsOfTheGuidesCalls(t *testing.T) {
	if raceEnabled {
		t.Skip("SKIPPED: under the race detector, sync.Pool drops values")
	}
	// With one processor and virtual time, the size of batches does not depend on the machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// The last case mixes the first two: calls at the leader, and calls at a follower.
	places := [][]engine.NodeID{{1}, {2}, {1, 2, 3}}
	for name, client := range guideClients {
		for _, at := range testenv.Sample(places[:2], places) {
			testbed.Watched(t, func(t *testing.T) {
				const clients, rounds = 256, 20
				c := testbed.Start(t, testbed.Options{Nodes: 3, Blind: true, Away: 2 * time.Millisecond, SyncTime: time.Millisecond})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				var writes []site.Call
				for i := range clients {
					writes = append(writes, client(t, c.Nodes[at[i%len(at)]]))
				}
				run := func(rounds int) {
					var running sync.WaitGroup
					for _, write := range writes {
						running.Go(func() {
							for range rounds {
								if err := write(ctx); err != nil {
									t.Error(err)
								}
							}
						})
					}
					running.Wait()
				}
				run(2 * rounds)
				each := testing.AllocsPerRun(1, func() { run(rounds) }) / (clients * rounds)
				if t.Logf("%s at %v: %.2f allocations per write", name, at, each); each > 1 {
					t.Error("want at most one")
				}
			})
		}
	}
}

var guideClients = map[string]func(*testing.T, *engine.Raft) site.Call{
	"Submit": func(_ *testing.T, r *engine.Raft) site.Call {
		return site.Submit(r, engine.Proposal{Data: make([]byte, 128), Forward: true})
	},
	"Session.Do": func(t *testing.T, r *engine.Raft) site.Call {
		s, data := forwardingSession(t, r), make([]byte, 128)
		return func(ctx context.Context) error { return testbed.Err(s.Do(ctx, data)) }
	},
	"SubmitAsync in a session": func(t *testing.T, r *engine.Raft) site.Call {
		p, answer := engine.Proposal{Data: make([]byte, 128), Session: forwardingSession(t, r)}, make(chan error, 1)
		done := func(_ engine.Result, err error) { answer <- err }
		return func(context.Context) error {
			if err := r.SubmitAsync(context.Background(), p, done); err != nil {
				return err
			}
			return <-answer
		}
	},
}

func forwardingSession(t *testing.T, r *engine.Raft) *engine.Session {
	s, err := r.OpenSession(t.Context(), engine.Forwarding())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestProposeLeavesDataOnTheStack: a command that is built in an array costs no allocation.
func TestProposeLeavesDataOnTheStack(t *testing.T) {
	if raceEnabled {
		t.Skip("SKIPPED: under the race detector, sync.Pool drops values")
	}
	testbed.Watched(t, func(t *testing.T) {
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
		// Some writes also make the log or the register grow.
		least := func(write func()) float64 {
			fewest := testing.AllocsPerRun(1, write)
			for range 50 {
				fewest = min(fewest, testing.AllocsPerRun(1, write))
			}
			return fewest
		}
		prepared := make([]byte, 64)
		onHeap := least(func() { testbed.Put(t, r, prepared) })
		onStack := least(func() {
			var command [64]byte
			testbed.Put(t, r, command[:])
		})
		if onStack > onHeap {
			t.Errorf("%v allocations, and %v with data on the heap", onStack, onHeap)
		}
	})
}
