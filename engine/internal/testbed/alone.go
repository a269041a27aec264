package testbed

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// OpenAlone returns the leader of a cluster of one node, in memory.
func OpenAlone(t *testing.T, sm engine.StateMachine, adjust func(*engine.Config)) *engine.Raft {
	t.Helper()
	log := engine.MemoryLog()
	cfg := engine.Config{
		NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation()),
		ElectionTimeoutMin: 20 * time.Millisecond, ElectionTimeoutMax: 30 * time.Millisecond, HeartbeatInterval: 5 * time.Millisecond,
	}
	adjust(&cfg)
	r, err := engine.Open(cfg, sm)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	// Its disk is named at once, or it would do so by an entry of its own, at any moment.
	self := codec.Node{ID: 1, Incarnation: cfg.Log.Incarnation()}
	if err := r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, self)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// AwaitLoopsEnd waits until a closing node's loop has ended, which may still wait for the state
// machine.
func AwaitLoopsEnd(t *testing.T, r *engine.Raft) {
	t.Helper()
	Until(t, "the loop to end", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond) // a call that comes as the loop ends waits for the whole node
		defer cancel()
		return errors.Is(r.Inspect(soon, func(*engine.View) {}), engine.ErrStopped)
	})
}

// OpenAloneIn opens the only node of a cluster in a directory, and waits until it leads.
func OpenAloneIn(t *testing.T, dir string, sm engine.StateMachine, adjust func(*engine.Config)) *engine.Raft {
	t.Helper()
	cfg := engine.Config{
		NodeID: 1, ClusterID: "sole", Dir: dir, Listen: "127.0.0.1:0",
		ElectionTimeoutMin: 50 * time.Millisecond, ElectionTimeoutMax: 100 * time.Millisecond, HeartbeatInterval: 10 * time.Millisecond,
	}
	if adjust != nil {
		adjust(&cfg)
	}
	r, err := engine.Open(PlaceAlone(t, cfg), sm)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() }) // its test has looked at what matters of it
	err = r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: r.Addr()}))
	if err != nil && !errors.Is(err, engine.ErrInitialized) {
		t.Fatal(err)
	}
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// Put proposes an entry.
func Put(t *testing.T, r *engine.Raft, data []byte) {
	t.Helper()
	if _, err := r.Propose(t.Context(), data); err != nil {
		t.Fatal(err)
	}
}

// ReaderFunc is an [io.Reader].
type ReaderFunc func([]byte) (int, error)

func (f ReaderFunc) Read(b []byte) (int, error) { return f(b) }
