package session

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// setTime begins the clock if needed, and sets it.
func setTime(t *testing.T, table *Table, millis uint64) {
	t.Helper()
	if table.Time() == 0 {
		if v := table.Begin(codec.LogID{Index: 1}, &Entry{Op: OpRegister, Session: Clock, Capacity: 4}); v.Err != nil {
			t.Fatal(v.Err)
		}
	}
	e := Time(millis, millis%2 == 0)
	if v := table.Begin(codec.LogID{Index: 1}, &e); v.Do || v.Wait {
		t.Fatalf("the time is a command for the state machine: %+v", v)
	}
}

func TestTimeNeverGoesBack(t *testing.T) {
	table := NewTable()
	for _, step := range []struct{ set, want uint64 }{{1000, 1000}, {1001, 1001}, {900, 1001}, {1001, 1001}, {5000, 5000}} {
		setTime(t, table, step.set)
		again, err := ReadTable(table.AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		if now, then := table.Time(), again.Time(); now != step.want || then != step.want {
			t.Errorf("set to %d, the time is %d, and %d in a snapshot; want %d", step.set, now, then, step.want)
		}
	}
}

// TestClockIsNeverEvicted: not by more sessions than there is room for, and a new session has room
// beside it.
func TestClockIsNeverEvicted(t *testing.T) {
	for capacity := uint64(1); capacity < 4; capacity++ {
		table := NewTable()
		setTime(t, table, 1000)
		for index := codec.Index(2); index < 10; index++ {
			begin(t, table, index, register(capacity))
			if v := begin(t, table, index, put(contract.SessionID(index), 1, 0)); !v.Do {
				t.Errorf("room for %d: a new session is gone: %+v", capacity, v)
			}
		}
		if table.Time() != 1000 || table.Len() != int(max(2, capacity)) {
			t.Errorf("room for %d: the time is %d in a table of %d sessions", capacity, table.Time(), table.Len())
		}
	}
}

// TestClockReturns to a table from a node of a version before 0.4 that has evicted it.
func TestClockReturns(t *testing.T) {
	table := NewTable()
	for _, millis := range []uint64{1000, 2000} {
		e := Time(millis, false)
		if v := table.Begin(codec.LogID{Index: 1}, &e); v.Do || table.Time() != millis || table.Len() != 1 {
			t.Errorf("%+v, time %d, %d sessions; want %d and 1", v, table.Time(), table.Len(), millis)
		}
	}
}

// TestOlderVersionsKeepTheTime: the model, which knows nothing of the clock, gives every client the
// same answers and ends with the same time.
func TestOlderVersionsKeepTheTime(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 2))
		older, table := newModel(), &driver{table: NewTable()}
		at := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}}
		take := func(e Entry) {
			at.Index++
			want := older.take(at, &e, func() []byte { return answerTo(at) })
			if got := table.take(at, &e); got != want && e.Session != Clock {
				t.Fatalf("seed %d, entry %d, %+v: %q, want %q", seed, at.Index, e, got, want)
			}
			table.flush()
		}
		take(Entry{Op: OpRegister, Session: Clock, Capacity: 5})
		for i, e := range randomEntries(r, 200) {
			if e.Op == OpRegister {
				e.Capacity++ // at least one session beside the clock
			}
			take(Time(uint64(1000+i), false)) // before each batch, so that the clock was used last
			take(e)
		}
		if now := table.table.Time(); now != older.sessions[Clock].answered || now < 1100 {
			t.Fatalf("seed %d: the time is %d, want %d", seed, now, older.sessions[Clock].answered)
		}
	}
}
