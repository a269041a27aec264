package snapshots

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"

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
	state, err = g.writeSmall(sm)
	if errors.Is(err, ErrBufferReset) {
		state, err = g.writeSmall(sm)
	}
	if failed, ok := errors.AsType[*contract.StateMachineError](err); ok && failed.Stack != "" && failed.Call == "Snapshot" {
		return nil, false, err // after a panic it may still hold a lock
	}
	if err != nil {
		return nil, false, nil // it may need an entry first; otherwise its snapshots report the error
	}
	if err := pipeline.LoadOwn(sm, state); err != nil {
		return nil, false, fmt.Errorf("%s can't restore the snapshot that it has just written; want it to close each compressor, "+
			"to flush each buffer, and to accept an empty state: %w", g.machine, err)
	}
	return state, true, nil
}

// writeSmall returns the current state, unless that exceeds initialBytesMax.
func (g *Group) writeSmall(sm contract.Snapshotter) ([]byte, error) {
	source, err := pipeline.AskSnapshot(sm, 0)
	if err != nil {
		return nil, err
	}
	var state smallState
	err = g.states.Write(source, 0, &state)
	return state, cmp.Or(err, pipeline.Guard("Close", 0, 0, source.Close))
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
	select {
	case g.limits.initialWrites <- struct{}{}:
		defer func() { <-g.limits.initialWrites }()
	case <-g.ending.Done():
		// The node closes, but may still apply entries, so the state is needed all the same.
	}
	err := vfs.MkdirAll(g.cfg.FS, g.cfg.Dir, 0o700)
	if err == nil {
		err = vfs.ReplaceFile(g.cfg.FS, name, snapshot.AppendInitial(nil, g.cfg.Cluster, state))
	}
	if err == nil {
		err = g.cfg.FS.SyncDir(g.cfg.Dir)
	}
	return err
}
