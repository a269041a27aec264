package snapshots

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
)

// byteCounter sums the sizes of its entries, so that histories of equal length can differ.
type byteCounter struct{ sum, digests atomic.Int64 }

func (c *byteCounter) Apply(entries []engine.Entry, _ []engine.Result) error {
	for _, e := range entries {
		c.sum.Add(int64(len(e.Data)))
	}
	return nil
}

func (c *byteCounter) Digest() uint64 {
	c.digests.Add(1)
	return uint64(c.sum.Load())
}

// Snapshot adds random padding, so that a transfer takes time.
func (c *byteCounter) Snapshot() (engine.SnapshotSource, error) {
	data := make([]byte, 1<<20)
	rand.Read(data)
	binary.BigEndian.PutUint64(data, uint64(c.sum.Load()))
	return hollowSource{bytes.NewReader(data)}, nil
}

func (c *byteCounter) Restore(r io.Reader) error {
	data, err := io.ReadAll(r)
	if err == nil {
		c.sum.Store(int64(binary.BigEndian.Uint64(data)))
	}
	return err
}

// copyable is a cluster whose nodes have real directories.
type copyable struct {
	*site.Site
	t      *testing.T
	nodes  [4]*engine.Raft
	states [4]*byteCounter
}

func newCopyable(t *testing.T, adjust func(*engine.Config)) *copyable {
	c := &copyable{Site: site.New(t, testbed.Nearby), t: t}
	c.Adjust = func(cfg *engine.Config) {
		cfg.WALWrites, cfg.SegmentBytes, cfg.Seed = wal.WritesNoIOUring, 256<<10, 0
		adjust(cfg)
	}
	t.Cleanup(func() { c.close(3, 2, 1) })
	return c
}

func (c *copyable) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *copyable) open(ids ...engine.NodeID) {
	for _, id := range ids {
		m := c.Machine(id)
		var sm engine.StateMachine
		if !m.Config().Witness {
			c.states[id] = new(byteCounter)
			sm = c.states[id]
		}
		var err error
		c.nodes[id], err = engine.Open(m.Plug(m.Config()), sm)
		c.must(err)
	}
}

func (c *copyable) close(ids ...engine.NodeID) {
	for _, id := range ids {
		if r := c.nodes[id]; r != nil {
			c.nodes[id] = nil
			c.must(r.Close())
			<-time.After(5 * time.Millisecond)
		}
	}
}

// write makes writes of a size through node 1.
func (c *copyable) write(writes, size int) {
	c.t.Helper()
	c.read(1)
	for range writes {
		c.must(testbed.Err(c.nodes[1].Submit(c.t.Context(), engine.Proposal{Data: make([]byte, size), Forward: true})))
	}
	<-time.After(time.Second)
}

// read returns a node's state after a linearizable read, or -1 if none succeeds within a minute.
func (c *copyable) read(id engine.NodeID) int64 {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; <-time.After(100 * time.Millisecond) {
		if _, err := c.nodes[id].EnsureLinearizable(ctx); err == nil {
			return c.states[id].sum.Load()
		}
	}
	return -1
}

// fork lets node 1 write with some nodes, restores the given ones, and lets it write other entries
// with others. The first history sums to 120, and the second to 80.
func (c *copyable) fork(first, restored, second []engine.NodeID) {
	c.open(1, 2, 3)
	c.Form(c.nodes[1:]...)
	c.write(20, 1)
	c.close(3, 2, 1)
	for _, id := range restored {
		c.must(os.CopyFS(c.Machine(id).Dir+".copy", os.DirFS(c.Machine(id).Dir)))
	}
	c.open(first...)
	c.write(2, 50)
	c.close(3, 2, 1)
	for _, id := range restored {
		c.must(os.RemoveAll(c.Machine(id).Dir))
		c.must(os.Rename(c.Machine(id).Dir+".copy", c.Machine(id).Dir))
	}
	c.open(second...)
	c.write(2, 30)
}

// The node with the abandoned history serves no reads, even without its digests.
func TestDivergenceIsFoundWithoutDigests(t *testing.T) {
	for _, name := range []string{"kept", "lost"} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := newCopyable(t, func(cfg *engine.Config) { cfg.Snapshot.Entries, cfg.Keep.Entries = 18, 2 })
			c.fork([]engine.NodeID{1, 2, 3}, []engine.NodeID{1, 2}, []engine.NodeID{1, 2})
			if name == "lost" {
				files, err := filepath.Glob(filepath.Join(c.Machine(3).Dir, "snapshot", "*.past"))
				c.must(err)
				for _, file := range files {
					c.must(os.Remove(file))
				}
			}
			c.write(2, 0)
			c.close(2, 1)
			c.open(1, 2)
			c.read(1)
			c.open(3)
			if got := c.read(3); got != -1 || c.read(1) != 80 {
				t.Errorf("node 3 reads %d and node 1 reads %d, want no answer and 80", got, c.read(1))
			}
		})
	}
}

func TestWitnessRefusesADivergedVoterAcrossRestarts(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := newCopyable(t, func(cfg *engine.Config) { cfg.Witness = cfg.NodeID == 3 })
		c.fork([]engine.NodeID{1, 2}, []engine.NodeID{1}, []engine.NodeID{1, 3})
		c.close(1)
		for step, id := range []engine.NodeID{2, 3, 2} {
			c.close(id)
			c.open(id)
			if got := c.read(2); got != -1 {
				t.Errorf("after start %d, node 2 reads %d, want no answer", step+1, got)
			}
		}
	})
}

// A node with another import must not answer a comparison with the state that it is about to give
// up.
func TestImportThatIsReplacedIsNotCompared(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		source := newCopyable(t, func(*engine.Config) {})
		source.open(1)
		source.Form(source.nodes[1])
		older, newer := filepath.Join(t.TempDir(), "older"), filepath.Join(t.TempDir(), "newer")
		for _, export := range []string{older, newer} {
			source.write(4, 100)
			source.must(testbed.Err(source.nodes[1].Export(t.Context(), export)))
		}
		for writes := range 5 { // once, the leader's log ends at the index of the newer import
			c := newCopyable(t, func(cfg *engine.Config) { cfg.Compare = engine.CompareDigests })
			members := engine.NewMembership(c.Machine(1).Member(), c.Machine(2).Member(), c.Machine(3).Member())
			for id, export := range map[engine.NodeID]string{1: older, 2: older, 3: newer} {
				c.must(engine.Import(c.Machine(id).Config(), export, members))
			}
			c.open(1, 2)
			c.write(writes, 1)
			c.Machine(3).Link.Set(time.Millisecond, 100_000)
			c.open(3)
			<-time.After(time.Minute)
			if got := c.read(3); got != int64(400+writes) || c.states[3].digests.Load() == 0 {
				t.Errorf("after %d writes, node 3 reads %d after %d digests: %v", writes, got, c.states[3].digests.Load(), c.nodes[3].Err())
			}
			c.close(3, 2, 1)
		}
	})
}
