package main

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/codec"
)

// diskSnapshotCheck is how often the library compares the new entries with its threshold, with up
// to as much again at random. It is short, so that the number of entries decides when a snapshot is
// taken, as for the other libraries.
const diskSnapshotCheck = 100 * time.Millisecond

// openOnDisk starts a node whose state is in pebble.
func openOnDisk(cfg peers.NodeConfig) (*node, error) {
	db, err := state.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	settings := config(serverID(cfg.ID))
	settings.TrailingLogs = state.EntriesKept
	settings.SnapshotThreshold = state.SnapshotEntries
	settings.SnapshotInterval = diskSnapshotCheck
	settings.NoSnapshotRestoreOnStart = true // the database has the state
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(cfg.Dir, 1, settings.Logger)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	cfg.Dir = filepath.Join(cfg.Dir, "log")
	n, err := startNode(cfg, settings, diskMachine{machine{cfg.Machine}, db}, snapshots)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	n.db = db
	n.shut = append(n.shut, db.Close)
	return n, nil
}

// diskMachine is a BatchingFSM that stores each write in the database, and then passes it to the
// suite's state machine.
type diskMachine struct {
	machine
	db *state.DB
}

// ApplyBatch stores committed writes in one batch, and leaves it to snapshots to make them durable.
func (m diskMachine) ApplyBatch(logs []*raft.Log) []any {
	for _, l := range logs {
		if l.Type == raft.LogCommand {
			m.db.Add(peers.LogID(l.Term, l.Index), l.AppendedAt, l.Data)
		}
	}
	// A state machine can't stop its node. The database returns the error again from Close, which
	// fails the measurement.
	_, _ = m.db.Commit()
	return m.machine.ApplyBatch(logs)
}

// Apply implements [raft.FSM]. The library calls ApplyBatch instead.
func (m diskMachine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot starts a flush of the database. The library applies nothing during this call, so the
// wait belongs in Persist.
func (m diskMachine) Snapshot() (raft.FSMSnapshot, error) {
	wait, err := m.db.StartSync()
	return flush(wait), err
}

// flush is a snapshot whose state stays in the database. Calling it waits until that is durable.
type flush func() (codec.LogID, error)

// Persist completes the snapshot after the flush, since the library then drops entries.
func (wait flush) Persist(sink raft.SnapshotSink) error {
	if _, err := wait(); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (flush) Release() {}
