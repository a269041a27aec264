package scenes

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	// capacity is the number of rows that a state machine applies in a second.
	capacity = 500
)

// The first byte of an entry says what it costs. Nothing may change these slices.
var (
	row   = []byte(strings.Repeat("r", 100)) // takes 1/capacity seconds
	cheap = []byte(strings.Repeat("c", 100)) // takes no time
)

// zones is the site of a scene, unless the scene changes it.
var zones = site.Spec{RoundTrip: time.Millisecond, SyncTime: time.Millisecond, ApplyTime: time.Second / capacity}

// stage has the site, the nodes and the outcomes of one scene. The scene's process ends with it, so
// nothing needs to be closed or stopped.
//
// Owner: the scene's goroutine.
type stage struct {
	*testing.T
	*site.Site
	nodes    map[engine.NodeID]*engine.Raft
	machines map[engine.NodeID]*machine
	outcomes []outcome
}

func newStage(t *testing.T) *stage {
	return &stage{T: t, Site: site.New(t, zones), nodes: map[engine.NodeID]*engine.Raft{}, machines: map[engine.NodeID]*machine{}}
}

func (s *stage) record(name string, k kind, value, promise int64) {
	s.outcomes = append(s.outcomes, outcome{Name: name, Kind: k, Value: value, Promise: promise})
}

// count records a number that must be exactly the promised one.
func (s *stage) count(name string, value, promise int64) {
	s.record(name, exact, value, promise)
}

// mistakes records how often something has happened that must never happen. Unlike a count, it may
// fall without a declaration, since no program relies on a mistake.
func (s *stage) mistakes(name string, value int64) {
	s.record(name, mistake, value, 0)
}

// fails records a mistake if a call has returned an error.
func (s *stage) fails(name string, err error) {
	if err == nil {
		s.mistakes(name, 0)
		return
	}
	s.Logf("%s: %v", name, err)
	s.mistakes(name, 1)
}

// failed records each failed call as a mistake.
func (s *stage) failed(name string, calls site.Results) {
	failed := calls.Failed()
	if len(failed) > 0 {
		s.Logf("%s: %v", name, failed[0].Err)
	}
	s.mistakes(name, int64(len(failed)))
}

// refusals records which share of some accepted writes has got an error, rounded up to a
// percentage.
func (s *stage) refusals(name string, a *answers, percentMax int64) {
	s.record(name, failures, percent(a.failed.Load(), a.all.Load()), percentMax)
}

func percent(part, all int64) int64 { return (100*part + all - 1) / max(all, 1) }

func (s *stage) wait(name string, value, atMost time.Duration) {
	s.record(name, wait, value.Milliseconds(), atMost.Milliseconds())
}

// failures records which share of some calls has failed, rounded up to a percentage.
func (s *stage) failures(name string, calls site.Results, percentMax int64) {
	failed, all := int64(len(calls.Failed())), int64(len(calls))
	s.record(name, failures, percent(failed, all), percentMax)
}

func (s *stage) size(name string, used, usedMax int64) {
	s.record(name, size, used/kib, usedMax/kib)
}

// must ends a scene whose preparation has failed.
func (s *stage) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// within returns a context with a timeout.
func (s *stage) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	s.Cleanup(cancel)
	return ctx
}

// await returns the time until a condition holds, or the limit if it does not.
func await(limit time.Duration, holds func() bool) time.Duration {
	began := time.Now()
	for !holds() && time.Since(began) < limit {
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(began)
}

// newMachine returns an empty state machine for a node.
func (s *stage) newMachine(id engine.NodeID) *machine {
	s.machines[id] = &machine{Cost: s.Machine(id).Cost}
	return s.machines[id]
}

// openNode starts or restarts one node.
func (s *stage) openNode(id engine.NodeID) { s.nodes[id] = s.Machine(id).Open(s.newMachine(id)) }

// open opens the nodes 1 to n.
func (s *stage) open(n engine.NodeID) {
	for id := engine.NodeID(1); id <= n; id++ {
		s.openNode(id)
	}
}

// form makes a cluster of the nodes 1 to n, and returns node 1 once it leads.
func (s *stage) form(n engine.NodeID) *engine.Raft {
	var nodes []*engine.Raft
	for id := engine.NodeID(1); id <= n; id++ {
		nodes = append(nodes, s.nodes[id])
	}
	s.Form(nodes...)
	return nodes[0]
}

// start opens and forms a cluster.
func (s *stage) start(n engine.NodeID) *engine.Raft {
	s.open(n)
	return s.form(n)
}

// machine is a state machine that counts rows. The result of an entry is the count after it.
//
// Owner: shared. The node applies entries, while the scene reads the counts and sets the faults.
type machine struct {
	// Cost applies to rows only.
	*site.Cost
	rows atomic.Int64
	// seen counts the entries that Apply has got. Restore does not change it.
	seen     atomic.Int64
	restores atomic.Int64
	// broken makes Apply fail.
	broken atomic.Bool
}

func (m *machine) Apply(entries []engine.Entry, results []engine.Result) error {
	cost, rows := 0, m.rows.Load()
	for i, e := range entries {
		if e.Data[0] == row[0] {
			rows++
			cost += costOf(e.Data)
		}
		results[i].Data = binary.LittleEndian.AppendUint64(nil, uint64(rows))
	}
	m.SpendApply(cost)
	if m.broken.Load() {
		return io.ErrUnexpectedEOF
	}
	m.rows.Store(rows)
	m.seen.Add(int64(len(entries)))
	return nil
}

// costOf returns how many rows an entry counts for: one for each 4 KiB.
func costOf(data []byte) int { return max(1, len(data)/(4*kib)) }

// sized returns an entry like row or cheap, with another size.
func sized(like []byte, size int) []byte { return bytes.Repeat(like[:1], size) }

type savedRows struct{ *strings.Reader }

func (savedRows) Close() error { return nil }

func (m *machine) Snapshot() (engine.SnapshotSource, error) {
	return savedRows{strings.NewReader(fmt.Sprintln(m.rows.Load()))}, nil
}

func (m *machine) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	rows, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if rows > 0 { // not the empty state of a start
		m.restores.Add(1)
		m.SpendRestore()
	}
	m.rows.Store(rows)
	return err
}
