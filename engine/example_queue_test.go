package engine_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
	"github.com/millrace/millrace/internal/testenv"
)

// queue is a queue of jobs. A worker leases one for some seconds. If it does not complete the job
// by then, another worker gets it.
type queue struct{ jobs []job }

type job struct {
	Name  string
	Until time.Time // end of its lease
}

func (q *queue) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, entry := range entries {
		results[i].Data = []byte(q.do(string(entry.Data), entry.Time))
	}
	return nil
}

func (q *queue) do(command string, now time.Time) string {
	var name string
	var seconds int
	is := func(format string, values ...any) bool {
		n, _ := fmt.Sscanf(command, format, values...)
		return n == len(values)
	}
	switch {
	case is("enqueue %s", &name):
		q.jobs = append(q.jobs, job{Name: name})
		return "enqueued"
	case is("lease %d", &seconds):
		for i := range q.jobs {
			if j := &q.jobs[i]; !now.Before(j.Until) { // it was never leased, or the lease has expired
				j.Until = now.Add(time.Duration(seconds) * time.Second)
				return j.Name
			}
		}
		return "no job"
	case is("complete %s", &name):
		q.jobs = slices.DeleteFunc(q.jobs, func(j job) bool { return j.Name == name })
		return "completed"
	}
	return "unknown command"
}

func (q *queue) Snapshot() (engine.SnapshotSource, error) {
	state, err := json.Marshal(q.jobs)
	return engine.SnapshotFunc(func(w io.Writer) error {
		_, err := w.Write(state)
		return err
	}), err
}

func (q *queue) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	q.jobs = nil
	return json.Unmarshal(state, &q.jobs)
}

func TestQueue(t *testing.T) {
	storagetest.Simulate(t, storagetest.Simulation{
		New:     func() engine.StateMachine { return new(queue) },
		Command: randomCommand,
		Runs:    testenv.Sample(100, 0), // 0 is the default of 1000
	})
}

func randomCommand(r *rand.Rand) []byte {
	commands := []string{"enqueue a", "enqueue b", "lease 30", "lease 60", "complete a", "complete b"}
	return []byte(commands[r.IntN(len(commands))])
}
