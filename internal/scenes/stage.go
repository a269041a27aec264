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
	"github.com/millrace/millrace/netio"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	clusterID = "scene"
	// capacity is the number of rows that a state machine applies in a second.
	capacity = 500
)

// The first byte of an entry says what it costs. Nothing may change these slices.
var (
	row   = []byte(strings.Repeat("r", 100)) // takes 1/capacity seconds
	cheap = []byte(strings.Repeat("c", 100)) // takes no time
)

// stage has the nodes and the outcomes of one scene. The scene's process ends with it, so nothing
// needs to be closed or stopped.
//
// Owner: the scene's goroutine.
type stage struct {
	*testing.T
	// dir is an empty directory.
	dir string
	// adjust, if not nil, changes the configuration of each node.
	adjust   func(*engine.Config)
	network  *netio.Network
	nodes    map[engine.NodeID]*engine.Raft
	machines map[engine.NodeID]*machine
	outcomes []*outcome
}

func newStage(t *testing.T, dir string) *stage {
	return &stage{T: t, dir: dir, network: netio.NewNetwork(),
		nodes: map[engine.NodeID]*engine.Raft{}, machines: map[engine.NodeID]*machine{}}
}

func (s *stage) record(name string, k kind, value, promise int64) *outcome {
	o := &outcome{Name: name, Kind: k, Value: value, Promise: promise}
	s.outcomes = append(s.outcomes, o)
	return o
}

// count records a number that must be exactly the promised one.
func (s *stage) count(name string, value, promise int64) *outcome {
	return s.record(name, exact, value, promise)
}

// mistakes records how often something has happened that must never happen. Unlike a count, it may
// fall without a declaration, since no program relies on a mistake.
func (s *stage) mistakes(name string, value int64) *outcome {
	return s.record(name, mistake, value, 0)
}

// fails records a mistake if a call has returned an error.
func (s *stage) fails(name string, err error) *outcome {
	if err == nil {
		return s.mistakes(name, 0)
	}
	s.Logf("%s: %v", name, err)
	return s.mistakes(name, 1)
}

func (s *stage) wait(name string, value, atMost time.Duration) *outcome {
	return s.record(name, wait, value.Milliseconds(), atMost.Milliseconds())
}

// failures records which share of some calls has failed, rounded up to a percentage.
func (s *stage) failures(name string, failed, all, percentMax int64) *outcome {
	return s.record(name, failures, (100*failed+all-1)/all, percentMax)
}

func (s *stage) size(name string, used, usedMax int64) *outcome {
	return s.record(name, size, used/kib, usedMax/kib)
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

// config returns the defaults, with a log and a network in memory unless adjust chooses others.
func (s *stage) config(id engine.NodeID) engine.Config {
	cfg := engine.Config{ClusterID: clusterID, NodeID: id, Seed: uint64(id)}
	if s.adjust != nil {
		s.adjust(&cfg)
	}
	if cfg.Dir == "" {
		cfg.Log = engine.MemoryLog()
	}
	if cfg.Listener == nil {
		cfg.Transport = s.network.Transport(id, clusterID, cfg.Log.Incarnation())
	}
	return cfg
}

// open opens the nodes 1 to n.
func (s *stage) open(n engine.NodeID) {
	for id := engine.NodeID(1); id <= n; id++ {
		s.machines[id] = &machine{}
		r, err := engine.Open(s.config(id), s.machines[id])
		s.must(err)
		s.nodes[id] = r
	}
}

func address(id engine.NodeID) string { return fmt.Sprintf("127.0.0.1:%d", id) }

// form makes a cluster of the nodes 1 to n, and returns node 1 once it leads.
func (s *stage) form(n engine.NodeID) *engine.Raft {
	var members []engine.Node
	for id := engine.NodeID(1); id <= n; id++ {
		members = append(members, engine.Node{ID: id, Address: address(id)})
	}
	s.must(s.nodes[1].Initialize(s.within(time.Minute), engine.NewMembership(members...)))
	leader, err := s.nodes[1].WaitLeader(s.within(time.Minute))
	s.must(err)
	// The nodes still exchange their protocol levels and member data.
	time.Sleep(time.Second)
	if leader.ID != 1 {
		s.must(s.nodes[leader.ID].TransferLeadership(s.within(time.Minute), 1))
	}
	s.must(errorOf(s.nodes[1].EnsureLinearizable(s.within(time.Minute))))
	return s.nodes[1]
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
	rows atomic.Int64
	// seen counts the entries that Apply has got. Restore does not change it.
	seen     atomic.Int64
	restores atomic.Int64
	// stall delays the next call of Apply, and restoreTime each call of Restore, in nanoseconds.
	stall, restoreTime atomic.Int64
	// quick makes rows take no time, and broken makes Apply fail.
	quick, broken atomic.Bool
}

func (m *machine) Apply(entries []engine.Entry, results []engine.Result) error {
	cost, rows := time.Duration(m.stall.Swap(0)), m.rows.Load()
	for i, e := range entries {
		if e.Data[0] == row[0] {
			rows++
			if !m.quick.Load() {
				cost += costOf(e.Data)
			}
		}
		results[i].Data = binary.LittleEndian.AppendUint64(nil, uint64(rows))
	}
	time.Sleep(cost)
	if m.broken.Load() {
		return io.ErrUnexpectedEOF
	}
	m.rows.Store(rows)
	m.seen.Add(int64(len(entries)))
	return nil
}

// costOf returns the time that a row takes. A large one counts as a row for each 4 KiB.
func costOf(data []byte) time.Duration {
	return time.Duration(max(1, len(data)/(4*kib))) * time.Second / capacity
}

// sized returns an entry like row or cheap, with another size.
func sized(like []byte, size int) []byte { return bytes.Repeat(like[:1], size) }

type savedRows struct{ *strings.Reader }

func (savedRows) Close() error { return nil }

func (m *machine) Snapshot() (engine.SnapshotSource, error) {
	return savedRows{strings.NewReader(fmt.Sprintln(m.rows.Load()))}, nil
}

func (m *machine) Restore(r io.Reader) error {
	m.restores.Add(1)
	time.Sleep(time.Duration(m.restoreTime.Load()))
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	rows, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	m.rows.Store(rows)
	return err
}
