package main

import (
	"io"
	"sync/atomic"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

// machine gives each write to the database and to the suite's state machine.
//
// Owner: the goroutine that applies.
type machine struct {
	*state.DB
	checker *safety.Machine
	batches atomic.Uint64
}

// Apply implements [engine.StateMachine].
func (m *machine) Apply(entries []engine.Entry, results []engine.Result) error {
	for _, entry := range entries {
		m.Add(entry.ID, entry.Time, entry.Data)
	}
	if err := m.CommitTo(results); err != nil {
		return err
	}
	m.batches.Add(1)
	return m.checker.Apply(entries, nil)
}

// Restore takes only the empty state with which a new node tests it. A later snapshot would lack the
// state of the checker.
func (m *machine) Restore(state io.Reader) error {
	if err := m.DB.Restore(state); err != nil {
		return err
	}
	if events, err := m.Page(1); err != nil || len(events) == 0 {
		return err
	}
	return peers.ErrNoState
}
