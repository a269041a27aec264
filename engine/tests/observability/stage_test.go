package observability

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestStages: the leader reports every stage of every write, and the sum of intake, quorum, apply
// and answer is at most the latency.
func TestStages(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		const clients, puts = 8, 50
		o.Adjust = testbed.LongTimeouts
		recorders := testbed.StageRecorders(&o)
		c := testbed.Start(t, o)
		leader := c.Leader()
		var wg sync.WaitGroup
		var waited [clients]time.Duration
		for client := range clients {
			wg.Go(func() {
				for range puts {
					begun := time.Now()
					if _, err := leader.Propose(t.Context(), []byte("x")); err != nil {
						t.Error(err)
					}
					waited[client] += time.Since(begun)
				}
			})
		}
		wg.Wait()
		c.Agree(clients * puts)
		c.AwaitAcks(leader)
		recorder := recorders[leader.NodeID()]
		const all = clients * puts
		want := [engine.StageEnd]int{engine.StageIntake: all, engine.StageQuorum: all, engine.StageApply: all, engine.StageAnswer: all}
		if !o.Memory {
			want[engine.StageWALWrite], want[engine.StageWALSync] = all, all
		}
		testbed.Until(t, "the last answers of peers and the log", func() bool {
			got := recorder.Counts()
			want[engine.StageNetwork] = max(all, got[engine.StageNetwork])
			return got == want
		})
		latency := time.Duration(0)
		for _, d := range waited {
			latency += d
		}
		recorder.Mu.Lock()
		defer recorder.Mu.Unlock()
		sum := recorder.Sum[engine.StageIntake] + recorder.Sum[engine.StageQuorum] + recorder.Sum[engine.StageApply] + recorder.Sum[engine.StageAnswer]
		if sum > latency || recorder.Least < 0 { // a caller who stood still before or behind the stages has waited for longer
			t.Errorf("stages of %v in all, of latencies of %v in all; least is %v", sum, latency, recorder.Least)
		}
		peers := slices.Sorted(maps.Keys(recorder.Peers))
		if !slices.Equal(peers, c.Others(leader.NodeID())) || recorder.Count[engine.StageNetwork] > 2*all {
			t.Errorf("%d times of the network, of peers %v", recorder.Count[engine.StageNetwork], recorder.Peers)
		}
		for id, other := range recorders {
			if id != leader.NodeID() && other.Count != [engine.StageEnd]int{} {
				t.Errorf("follower %d was told of %v", id, other.Count)
			}
		}
	})
}

// TestStagesAddUp: if only the network takes time, the sum of intake, quorum, apply and answer is
// the latency.
func TestStagesAddUp(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		const puts, away = 20, 10 * time.Millisecond
		o := testbed.Options{Nodes: 3, Memory: true, Away: away}
		recorders := testbed.StageRecorders(&o)
		c := testbed.Start(t, o)
		leader := c.Leader()
		begun := time.Now()
		for range puts {
			if _, err := leader.Propose(t.Context(), []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		latency, recorder := time.Since(begun), recorders[leader.NodeID()]
		sum := recorder.Sum[engine.StageIntake] + recorder.Sum[engine.StageQuorum] + recorder.Sum[engine.StageApply] + recorder.Sum[engine.StageAnswer]
		if sum != latency || latency < puts*away || recorder.Count[engine.StageAnswer] != puts {
			t.Errorf("%d stages of %v in all, of latencies of %v in all", recorder.Count[engine.StageAnswer], sum, latency)
		}
	})
}

// TestStagesHoldWhatTheyAreNamedFor: the disk of a single node counts in quorum, a slow state
// machine in apply.
func TestStagesHoldWhatTheyAreNamedFor(t *testing.T) {
	testbed.Virtually(t, testStagesHoldWhatTheyAreNamedFor)
}

func testStagesHoldWhatTheyAreNamedFor(t *testing.T) {
	const slow = 20 * time.Millisecond
	var recorder testbed.StageRecorder
	c := testbed.Start(t, testbed.Options{Nodes: 1, SyncTime: time.Millisecond,
		Adjust: func(cfg *engine.Config) { cfg.Stages, cfg.StageInterval = recorder.Observe, time.Nanosecond },
		Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			sm := testbed.NewCostly()
			sm.Cost(slow)
			return sm, &sm.Register
		},
	})
	c.Propose("x")
	testbed.Until(t, "the log", func() bool { return recorder.Counts()[engine.StageWALSync] == 1 })
	recorder.Mu.Lock()
	defer recorder.Mu.Unlock()
	if recorder.Sum[engine.StageApply] < slow {
		t.Errorf("apply took %v, and the state machine %v", recorder.Sum[engine.StageApply], slow)
	}
	if disk := recorder.Sum[engine.StageWALWrite] + recorder.Sum[engine.StageWALSync]; disk > recorder.Sum[engine.StageQuorum] || disk == 0 {
		t.Errorf("the log took %v of %v to the commit", disk, recorder.Sum[engine.StageQuorum])
	}
	if recorder.Count[engine.StageNetwork] != 0 {
		t.Errorf("told of the network %d times, without peers", recorder.Count[engine.StageNetwork])
	}
}
