package crash

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

const stateFile = "/state"

// diskMachine is a machine that keeps its state in one file on its node's disk, and replaces that
// in the background.
type diskMachine struct {
	keptMachine
	disk     vfs.FS
	applied  codec.LogID
	calls    atomic.Int64  // of Apply
	overlaps *atomic.Int64 // counts the syncs during which it was called
}

func (m *diskMachine) Apply(entries []engine.Entry, results []engine.Result) error {
	m.applied = entries[len(entries)-1].ID
	m.calls.Add(1)
	return m.machine.Apply(entries, results)
}

func (m *diskMachine) capture() *machineState {
	s := m.keptMachine.capture()
	s.Applied = m.applied
	return s
}

func (m *diskMachine) Snapshot() (engine.SnapshotSource, error) { return m.capture(), nil }

func (m *diskMachine) Restore(r io.Reader) error {
	s, err := readState(r)
	if err == nil {
		m.applied = s.Applied
		m.load(s)
	}
	return err
}

func (m *diskMachine) Applied() (codec.LogID, error) {
	s, err := storedState(m.disk)
	if err != nil {
		return codec.LogID{}, err
	}
	m.applied = s.Applied
	m.load(s)
	return m.applied, m.disk.SyncDir("/") // the last life may have ended just after its rename
}

func (m *diskMachine) Sync() (codec.LogID, error) { return m.applied, m.store(m.capture()) }

func (m *diskMachine) StartSync() (func() (codec.LogID, error), error) {
	s, calls := m.capture(), m.calls.Load()
	return func() (codec.LogID, error) {
		err := m.store(s)
		if m.calls.Load() > calls {
			m.overlaps.Add(1)
		}
		return s.Applied, err
	}, nil
}

func (m *diskMachine) store(s *machineState) error {
	const temp = stateFile + ".new"
	f, err := m.disk.OpenFile(temp, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	size, err := s.WriteTo(io.NewOffsetWriter(f, 0))
	if err = cmp.Or(err, f.Truncate(size), f.Sync(), f.Close()); err != nil {
		return err
	}
	return cmp.Or(m.disk.Rename(temp, stateFile), m.disk.SyncDir("/"))
}

// storedState reads the file of a diskMachine. Without one, the state is empty.
func storedState(disk vfs.FS) (*machineState, error) {
	f, err := disk.OpenFile(stateFile, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return &machineState{Last: map[uint64]uint64{}}, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	return readState(io.NewSectionReader(f, 0, math.MaxInt64))
}

// checkStored checks that the state machine's file holds the entries of a snapshot without a state.
// Otherwise the node would ask its leader for the state, and the loss would go unnoticed.
func checkStored(store *snapshot.Store, info snapshot.Info, disk vfs.FS) error {
	if !info.Stateless {
		return nil
	}
	r, err := store.Open(info)
	if err != nil {
		return err
	}
	defer r.Close()
	given, err := pipeline.SessionsGiven(r.Sessions())
	if err != nil {
		return err
	}
	s, err := storedState(disk)
	if err == nil && s.Applied.Compare(given) < 0 {
		err = fmt.Errorf("it relies on the entries up to %v, but the state machine has stored those up to %v", given, s.Applied)
	}
	return err
}
