package snapshots

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/millrace/millrace/codec"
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

// prepare queues those steps. fromSnapshot says that a snapshot will replace the state anyway.
func (g *Group) prepare(sm contract.Snapshotter, fromSnapshot bool) {
	keepsInitial := !fromSnapshot && !g.onDisk && g.cfg.Dir != ""
	g.applier.Prepare(func() error {
		own, whole, err := g.readBack(sm)
		if err != nil || !keepsInitial {
			return err
		}
		name := g.cfg.dir() + datadir.InitialSuffix
		file, err := vfs.ReadFile(g.cfg.FS, name, nil)
		var initial []byte
		if err == nil {
			initial, err = snapshot.ParseInitial(file, g.cfg.Cluster)
		}
		switch {
		case err == nil && whole && bytes.Equal(own, initial):
		case err == nil:
			if err := pipeline.LoadOwn(sm, initial); err != nil {
				return fmt.Errorf("the state of its first start, in %s, can't be restored; delete that file if the state machine begins empty: %w", name, err)
			}
		case errors.Is(err, codec.ErrCorrupt):
			g.log.Warn("the state of the first start is damaged; the node starts from what the state machine has now", "file", name, "error", err)
			fallthrough
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, snapshot.ErrForeign):
			g.lacksInitial.Store(!whole || g.saveInitial(name, own) != nil)
		default:
			g.log.Warn("the state of the first start can't be read; the node starts from what the state machine has now", "file", name, "error", err)
			g.lacksInitial.Store(true)
		}
		return nil
	})
}

// readBack lets a state machine restore its own state, and returns that. whole is false if it wrote
// none, or too much. The error stops the node.
func (g *Group) readBack(sm contract.Snapshotter) (state []byte, whole bool, err error) {
	// Most groups of a host begin alike, and one of them can answer for all.
	if known := g.limits.readBack.Load(); known != nil && known.machine == g.machine {
		if state, err = g.writeSmall(sm, g.states.Glance); err == nil && bytes.Equal(state, known.state) {
			return known.state, true, nil
		}
	}
	write := func(source contract.SnapshotSource, to io.Writer) error { return g.states.Write(source, 0, to) }
	if !panicked(err) {
		state, err = g.writeSmall(sm, write)
	}
	if errors.Is(err, pipeline.ErrBufferReset) {
		state, err = g.writeSmall(sm, write)
	}
	if panicked(err) {
		return nil, false, err // after a panic it may still hold a lock
	}
	if err != nil {
		return nil, false, nil // it may need an entry first; otherwise its snapshots report the error
	}
	if err := pipeline.LoadOwn(sm, state); err != nil {
		return nil, false, fmt.Errorf("%s can't restore the snapshot that it has just written; want it to close each compressor, "+
			"to flush each buffer, and to accept an empty state: %w", g.machine, err)
	}
	if g.cfg.Limits != nil {
		g.limits.readBack.Store(&readState{g.machine, state})
	}
	return state, true, nil
}

// readState is a state that a state machine of some type has read back.
type readState struct {
	machine string
	state   []byte
}

func panicked(err error) bool {
	failed, ok := errors.AsType[*contract.StateMachineError](err)
	return ok && failed.Stack != "" && failed.Call == "Snapshot"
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
func (g *Group) saveInitial(name string, state []byte) error {
	// A node that closes gets no slot. It may still apply entries, and so needs the state all the same.
	ticket, _ := g.limits.initial.Wait(g.ending)
	defer ticket.End()
	// A crash may tear the file, but only while the state machine still has that state.
	file := snapshot.AppendInitial(nil, g.cfg.Cluster, state)
	err := vfs.WriteFile(g.cfg.FS, name, file)
	if errors.Is(err, fs.ErrNotExist) {
		if err = vfs.MkdirAll(g.cfg.FS, g.cfg.Dir, 0o700); err == nil {
			err = vfs.WriteFile(g.cfg.FS, name, file)
		}
	}
	if err == nil {
		err = g.cfg.FS.SyncDir(g.cfg.Dir)
	}
	return err
}
