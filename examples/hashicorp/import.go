package hashicorp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/millrace/millrace/engine"
)

// Import prepares the first node of a new cluster from the directory of a stopped node of hashicorp/raft, which has the file
// raft.db and the folder snapshots. It leaves that data as it is. fsm must be empty; see [engine.ImportState] for the rest.
//
// Use the directory of the last leader. The log does not say which entries were committed, so all of them take effect.
func Import(cfg engine.Config, fsm raft.FSM, dir, address string) error {
	path := filepath.Join(dir, "raft.db")
	if err := checkSize(path); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	logs, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: readOnly})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	defer logs.Close()
	var snapshots raft.SnapshotStore = raft.NewInmemSnapshotStore()
	if _, err := os.Stat(filepath.Join(dir, "snapshots")); !errors.Is(err, os.ErrNotExist) { // the store would create it
		if snapshots, err = raft.NewFileSnapshotStore(dir, 1, os.Stderr); err != nil {
			return err
		}
	}
	return ImportStores(cfg, fsm, logs, snapshots, address)
}

var readOnly = &bbolt.Options{ReadOnly: true, Timeout: time.Second}

// checkSize refuses a file that was cut short, which would crash the process when it is read.
func checkSize(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	db, err := bbolt.Open(path, 0, readOnly)
	if errors.Is(err, bolterrors.ErrTimeout) {
		return errors.New("it is locked; its node must be stopped")
	} else if err != nil {
		return fmt.Errorf("it can't be read as a bolt database: %w", err)
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("it has %d bytes, want at least %d; copy it again", info.Size(), tx.Size())
		}
		return nil
	})
}

// ImportStores is [Import] for any stores, such as those of hashicorp/raft-wal. The state passes through a temporary file.
func ImportStores(cfg engine.Config, fsm raft.FSM, logs raft.LogStore, snapshots raft.SnapshotStore, address string) error {
	applied, err := restoreNewest(fsm, snapshots)
	if err == nil {
		applied, err = replay(fsm, logs, applied)
	}
	if err != nil {
		return err
	}
	if applied == 0 {
		return errors.New("the node has neither entries nor snapshots, want one that was a member of the cluster")
	}
	file, err := os.CreateTemp("", "raft-state")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	machine := NewMachine(fsm)
	size, err := save(machine, file)
	if err != nil {
		return fmt.Errorf("saving the state in %s: %w", file.Name(), err)
	}
	return engine.ImportState(cfg, machine, bufio.NewReader(io.NewSectionReader(file, 0, size)), engine.Index(applied), address)
}

// restoreNewest loads the newest snapshot, and returns its last index, or 0 if there is none.
func restoreNewest(fsm raft.FSM, snapshots raft.SnapshotStore) (uint64, error) {
	all, err := snapshots.List()
	if err != nil || len(all) == 0 {
		return 0, err
	}
	_, state, err := snapshots.Open(all[0].ID)
	if err == nil {
		defer state.Close()
		err = fsm.Restore(state)
	}
	if err != nil {
		return 0, fmt.Errorf("snapshot %s: %w", all[0].ID, err)
	}
	return all[0].Index, nil
}

// replay applies the commands after an index, and returns the last index.
func replay(fsm raft.FSM, logs raft.LogStore, applied uint64) (uint64, error) {
	last, err := logs.LastIndex()
	for ; err == nil && applied < last; applied++ {
		var log raft.Log
		if err := logs.GetLog(applied+1, &log); err != nil {
			return 0, fmt.Errorf("entry %d, which no snapshot contains: %w", applied+1, err)
		}
		if log.Type == raft.LogCommand {
			apply(fsm, []*raft.Log{&log})
		}
	}
	return applied, err
}

func save(machine *Machine, to io.Writer) (size int64, err error) {
	source, err := machine.Snapshot()
	if err != nil {
		return 0, err
	}
	defer source.Close()
	buffered := bufio.NewWriter(to)
	size, err = source.WriteTo(buffered)
	return size, errors.Join(err, buffered.Flush())
}
