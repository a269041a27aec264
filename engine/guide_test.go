package engine_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
	"github.com/millrace/millrace/internal/testenv"
)

// TestGuideStateMachine: the state machine that users copy from the guide keeps the contract.
func TestGuideStateMachine(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return new(total), nil }}
		},
		Command: func(i int) []byte { return strconv.AppendInt(nil, int64(i)+1, 10) },
		State:   func(m engine.StateMachine) (string, error) { return strconv.Itoa(m.(*total).sum), nil },
	})
}

// TestExampleStateMachine does the same for the one in the examples, including a snapshot of an
// empty state.
func TestExampleStateMachine(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return new(lines), nil }}
		},
		Command: func(i int) []byte { return fmt.Appendf(nil, "line\n%d", i) },
		State:   func(m engine.StateMachine) (string, error) { return fmt.Sprintf("%q", m.(*lines).lines), nil },
	})
	for _, want := range [][]string{nil, {""}, {"", "a", ""}} {
		source, err := (&lines{lines: want}).Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var written bytes.Buffer
		if _, err := source.WriteTo(&written); err != nil {
			t.Fatal(err)
		}
		restored := &lines{lines: []string{"old"}}
		if err := restored.Restore(&written); err != nil || fmt.Sprintf("%q", restored.lines) != fmt.Sprintf("%q", want) {
			t.Errorf("restored %q, %v; want %q", restored.lines, err, want)
		}
	}
}

var forgetsFlag = flag.Bool("forgets", false, "run TestQueueThatForgets itself, which fails")

// forgetful is the queue with a bug: its snapshots lack the ends of the leases.
type forgetful struct{ queue }

func (q *forgetful) Restore(r io.Reader) error {
	err := q.queue.Restore(r)
	for i := range q.jobs {
		q.jobs[i].Until = time.Time{}
	}
	return err
}

// TestQueueThatForgets: Simulate finds that bug, names the rule and prints a history.
func TestQueueThatForgets(t *testing.T) {
	t.Parallel()
	if *forgetsFlag {
		storagetest.Simulate(t, storagetest.Simulation{New: func() engine.StateMachine { return new(forgetful) }, Command: randomCommand})
		return
	}
	testenv.OnlyFull(t, "takes seconds to check the guide; storagetest explains the same bug")
	out, err := exec.Command(os.Args[0], "-test.run", "^TestQueueThatForgets$", "-forgets").CombinedOutput()
	for _, want := range []string{
		"guide_test.go:", "Restore must load everything that the state had at Snapshot", "  enqueue ", "  lease ", "loads the snapshot that node", `: "no job"`, "set Simulation.Seed to",
	} {
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%v; no %q in\n%s", err, want, out)
		}
	}
}
