package accounts

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

func TestSimulated(t *testing.T) {
	storagetest.Simulate(t, storagetest.Simulation{
		New: func() engine.StateMachine { return New() },
		Command: func(r *rand.Rand) []byte {
			command := NewCommand(0)
			for range r.IntN(8) {
				// Large amounts in few accounts make every result depend on the state.
				command = Append(command, Transfer{r.Uint32N(4), r.Uint32N(4), r.Int64N(8) << 60})
			}
			return command
		},
	})
}

func apply(t *testing.T, l *Ledger, command []byte) ([]byte, bool) {
	t.Helper()
	results := make([]engine.Result, 1)
	if err := l.Apply([]engine.Entry{{Data: command}}, results); err != nil {
		t.Fatal(err)
	}
	return Results(command, results[0].Data)
}

func TestTransfers(t *testing.T) {
	const most = math.MaxInt64
	l := New()
	for _, step := range []struct {
		transfer Transfer
		result   byte
		balances []int64
	}{
		{Transfer{0, 1, 10}, OK, []int64{-10, 10, 0}},
		{Transfer{1, 1, 10}, OK, []int64{-10, 10, 0}},
		{Transfer{1, 1, 11}, Overdraft, []int64{-10, 10, 0}},
		{Transfer{1, Last, 11}, Overdraft, []int64{-10, 10, 0}},
		{Transfer{1, Last, -1}, Invalid, []int64{-10, 10, 0}},
		{Transfer{1, Last + 1, 1}, Invalid, []int64{-10, 10, 0}},
		{Transfer{0, Last, most - 9}, Overflow, []int64{-10, 10, 0}},
		{Transfer{0, Last, most - 10}, OK, []int64{-most, 10, most - 10}},
		{Transfer{1, Last, 10}, OK, []int64{-most, 0, most}},
		{Transfer{0, Last, most}, Overflow, []int64{-most, 0, most}},
		{Transfer{Last, 0, most}, OK, []int64{0, 0, 0}},
	} {
		results, _ := apply(t, l, Append(NewCommand(1), step.transfer))
		if got := l.Balances(0, 1, Last); results[0] != step.result || !slices.Equal(got, step.balances) {
			t.Fatalf("result %d and balances %d, want %+v", results, got, step)
		}
	}
}

func TestMalformedCommandsDoNothing(t *testing.T) {
	l, deposit := New(), Transfer{0, 1, 5}
	for _, command := range [][]byte{nil, Append([]byte{9}, deposit), append(Append(NewCommand(1), deposit), 0)} {
		if _, ok := apply(t, l, command); ok || l.Balances(1)[0] != 0 {
			t.Errorf("%x was applied", command)
		}
	}
}
