package simulation

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/wal"
)

// tap wraps a node's log and records what is written.
type tap struct {
	n   *node
	log *wal.Group
}

// Submit implements [contract.GroupLog].
func (t *tap) Submit(w *codec.LogWrite) {
	if !t.n.fromEarlierCluster && t.n.isTaken(w) {
		t.n.fromEarlierCluster, t.n.taken = true, true
	}
	if t.n.fromEarlierCluster {
		t.log.Submit(w)
		t.n.pump()
		return
	}
	k, g := &t.n.s.check, &t.n.ghost
	if t.n.flushedSeq == t.n.writtenSeq {
		t.n.waitingSince = t.n.now
	}
	t.n.writtenSeq = w.Seq
	var entries []ghostEntry
	before := uint64(0)
	if !w.Frame.IsZero() {
		k.checkTimeOfFrame(t.n, w.Frame)
		before = g.mem.chainAt(w.Frame.Meta().First - 1)
		var err error
		if entries, err = k.entriesOf(before, w.Frame); err != nil {
			t.n.s.violate("node %d writes a frame that can't be read: %v", t.n.id, err)
			return
		}
	}
	k.purges(t.n, w.Purge)
	had := g.mem.last()
	g.submit(w, k.standsFor(t.n, w.Jump), entries)
	k.wrote(t.n, w.Frame, before, entries)
	t.n.s.note(11, uint64(t.n.id), w.Seq, t.n.ghost.mem.chainAt(t.n.ghost.mem.last().Index))
	if w.HasTruncate {
		t.n.s.counts[CountCuts]++
		t.n.s.faults.cut(t.n, had)
	}
	if w.HasTruncate && !t.n.disk.busy && t.n.disk.until <= t.n.s.now && t.n.rng.IntN(4) > 0 {
		t.n.log.Pump() // so that data is read just before its file is released
	}
	t.log.Submit(w)
	t.n.pump()
}

// Progress implements [replica.Log].
func (t *tap) Progress() (flushed, others uint64) {
	if n := t.n; n.reported > n.flushedSeq {
		n.flushedSeq, n.waitingSince = n.reported, n.now
	}
	return t.n.reported, 0
}

// Release implements [replica.Log].
func (t *tap) Release(upTo codec.Index) { t.log.Release(upTo) }

// Trim implements [replica.Log].
func (t *tap) Trim() { t.log.Trim() }

// Frame implements [contract.GroupLog].
func (t *tap) Frame(i codec.Index) (codec.Frame, bool) { return t.log.Frame(i) }

// ReadFrame implements [contract.GroupLog].
func (t *tap) ReadFrame(i codec.Index, done func(codec.Frame, error)) {
	life := t.n.life
	t.log.ReadFrame(i, func(f codec.Frame, err error) {
		if life == t.n.life && !t.n.dying && !t.n.stopping {
			done(f, err)
		}
	})
	t.n.pump()
}

// clock is a node's own clock. It runs fast or slow, and restarts with each life.
type clock struct {
	rate  int64 // in thousandths
	since int64 // virtual time at local time 0
}

func (c *clock) reset(now int64) { c.since = now }

func (c *clock) local(now int64) consensus.Instant {
	return consensus.Instant((now - c.since) * c.rate / 1000)
}

// virtual returns the first virtual time at which the clock shows at least local.
func (c *clock) virtual(local consensus.Instant) int64 {
	return c.since + (int64(local)*1000+c.rate-1)/c.rate
}
