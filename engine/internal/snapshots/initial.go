package snapshots

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Before a state machine gets anything else, it writes the state that it was opened with, and reads
// that back. One that can't read its own snapshots thus fails before any log is purged.
//
// At the first start, that is its initial state, which the node keeps. Later starts without a snapshot
// begin from it, since the state machine may still hold the entries that it is about to get again. It
// is no snapshot of the group: it covers no entry, and no peer gets it.

// initialBytesMax bounds a state that is read back. A larger one is rarely empty.
const initialBytesMax = 1 << 20

// initialWaitMax bounds the wait for it, since a source may wait for something that follows Apply.
const initialWaitMax = time.Second

// initialWritesMax is how many groups of a host save their initial state at once. Their syncs share
// the work of the file system, but each takes a thread.
const initialWritesMax = 32

// prepare queues those steps. fromSnapshot says that a snapshot will replace the state anyway, and
// isNew that the node has no entries.
func (g *Group) prepare(sm contract.Snapshotter, fromSnapshot, isNew bool) {
	g.applier.Prepare(func() error {
		own, err := g.ownState(sm)
		if panicked(err) {
			return err // it may still hold a lock
		}
		// Another error only means that it needs an entry first, or its snapshots will report it.
		whole := err == nil
		switch {
		case !fromSnapshot && !g.onDisk && g.cfg.Dir != "":
			return g.beginFromInitial(sm, own, whole, isNew)
		case whole && (fromSnapshot || isNew):
			return g.readBack(sm, own)
		}
		return nil
	})
}

// beginFromInitial is the start without a snapshot. own is the current state, if whole is set.
func (g *Group) beginFromInitial(sm contract.Snapshotter, own []byte, whole, isNew bool) error {
	name := g.cfg.dir() + datadir.InitialSuffix
	initial, found := g.loadInitial(name, isNew)
	if !found {
		// A Restore that gets the empty state wrong must not change the past, so entries that were
		// first applied without one are replayed without one.
		initial = snapshot.Initial{State: own, ReadBack: isNew}
	}
	if whole && initial.ReadBack {
		if err := g.readBack(sm, own); err != nil {
			return err
		}
	}
	if found && (!whole || !bytes.Equal(own, initial.State)) {
		g.log.Info("restoring the state of the first start", "file", name)
		err := pipeline.LoadOwn(sm, initial.State)
		if err == nil || !whole || panicked(err) {
			return err
		}
		g.log.Warn("the state machine can't restore the state of its first start, and starts from the one that it has now", "file", name, "error", err)
		return pipeline.LoadOwn(sm, own)
	}
	if found {
		return nil
	}
	g.lacksInitial.Store(!whole)
	if !whole {
		return nil
	}
	if err := g.saveInitial(name, initial); err != nil {
		g.log.Warn("could not save the state of the first start; the node takes a snapshot instead", "error", err)
		g.lacksInitial.Store(true)
	}
	return nil
}

// loadInitial reads the file. Without entries, one is left from an earlier node, or from a program
// that never ran.
func (g *Group) loadInitial(name string, isNew bool) (initial snapshot.Initial, found bool) {
	if isNew {
		_ = g.cfg.FS.Remove(name) // saving it again reports a lasting error
		return initial, false
	}
	file, err := vfs.ReadFile(g.cfg.FS, name, nil)
	if err == nil {
		initial, err = snapshot.ParseInitial(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.log.Warn("the state of the first start can't be read; the node starts from what the state machine has now", "file", name, "error", err)
	}
	return initial, err == nil
}

// ownState returns the state that the state machine was opened with.
func (g *Group) ownState(sm contract.Snapshotter) (state []byte, err error) {
	// Most groups of a host begin alike.
	if known := g.limits.lastOwn.Load(); known != nil && known.machine == g.machine {
		if state, err = g.writeSmall(sm, g.states.Glance); panicked(err) || (err == nil && bytes.Equal(state, known.state)) {
			return state, err
		}
	}
	write := func(source contract.SnapshotSource, to io.Writer) error { return g.states.Write(source, 0, to) }
	if state, err = g.writeSmall(sm, write); errors.Is(err, pipeline.ErrBufferReset) {
		state, err = g.writeSmall(sm, write)
	}
	if err == nil && g.cfg.Limits != nil {
		g.limits.lastOwn.Store(&writtenState{g.machine, state})
	}
	return state, err
}

func (g *Group) readBack(sm contract.Snapshotter, own []byte) error {
	if err := pipeline.LoadOwn(sm, own); err != nil {
		return fmt.Errorf("%s can't restore the snapshot that it has just written; want it to close each compressor, "+
			"to flush each buffer, and to accept an empty state: %w", g.machine, err)
	}
	return nil
}

// writtenState is a state that a state machine of some type has written.
type writtenState struct {
	machine string
	state   []byte
}

// panicked reports whether a method has panicked that runs on the goroutine of Apply.
func panicked(err error) bool {
	failed, ok := errors.AsType[*contract.StateMachineError](err)
	return ok && failed.Stack != "" && (failed.Call == "Snapshot" || failed.Call == "Restore")
}

// writeSmall returns the current state, unless that exceeds initialBytesMax.
func (g *Group) writeSmall(sm contract.Snapshotter, write func(contract.SnapshotSource, io.Writer) error) ([]byte, error) {
	source, err := pipeline.AskSnapshot(sm, 0)
	if err != nil {
		return nil, err
	}
	var state smallState
	job := func(done func()) {
		defer done()
		err = cmp.Or(write(source, &state), pipeline.Guard("Close", 0, 0, source.Close))
	}
	if g.env.RunAhead == nil {
		job(func() {})
	} else if !g.env.RunAhead(initialWaitMax, job) {
		return nil, errors.New("the source takes too long")
	}
	return state, err
}

// smallState is a buffer of at most initialBytesMax.
type smallState []byte

func (s *smallState) Write(p []byte) (int, error) {
	if len(*s)+len(p) > initialBytesMax {
		return 0, bytes.ErrTooLarge
	}
	*s = append(*s, p...)
	return len(p), nil
}

// saveInitial makes the initial state durable. The first command may change files of the state
// machine, so it waits for that.
func (g *Group) saveInitial(name string, initial snapshot.Initial) error {
	// A node that closes gets no slot. It may still apply entries, and so needs the state all the same.
	ticket, _ := g.limits.initial.Wait(g.ending)
	defer ticket.End()
	// Even a folder that exists may not be durable: an earlier process may have been killed.
	if !g.limits.hasFolder.Load() {
		if err := vfs.MkdirAll(g.cfg.FS, g.cfg.Dir, 0o700); err != nil {
			return err
		}
		g.limits.hasFolder.Store(true)
	}
	// A crash may tear the file, but only while the state machine still has that state.
	if err := vfs.WriteFile(g.cfg.FS, name, initial.Append(nil)); err != nil {
		return err
	}
	return g.cfg.FS.SyncDir(g.cfg.Dir)
}
