package main

import (
	"errors"
	"io"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
)

// writesPerMilli turns an index into the time of its event. The library's entries carry no time,
// and a state machine must not read the clock. At this rate, times repeat about as often as real
// ones.
const writesPerMilli = 100

// startOnDisk starts the replica with its state in a database below dir.
func (n *node) startOnDisk(members map[uint64]dragonboat.Target, settings config.Config, dir string) (err error) {
	if n.db, err = state.Open(dir); err != nil {
		return err
	}
	settings.SnapshotEntries, settings.CompactionOverhead = state.SnapshotEntries, state.EntriesKept
	create := func(uint64, uint64) statemachine.IOnDiskStateMachine { return diskMachine{machine{n.Machine}, n.db} }
	if err := n.host.StartOnDiskReplica(members, false, create, settings); err != nil {
		return errors.Join(err, n.db.Close())
	}
	return nil
}

// closeDatabase checks and closes the database, if there is one. Call it after the host is closed.
// The state machine's own Close doesn't do it, because the library would not return the error.
func (n *node) closeDatabase() error {
	if n.db == nil {
		return nil
	}
	return n.db.Close()
}

// diskMachine is the library's on-disk state machine. It stores each write in the database, and
// then passes it to the suite's state machine.
type diskMachine struct {
	machine
	db *state.DB
}

// Open returns the index of the last write in the database, which is open already.
func (m diskMachine) Open(<-chan struct{}) (uint64, error) {
	last, err := m.db.Applied()
	return uint64(last.Index), err
}

// Update stores committed writes in one batch, and leaves it to Sync to make them durable.
func (m diskMachine) Update(batch []statemachine.Entry) ([]statemachine.Entry, error) {
	for i := range batch {
		e := &batch[i]
		m.db.Add(peers.LogID(1, e.Index), time.UnixMilli(int64(e.Index/writesPerMilli)), e.Cmd)
	}
	results, err := m.db.Commit()
	if err != nil {
		return nil, err
	}
	for i := range batch {
		batch[i].Result.Data = results[i].Data
	}
	return m.machine.Update(batch)
}

// Sync flushes the database. The library calls it for each snapshot, and never during Update.
func (m diskMachine) Sync() error {
	_, err := m.db.Sync()
	return err
}

// SaveSnapshot always fails. The library calls it only to send the state to a node that lags too
// far; its periodic snapshots of an on-disk state machine hold nothing but metadata.
func (diskMachine) SaveSnapshot(any, io.Writer, <-chan struct{}) error { return peers.ErrNoState }

// RecoverFromSnapshot always fails.
func (diskMachine) RecoverFromSnapshot(io.Reader, <-chan struct{}) error { return peers.ErrNoState }
