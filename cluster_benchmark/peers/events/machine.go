package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"sync/atomic"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/eventlog"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// machine gives each write to the event log and to the suite's state machine.
//
// Owner: the goroutine that applies; verify runs after it has ended.
type machine struct {
	eventlog.Log
	checker *safety.Machine
	batches atomic.Uint64
	given   tally

	commands []engine.Entry // reused for each batch, as is the buffer for their data
	buffer   []byte
}

// tally sums up a series of events.
type tally struct {
	Events uint64
	Sum    uint32
}

func (t *tally) add(data []byte) { t.Events, t.Sum = t.Events+1, crc32.Update(t.Sum, castagnoli, data) }

// Apply implements [engine.StateMachine]. The suite's clients write bare payloads, so it makes a
// command of each.
func (m *machine) Apply(entries []engine.Entry, results []engine.Result) error {
	m.commands, m.buffer = m.commands[:0], m.buffer[:0]
	for _, entry := range entries {
		m.given.add(entry.Data)
		start := len(m.buffer)
		m.buffer = eventlog.Append(m.buffer, entry.Data)
		entry.Data = m.buffer[start:]
		m.commands = append(m.commands, entry)
	}
	if err := m.Log.Apply(m.commands, results); err != nil {
		return err
	}
	m.batches.Add(1)
	return m.checker.Apply(entries, nil)
}

// Restore refuses a snapshot, which lacks the state of the checker.
func (m *machine) Restore(io.Reader) error { return peers.ErrNoState }

// verify checks that the database holds exactly the writes that were applied.
func (m *machine) verify() error {
	var stored tally
	for {
		events, err := m.Page(stored.Events + 1)
		if err != nil {
			return err
		}
		if len(events) == 0 {
			break
		}
		for _, e := range events {
			stored.add(e.Data)
		}
	}
	if stored != m.given {
		return fmt.Errorf("the database holds %+v, but the node applied %+v", stored, m.given)
	}
	return nil
}
