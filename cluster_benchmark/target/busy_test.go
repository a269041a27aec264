package target

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

func TestLogIsBusyWhileAnyGroupWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &backlog{busy: safety.NewStopwatch()}
		a, b := &timedGroup{backlog: log}, &timedGroup{backlog: log}
		for i, step := range []struct {
			note    func(uint64)
			seq     uint64
			seconds float64 // in total, a second later
		}{
			{a.noteFlushed, 0, 0}, {a.noteSubmitted, 1, 1}, {a.noteSubmitted, 2, 2}, {a.noteFlushed, 1, 3},
			{b.noteSubmitted, 1, 4}, {a.noteFlushed, 2, 5}, {a.noteFlushed, 2, 6}, {b.noteFlushed, 1, 6}, {b.noteSubmitted, 2, 7},
		} {
			step.note(step.seq)
			<-time.After(time.Second)
			if got := log.busy.Total(); got.Seconds() != step.seconds {
				t.Fatalf("step %d: busy for %v, want %g s", i, got, step.seconds)
			}
		}
		b.noteFlushed(2)
		if _, shortest := log.read(); shortest != time.Second {
			t.Errorf("the shortest period took %v, want the last one's second", shortest)
		}
	})
}

func TestApplyIsTimedOnceForItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := NewWatch(nil, 3, "slow")
		slow, record := safety.NewMachine(0, 0), safety.NewMachine(0, 0)
		slow.Throttle(1)
		watch.Attach(slow, 0)
		watch.Attach(safety.NewMachine(0, 0), 1)
		watch.Attach(record, 2)
		entries := []engine.Entry{{Data: make([]byte, safety.IdentityBytes)}}
		if err := record.Around("slow", slow).Apply(entries, make([]engine.Result, 1)); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if b := watch.Read(Counters{}, func(int) bool { return true }); b.Elapsed != 2*time.Second || [3]time.Duration(b.Apply) != [3]time.Duration{time.Second, 0, time.Second} {
			t.Errorf("%+v, want one of two seconds in the first and last group", b)
		}
	})
}

// BenchmarkWatch measures what a node with a user's workload pays for each batch.
func BenchmarkWatch(b *testing.B) {
	log := &timedGroup{backlog: &backlog{busy: safety.NewStopwatch()}}
	apply, results := safety.NewStopwatch(), make([]engine.Result, 256)
	var states States
	for b.Loop() {
		log.noteSubmitted(1)
		log.noteFlushed(1)
		apply.Start()
		states.Answers.Add(results)
		apply.Stop()
	}
}
