package pipeline

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/session"
)

// timed is a state machine on disk that records the times of its entries, in milliseconds.
type timed struct {
	disk
	times []string
}

func (m *timed) note(e Entry) {
	about := "-"
	if !e.Time.IsZero() {
		about = fmt.Sprint(e.Time.UnixMilli())
	}
	m.times = append(m.times, fmt.Sprintf("%d%s@%s", e.ID.Index, e.Data, about))
}

func (m *timed) Apply(entries []Entry, results []Result) error {
	for _, e := range entries {
		m.note(e)
	}
	return m.disk.Apply(entries, results)
}

func (m *timed) Tick(e Entry) error {
	m.note(e)
	m.disk.given = e.ID
	return nil
}

// pushTime pushes the time as a leader writes it.
func pushTime(t *testing.T, a *Applier, first codec.Index, millis uint64, tick bool) {
	t.Helper()
	e := session.Time(millis, tick)
	entries := [][]byte{session.AppendEntry(nil, &e)}
	if first == 2 {
		begin := session.Entry{Op: session.OpRegister, Session: session.Clock, Capacity: 10}
		entries = [][]byte{session.AppendEntry(nil, &begin), entries[0]}
	}
	a.Push(sealed(t, codec.EntrySession, first, entries...), nil)
}

// TestEntriesHaveTheTimeBeforeThem: that is the newest one in the log, also behind a snapshot and
// for a state machine that holds some entries.
func TestEntriesHaveTheTimeBeforeThem(t *testing.T) {
	sm := &timed{}
	a := newTestApplier(t, sm, ApplierEvents{})
	a.Push(testFrame(t, 1, 1, "a"), nil)
	pushTime(t, a, 2, 1000, false)
	a.Push(testFrame(t, 1, 4, "b", "c"), nil)
	pushTime(t, a, 6, 900, false) // by a leader whose clock is behind
	a.Push(testFrame(t, 1, 7, "d"), nil)
	pushSession(t, a, 8, register(10))
	pushSession(t, a, 9, commandEntry(8, 1, 0, "e"))
	pushTime(t, a, 10, 2000, true)
	c, err := sync1(t, a)
	if err != nil {
		t.Fatal(err)
	}
	a.Push(testFrame(t, 1, 11, "f"), nil)
	a.Close()
	if got, want := strings.Join(sm.times, " "), "1a@- 4b@1000 5c@1000 7d@1000 9e@1000 10@2000 11f@2000"; got != want || a.Time() != 2000 {
		t.Errorf("got %s, and time %d; want %s", got, a.Time(), want)
	}
	for _, from := range []ApplierStart{{Base: c.Base, Sessions: c.Sessions, Held: at(10)}, {Held: at(10)}} {
		again := &timed{disk: disk{held: at(10)}}
		b, err := NewApplier(again, from, ApplierEvents{})
		if err != nil {
			t.Fatal(err)
		}
		if from.Sessions == nil {
			b.Push(testFrame(t, 1, 1, "a"), nil)
			pushTime(t, b, 2, 1000, false)
			b.Push(testFrame(t, 1, 4, "b", "c", "d", "e", "e", "e"), nil)
			pushTime(t, b, 10, 2000, true)
		}
		b.Push(testFrame(t, 1, 11, "f"), nil)
		b.Close()
		if got := strings.Join(again.times, " "); got != "11f@2000" {
			t.Errorf("after a restart: %s", got)
		}
	}
}

// TestNewLogContinuesTheTime: an imported state keeps the time, and no session.
func TestNewLogContinuesTheTime(t *testing.T) {
	a := newTestApplier(t, &timed{}, ApplierEvents{})
	pushSession(t, a, 1, register(10))
	without, err := sync1(t, a)
	if err != nil {
		t.Fatal(err)
	}
	pushTime(t, a, 2, 1000, false)
	with, err := sync1(t, a)
	if err != nil {
		t.Fatal(err)
	}
	a.Close()
	if only, err := OnlyTime(without.Sessions); only != nil || err != nil {
		t.Errorf("without a time: %x, %v", only, err)
	}
	only, err := OnlyTime(with.Sessions)
	if err != nil {
		t.Fatal(err)
	}
	state, err := readState(codec.LogBase{}, only)
	if err != nil || state.sessions.Time() != 1000 || state.sessions.Len() != 1 || !state.given.IsZero() {
		t.Errorf("time %d, %d sessions, given %v, %v", state.sessions.Time(), state.sessions.Len(), state.given, err)
	}
	if _, err := OnlyTime([]byte{9}); !errors.Is(err, codec.ErrVersion) {
		t.Errorf("sessions of another version: %v", err)
	}
}

func TestFailedTickStopsTheNode(t *testing.T) {
	failed := make(chan error, 1)
	a := newTestApplier(t, failingTicker{}, ApplierEvents{Failed: func(err error) { failed <- err }})
	pushTime(t, a, 2, 1000, true)
	a.Close()
	if got := fmt.Sprint(<-failed); !strings.HasPrefix(got, "state machine failed in Tick at entry 3: panic: at 1000") {
		t.Errorf("got %s", got)
	}
}

type failingTicker struct{ StateMachine }

func (failingTicker) Tick(e Entry) error { panic(fmt.Sprint("at ", e.Time.UnixMilli())) }
