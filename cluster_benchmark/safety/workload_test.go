package safety

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// echo appends commands to a text, and answers each with itself.
type echo struct{ text []byte }

func (e *echo) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, entry := range entries {
		e.text, results[i].Data = append(e.text, entry.Data...), bytes.Clone(entry.Data)
	}
	return nil
}

func (e *echo) Snapshot() (contract.SnapshotSource, error) {
	return io.NopCloser(bytes.NewReader(e.text)).(contract.SnapshotSource), nil
}

func (e *echo) Restore(r io.Reader) (err error) {
	e.text, err = io.ReadAll(r)
	return err
}

func (*echo) Applied() (codec.LogID, error)                     { return codec.LogID{}, nil }
func (*echo) Sync() (codec.LogID, error)                        { return codec.LogID{}, nil }
func (e *echo) StartSync() (func() (codec.LogID, error), error) { return e.Sync, nil }
func (*echo) EstimateStateBytes() int64                         { return 7 }

func TestWorkloadSeesOnlyItsOwnBytes(t *testing.T) {
	for _, commands := range [][]string{{"", "a", "bc"}, {"a", "", "bc"}, {"a", "bc", ""}} { // "" begins the run
		var entries []codec.Entry
		for i, command := range commands {
			e := codec.Entry{ID: codec.LogID{Index: codec.Index(i + 1)}, Data: append(make([]byte, IdentityBytes), command...)}
			if command == "" {
				e.Data = Begin(Run{1}, 1, IdentityBytes)
			}
			entries = append(entries, e)
		}
		record, results := NewMachine(1, IdentityBytes), make([]contract.Result, len(entries))
		sm := record.Around("echo", &echo{}).(contract.Snapshotter)
		if err := sm.Apply(entries, results); err != nil {
			t.Fatal(err)
		}
		for i, command := range commands {
			if string(results[i].Data) != command {
				t.Errorf("%q: result %d is %q", commands, i, results[i].Data)
			}
		}
		source, err := sm.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		if n, err := source.WriteTo(&file); err != nil || n != int64(file.Len()) {
			t.Fatalf("counted %d of %d bytes: %v", n, file.Len(), err)
		}
		other, state := NewMachine(0, 0), &echo{}
		err = other.Around("echo", state).(contract.Snapshotter).Restore(&file)
		if err != nil || string(state.text) != "abc" || other.run != (Run{1}) || other.hash != record.hash {
			t.Errorf("%q: restored %q and %+v: %v", commands, state.text, other.state, err)
		}
	}
}

// stalling takes a second for Snapshot, and two for Sync and StartSync.
type stalling struct {
	echo
	spend func(time.Duration)
}

func (s *stalling) Snapshot() (contract.SnapshotSource, error) {
	s.spend(time.Second)
	return s.echo.Snapshot()
}

func (s *stalling) Sync() (codec.LogID, error) {
	s.spend(2 * time.Second)
	return s.echo.Sync()
}

func (s *stalling) StartSync() (func() (codec.LogID, error), error) {
	s.spend(2 * time.Second)
	return s.Sync, nil
}

func TestOnlyCallsThatHoldUpApplyAreTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		record := NewMachine(0, 0)
		record.Capturing, record.Syncing = NewStopwatch(), NewStopwatch()
		sm := record.Around("stalling", &stalling{spend: func(d time.Duration) { <-time.After(d) }}).(checkedSyncer)
		_, _ = sm.Snapshot()
		_, _ = sm.Sync()
		wait, _ := sm.StartSync()
		_, _ = wait()
		if capturing, syncing := record.Capturing.Total(), record.Syncing.Total(); capturing != time.Second || syncing != 4*time.Second {
			t.Errorf("%v in Snapshot and %v in syncs, want 1s and 4s", capturing, syncing)
		}
	})
}

func TestWorkloadKeepsItsOptionalInterfaces(t *testing.T) {
	has := func(sm contract.StateMachine) (is [3]bool) {
		_, is[0] = sm.(contract.Snapshotter)
		_, is[1] = sm.(contract.OnDisk)
		_, is[2] = sm.(contract.BackgroundSyncer)
		return is
	}
	e := &echo{}
	for _, sm := range []contract.StateMachine{struct{ contract.StateMachine }{e}, struct{ contract.Snapshotter }{e}, struct{ contract.OnDisk }{e}, e} {
		if got := has(NewMachine(0, 0).Around("echo", sm)); got != has(sm) {
			t.Errorf("%T has %v, want %v", sm, got, has(sm))
		}
	}
	sm := NewMachine(0, 0).Around("echo", e).(checkedSyncer)
	begin := codec.Entry{ID: codec.LogID{Index: 3}, Data: Begin(Run{}, 1, IdentityBytes)}
	if err := sm.Apply([]codec.Entry{begin}, make([]contract.Result, 1)); err != nil || sm.EstimateStateBytes() != 7 {
		t.Fatalf("%v, estimate %d", err, sm.EstimateStateBytes())
	}
	wait, _ := sm.StartSync()
	for _, sync := range []func() (codec.LogID, error){sm.Sync, wait} {
		if id, err := sync(); id != begin.ID || err != nil {
			t.Errorf("synced up to %v, %v, want %v", id, err, begin.ID)
		}
	}
}
