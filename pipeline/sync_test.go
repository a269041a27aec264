package pipeline

import (
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// slowDisk syncs in the background. Each sync ends with the next function from outcomes.
type slowDisk struct {
	disk
	outcomes chan func() (codec.LogID, error)
	startErr error
}

func (d *slowDisk) StartSync() (func() (codec.LogID, error), error) {
	return func() (codec.LogID, error) { return (<-d.outcomes)() }, d.startErr
}

func (d *slowDisk) Adopt(r io.Reader, at codec.LogID) error {
	d.given = at
	return d.Restore(r)
}

func reports(id codec.LogID, err error) func() (codec.LogID, error) {
	return func() (codec.LogID, error) { return id, err }
}

// syncing is an applier that has begun to sync its first two entries.
type syncing struct {
	*Applier
	sm      *slowDisk
	failed  chan error
	capture Captured
	wait    func() error
}

func beginSync(t *testing.T, startErr error) (*syncing, error) {
	t.Helper()
	s := &syncing{sm: &slowDisk{outcomes: make(chan func() (codec.LogID, error), 1), startErr: startErr}, failed: make(chan error, 1)}
	var err error
	s.Applier, err = NewApplier(s.sm, ApplierStart{Collector: &parts{}}, ApplierEvents{Failed: func(err error) { s.failed <- err }})
	if err != nil {
		t.Fatal(err)
	}
	pushSession(t, s.Applier, 1, register(10))
	pushSession(t, s.Applier, 2, commandEntry(1, 1, 0, "before"))
	started := make(chan error)
	s.StartSync(func(c CapturedShare, wait func() error, err error) {
		s.wait = wait
		s.capture, err = c.captured(err)
		started <- err
	})
	return s, <-started
}

// TestStateAheadOfItsSync: entries are applied during a sync and become durable with it. A restart
// from the capture applies none of their commands again.
func TestStateAheadOfItsSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := beginSync(t, nil)
		pushSession(t, s.Applier, 3, commandEntry(1, 2, 0, "meanwhile"))
		if err := settle(t, s.Applier); err != nil || s.Applied() != 3 {
			t.Fatalf("%d entries are applied during the sync, want 3; %v", s.Applied(), err)
		}
		s.sm.outcomes <- reports(at(3), nil)
		if err := errors.Join(s.wait(), s.Close()); err != nil || s.capture.Base.ID != at(2) {
			t.Fatalf("captured %v, want %v; %v", s.capture.Base.ID, at(2), err)
		}

		sm := &disk{held: at(3)}
		a, err := NewApplier(sm, ApplierStart{Base: s.capture.Base, Sessions: s.capture.Sessions, Held: at(3)}, ApplierEvents{})
		if err != nil {
			t.Fatal(err)
		}
		pushSession(t, a, 3, commandEntry(1, 2, 0, "meanwhile"))
		told := pushSession(t, a, 4, commandEntry(1, 1, 0, "before"), commandEntry(1, 2, 0, "meanwhile"))
		a.Close()
		if !strings.HasPrefix(told(), "2:1:<nil> 0::command 2 of session 1 was applied as T1-N1-3") || len(sm.entries) > 0 {
			t.Errorf("retries were told %q, and %v was applied", told(), sm.entries)
		}
	})
}

func TestFailedBackgroundSyncStopsTheNode(t *testing.T) {
	for want, outcome := range map[string]func() (codec.LogID, error){
		"no space":                       reports(at(2), errors.New("no space")),
		"returned T1-N1-1, want T1-N1-2": reports(at(1), nil),
		"returned T2-N0-2, want T1-N1-2": reports(codec.LogID{Leader: codec.LeaderID{Term: 2}, Index: 2}, nil),
		"returned T0-N0-3, want T1-N1-2": reports(codec.LogID{Index: 3}, nil),
		"panic: torn":                    func() (codec.LogID, error) { panic("torn") },
		"ended its goroutine":            func() (codec.LogID, error) { runtime.Goexit(); return at(2), nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := beginSync(t, nil)
			s.sm.outcomes <- outcome
			go s.wait()
			failure := <-s.failed
			_, syncErr := sync1(t, s.Applier)
			for i, err := range []error{failure, s.wait(), syncErr, s.Close()} {
				if !errors.As(err, new(*contract.StateMachineError)) || !strings.Contains(err.Error(), want) {
					t.Errorf("error %d is %v, want %q", i, err, want)
				}
			}
		})
	}
	s, err := beginSync(t, io.ErrClosedPipe)
	if closeErr := s.Close(); !errors.Is(err, io.ErrClosedPipe) || closeErr != err {
		t.Errorf("StartSync failed with %v, and Close returned %v", err, closeErr)
	}
}

// TestCallsWaitForBackgroundSync: the sync fails while each of them waits, so none may reach the
// state machine.
func TestCallsWaitForBackgroundSync(t *testing.T) {
	empty := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil }
	for name, call := range map[string]func(*testing.T, *Applier){
		"Sync":      func(_ *testing.T, a *Applier) { a.Sync(func(Captured, error) {}) },
		"last Sync": func(_ *testing.T, a *Applier) { a.SyncIfSessions(func(CapturedShare, error) {}) },
		"StartSync": func(_ *testing.T, a *Applier) { a.StartSync(func(CapturedShare, func() error, error) {}) },
		"Restore":   func(_ *testing.T, a *Applier) { a.Restore(codec.LogBase{ID: at(9)}, nil, empty, func(error) {}) },
		"Adopt":     func(t *testing.T, a *Applier) { a.Push(sealed(t, codec.EntryRestore, 3, []byte(".")), nil) },
		"Close":     func(*testing.T, *Applier) {},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := beginSync(t, nil)
			go s.wait()
			synctest.Wait()
			call(t, s.Applier)
			closed := make(chan error, 1)
			go func() { closed <- s.Close() }()
			synctest.Wait()
			early := len(closed) > 0
			s.sm.outcomes <- reports(at(2), io.ErrShortWrite)
			if err := <-closed; early || !errors.Is(err, io.ErrShortWrite) || !s.sm.held.IsZero() || len(s.sm.entries) != 1 {
				t.Errorf("%s: closed before the sync ended: %v; %v; synced up to %v, with %v", name, early, err, s.sm.held, s.sm.entries)
			}
		})
	}
}
