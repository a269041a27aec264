package snapshots

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// SpoolName is the file in the snapshot directory that collects the parts of a state. The store
// deletes a leftover file at startup: the parts are in the log, and are applied again.
const SpoolName = "restore.TEMP"

// collector assembles a state that is restored through the log; it replaces the old state at the
// last part's entry. Only earlier entries decide whether a part counts, so all nodes agree. A state
// is abandoned at the next begin, at a part out of order, and when the leadership of its begin is
// over. Until then no snapshot may be taken: a node that starts from it would lack the first parts.
//
// Owner: the applier's goroutine, except for open and completed.
type collector struct {
	node    codec.NodeID
	fs      vfs.FS
	dir     string
	store   *snapshot.Store // in the same directory
	changed func()          // called when open changed; must not block

	// open is the state being collected, nil for none. Any goroutine may read it.
	open atomic.Pointer[collecting]
	// completed is the index of the last entry that completed a state. Any goroutine may read it.
	completed atomic.Uint64
	// file holds the parts of open, or the last complete state.
	file *snapshot.Spool
	// broken is why the parts of open could not be saved. That is harmless unless the state is
	// completed.
	broken error
	hash   hash.Hash
}

// NewCollector returns a collector that keeps the parts in memory, for a replay without a node.
func NewCollector(node codec.NodeID) (pipeline.Collector, error) {
	c := &collector{node: node, fs: vfs.NewVolatile(), dir: "/snapshot", changed: func() {}}
	var err error
	c.store, err = snapshot.Open(snapshot.Config{FS: c.fs, Dir: c.dir, Cluster: "replay", Group: 1})
	return c, err
}

// collecting is an incomplete state. Only the applier's goroutine uses the second group of fields.
type collecting struct {
	token  Token
	leader codec.LeaderID // of all its entries

	parts, size uint64
}

// Collect implements [pipeline.Collector].
func (c *collector) Collect(raw codec.Entry) (pipeline.Collected, error) {
	e, err := ReadEntry(raw.Data)
	if err != nil {
		return pipeline.Collected{}, err
	}
	if e.Step == StepBegin {
		return pipeline.Collected{}, c.begin(&e, raw.ID.Leader)
	}
	open := c.open.Load()
	switch {
	case open == nil || open.token != e.Token || open.leader != raw.ID.Leader:
		return pipeline.Collected{Refusal: ErrRestoreGivenUp}, nil
	case e.Step == StepDrop:
		return pipeline.Collected{}, c.drop()
	case e.Step == StepPart && e.Part == open.parts:
		return c.add(open, e.Bytes)
	case e.Step == StepPart:
		err := fmt.Errorf("got part %d, want part %d: %w", e.Part, open.parts, ErrRestoreGivenUp)
		return pipeline.Collected{Refusal: err}, c.drop()
	}
	// Only StepEnd is left.
	sum := codec.SnapshotHash(c.hash.Sum(nil))
	asAnnounced := e.Part == open.parts && e.Size == open.size && e.Hash == sum
	if !asAnnounced {
		err := fmt.Errorf("%w: got %d parts, %d bytes and hash %v, want %d parts, %d bytes and hash %v",
			ErrRestoreMismatch, open.parts, open.size, sum, e.Part, e.Size, e.Hash)
		return pipeline.Collected{Refusal: err}, c.drop()
	}
	// Store the index first: set requests a round, which must see that the state was replaced.
	c.completed.Store(uint64(raw.ID.Index))
	c.set(nil)
	// The other nodes replace their state at this entry. A node that could not save the parts must
	// therefore fail: if it only refused the entry, its state would diverge.
	if err := c.complete(open); err != nil {
		return pipeline.Collected{}, errors.Join(err, c.drop())
	}
	size := int64(open.size)
	return pipeline.Collected{State: func() (io.ReadCloser, error) {
		return &spoolReader{io.NewSectionReader(c.file, 0, size), c}, nil
	}}, nil
}

func (c *collector) begin(e *Entry, leader codec.LeaderID) error {
	if err := c.drop(); err != nil {
		return err
	}
	newest, _ := c.store.Newest()
	c.file, c.broken = c.store.Spool(SpoolName, newest.Size)
	c.hash = sha256.New()
	c.set(&collecting{token: e.Token, leader: leader})
	return nil
}

// add saves a part. If the disk fails, the caller that proposed the part is told, so that a leader
// stops sending a state that it can't store. Other nodes only count the parts: an incomplete state
// has no effect yet, and may never have one.
func (c *collector) add(open *collecting, b []byte) (added pipeline.Collected, err error) {
	if c.broken == nil {
		_, c.broken = c.file.WriteAt(b, int64(open.size))
		if c.broken != nil {
			err = c.free()
		}
	}
	// Count and hash the part even if it was not saved. All nodes must judge the following entries
	// alike, whatever their disks do.
	c.hash.Write(b)
	open.parts++
	open.size += uint64(len(b))
	if c.broken != nil {
		added.Refusal = c.complete(open)
	}
	return added, err
}

// complete keeps the file until it is read. It returns an error if a part could not be saved, or
// the log needed the space.
func (c *collector) complete(open *collecting) error {
	if c.broken == nil {
		c.broken = c.file.Complete()
	}
	if c.broken != nil {
		return fmt.Errorf("node %d could not store the first %d bytes of a state to restore: %w", c.node, open.size, c.broken)
	}
	return nil
}

// drop abandons the state and deletes its file. That may be a complete state that was never read,
// because an on-disk state machine had it already.
func (c *collector) drop() error {
	if c.open.Load() != nil {
		c.set(nil)
	}
	c.hash, c.broken = nil, nil
	return c.free()
}

func (c *collector) free() error {
	if c.file == nil {
		return nil
	}
	err := c.file.Close()
	c.file = nil
	return err
}

// spoolReader reads a complete state. Closing it deletes the file.
type spoolReader struct {
	io.Reader
	c *collector
}

func (s *spoolReader) Close() error { return s.c.drop() }

// blocks reports whether a state is being collected at an entry of this leadership. A state of an
// earlier one is abandoned.
func (c *collector) blocks(leader codec.LeaderID) (bool, error) {
	open := c.open.Load()
	if open == nil || open.leader == leader {
		return open != nil, nil
	}
	return false, c.drop()
}

func (c *collector) set(open *collecting) {
	c.open.Store(open)
	c.changed()
}
