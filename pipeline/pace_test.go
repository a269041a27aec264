package pipeline

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// database is a state machine that needs some time for each entry.
type database struct {
	each           time.Duration
	perCall, stall time.Duration // the stall is that of the first call
	calls          []int         // number of entries in each
}

func (d *database) Apply(entries []Entry, _ []Result) error {
	d.calls = append(d.calls, len(entries))
	time.Sleep(time.Duration(len(entries))*d.each + d.perCall + d.stall)
	d.stall = 0
	return nil
}

// TestSlowStateMachineComesBackOften: a slow state machine gets fewer entries in one call than a
// fast one.
func TestSlowStateMachineComesBackOften(t *testing.T) {
	for _, c := range []struct {
		each           time.Duration
		fewest, atMost int // entries of the last full call
	}{{5 * time.Millisecond, 10, 20}, {time.Second, 1, 1}, {time.Microsecond, 3000, applyEntriesMax}} {
		t.Run(c.each.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sm := &database{each: c.each}
				a := newTestApplier(t, sm, ApplierEvents{})
				f, b, answers := frameWith(t, 1, manyEntries(10_000)...)
				a.Push(f, b)
				if err := a.Close(); err != nil {
					t.Fatal(err)
				}
				if last := sm.calls[len(sm.calls)-2]; last < c.fewest || last > c.atMost {
					t.Errorf("calls of %v an entry had %v entries, want %d to %d in the end", c.each, sm.calls[:min(20, len(sm.calls))], c.fewest, c.atMost)
				}
				if got := answers(); got == "" {
					t.Error("nobody was answered")
				}
			})
		})
	}
}

// TestCallsGrowAgainAfterAStall: a state machine with a cost for each call, such as a sync, needs
// large ones to keep up.
func TestCallsGrowAgainAfterAStall(t *testing.T) {
	for _, perCall := range []time.Duration{5 * time.Millisecond, 80 * time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			sm := &database{perCall: perCall, stall: 10 * time.Second}
			a := newTestApplier(t, sm, ApplierEvents{})
			f, b, _ := frameWith(t, 1, manyEntries(10_000)...)
			a.Push(f, b)
			if err := a.Close(); err != nil || len(sm.calls) > 20 {
				t.Errorf("10,000 entries took %d calls of %v, want at most 20; %v", len(sm.calls), perCall, err)
			}
		})
	}
}

func manyEntries(n int) []string {
	entries := make([]string, n)
	for i := range entries {
		entries[i] = fmt.Sprint(i)
	}
	return entries
}

// TestCutEndsWithTheCallThatRuns: Cut doesn't interrupt the current call. Callers of later entries
// get an UnknownError, and no failure is reported.
func TestCutEndsWithTheCallThatRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sm, failed := &database{each: time.Second}, error(nil)
		a := newTestApplier(t, sm, ApplierEvents{Failed: func(err error) { failed = err }})
		f, b, _ := frameWith(t, 1, manyEntries(100)...)
		a.Push(f, b)
		behind := error(nil)
		a.Await(func(err error) { behind = err })
		time.AfterFunc(70*time.Second, a.Cut) // the first call has 64 entries, later ones have one
		began := time.Now()
		if err := a.Close(); err != nil || failed != nil {
			t.Errorf("Close returned %v, and %v was reported, want no failure", err, failed)
		}
		if took := time.Since(began); took < 70*time.Second || took > 71*time.Second {
			t.Errorf("closed after %v, want one call after the cut", took)
		}
		if !errors.Is(behind, contract.ErrStopped) {
			t.Errorf("the function behind the entries got %v, want %v", behind, contract.ErrStopped)
		}
	})
}
