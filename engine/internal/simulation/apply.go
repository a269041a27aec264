package simulation

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
)

// machine is the state machine of one life: a hash of everything applied, in order.
type machine struct {
	n     *node
	index codec.Index // of the last entry that changed it
	hash  uint64
	// version is its newest one.
	version codec.RuleVersion
	// resumed is the entry whose state it found on its disk at the start, until it loads another
	// one.
	resumed codec.Index
}

// resume continues from a state that was kept on disk.
func (m *machine) resume(e effect) { m.index, m.hash, m.resumed = e.index, e.hash, e.index }

// Apply implements [contract.StateMachine]. The answer to an entry is its index.
func (m *machine) Apply(entries []codec.Entry, results []contract.Result) error {
	m.n.applySpent += time.Duration(len(entries)) * m.n.load.entry
	for i := range entries {
		e := &entries[i]
		m.take(e)
		m.n.s.workload.applied(m.n, e)
		results[i].Data = binary.LittleEndian.AppendUint64(nil, m.answer(e.ID.Index))
	}
	return nil
}

// Tick implements [contract.Ticker].
func (m *machine) Tick(e codec.Entry) error {
	m.take(&e)
	return nil
}

// take changes the state, which depends on the time of each entry.
func (m *machine) take(e *codec.Entry) {
	before := m.index
	m.index, m.hash = e.ID.Index, mix(m.hash, hashBytes(e.Data))
	if !e.Time.IsZero() {
		m.hash = mix(m.hash, uint64(e.Time.UnixMilli()))
	}
	m.n.s.check.effect(m.n, before, m)
	m.n.s.check.timed(m.n, e)
	m.n.s.check.checkVersion(m.n, e)
}

// Snapshot implements [contract.Snapshotter].
func (m *machine) Snapshot() (contract.SnapshotSource, error) {
	m.n.checkGivesOut("a snapshot")
	return &source{m.index, m.hash}, nil
}

// Restore implements [contract.Snapshotter].
func (m *machine) Restore(r io.Reader) error {
	m.n.spendRestoreTime()
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if len(b) < 16 {
		return fmt.Errorf("%w: a state of %d bytes", ErrViolation, len(b))
	}
	before := m.index
	s := source{codec.Index(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:])}
	if !bytes.Equal(b, s.bytes()) {
		m.n.s.violate("node %d loads an invalid state of %d bytes: index %d, hash %x", m.n.id, len(b), s.index, s.hash)
	}
	m.index, m.hash, m.resumed = s.index, s.hash, 0
	if m.index == 0 && m.n.s.check.wasImported(m.hash) {
		m.index = 1
		return nil
	}
	if m.index == 0 && m.hash != 0 { // it came through the log and replaces an existing state
		m.index = m.n.snaps.State().Replaced
		if !m.n.s.admin.restores[m.hash] {
			m.n.s.violate("node %d loads a state at %d whose last part was never sent", m.n.id, m.index)
		}
		m.n.s.check.effect(m.n, before, m)
	}
	return nil
}

type source struct {
	index codec.Index
	hash  uint64
}

// bytes returns the state as stored in a snapshot. Its size varies.
func (s *source) bytes() []byte {
	b := binary.LittleEndian.AppendUint64(nil, uint64(s.index))
	b = binary.LittleEndian.AppendUint64(b, s.hash)
	for i := range s.hash % 512 {
		b = binary.LittleEndian.AppendUint64(b, mix(s.hash, i))
	}
	return b
}

// WriteTo implements [contract.SnapshotSource].
func (s *source) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(s.bytes())
	return int64(n), err
}

// Close implements [contract.SnapshotSource].
func (s *source) Close() error { return nil }

func (n *node) appliedTo() codec.Index { return n.applier.Applied() }

// load describes what delays a state machine.
type load struct {
	hangs    int64 // hangs, or loads its state, until then
	slow     int64 // each pass is slow until then
	passTime time.Duration
	entry    time.Duration // what each entry takes, for as long as this is set
	busy     bool          // with an item that takes such time
	// restore is what each Restore takes. It needs entry to be set; see [node.spendRestoreTime].
	restore   time.Duration
	restoring bool
}

// applyLater runs the applier, after a delay if the seed or a fault demands one.
func (n *node) applyLater() {
	if n.load.entry > 0 {
		n.applySlowly()
		return
	}
	lag := n.s.shape.applyLag
	if n.s.healing {
		lag = 0
	}
	if n.load.slow > n.s.now {
		lag = n.load.passTime
	}
	if lag == 0 && n.load.hangs <= n.s.now {
		n.applyNow()
		return
	}
	if n.applying {
		return
	}
	n.applying = true
	life := n.life
	n.s.after(max(time.Duration(n.load.hangs-n.s.now), exponential(n.rng, lag)), func() {
		if n.life != life || !n.up {
			return
		}
		n.applying = false
		if max(n.paused, n.load.hangs) <= n.s.now {
			n.applyNow()
		}
		n.wake()
	})
}

// applySlowly lets the applier do its next item once the time for that has passed.
func (n *node) applySlowly() {
	if n.load.busy || n.applier.QueuedBytes() == 0 {
		return
	}
	took := time.Duration(0)
	if n.appliedTo() < n.fed {
		f, _ := n.core.FrameAt(n.appliedTo() + 1)
		if f.Kind != codec.EntrySession { // under this load, such frames hold the time, which no state machine sees
			took = time.Duration(max(1, f.Count)) * n.load.entry
		}
	}
	n.load.busy = true
	life := n.life
	n.s.after(max(0, time.Duration(n.load.hangs-n.s.now))+took, func() {
		if n.life != life || !n.alive() || n.load.restoring {
			return
		}
		n.load.busy = false
		if !n.ending && n.applier.PumpOne() && !n.ending {
			n.s.check.applied(n)
			n.applyLater()
		}
	})
}

func (n *node) applyNow() {
	for n.alive() && !n.ending && !n.load.restoring && n.applier.Pump() {
		if !n.ending { // otherwise it has stopped half-way
			n.s.check.applied(n)
		}
	}
}

func (n *node) applierFailed(err error) {
	n.ending = true
	n.post(func(m *replica.Inbox) { m.Failure = err })
}
