package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/slots"
	"github.com/millrace/millrace/internal/progress"
	"github.com/millrace/millrace/wal/snapshot"
)

// loading restores the state machine from snapshots, at the start and after one was installed.
//
// Owner: the member's rounds. The applier writes read, interrupted and timer.
type loading struct {
	g     *Group
	limit *rate.Limiter // for reading states; nil for none

	// pending counts the restores that are queued or under way, and queued is the newest one,
	// unless entries follow it.
	pending int
	queued  *queuedRestore
	// installing is set until the rounds have learned that all restores have ended.
	installing bool
	// bytes is the size of the state last given to the state machine, and read is how much of it
	// the state machine has read.
	bytes int64
	read  atomic.Int64
	// interrupted is set if closing the node interrupted a restore.
	interrupted atomic.Bool
	timer       restoreTimer
}

// restoreFrom is a snapshot to restore. Its file is pinned until release is called.
type restoreFrom struct {
	info     snapshot.Info
	sessions []byte
	release  func()
}

// queuedRestore is a restore in the applier's queue. Until it begins, a newer snapshot can take its
// place; otherwise a state machine that hangs would pin one file after another. from is nil once it
// has begun.
type queuedRestore struct{ from atomic.Pointer[restoreFrom] }

// replace gives the restore another snapshot, unless it has begun. It reports whether it did, and
// then returns the snapshot that was replaced.
func (q *queuedRestore) replace(by *restoreFrom) (*restoreFrom, bool) {
	if q == nil {
		return nil, false
	}
	old := q.from.Load()
	if old == nil {
		return nil, false
	}
	// The applier may begin the restore at any moment, and then the swap fails.
	replaced := q.from.CompareAndSwap(old, by)
	return old, replaced
}

// restore makes the applier replace its state by a snapshot's. The file is pinned until then;
// release unpins it.
func (l *loading) restore(info snapshot.Info, sessions []byte, release func()) {
	g := l.g
	l.installing, g.held = true, 0
	l.bytes = info.StateBytes
	l.read.Store(0)
	g.log.Info("restoring state", "snapshot", info.Base.ID, "bytes", info.StateBytes)
	from := &restoreFrom{info, sessions, release}
	if old, ok := l.queued.replace(from); ok {
		g.env.Run(old.release)
		return
	}
	queued := &queuedRestore{}
	queued.from.Store(from)
	l.queued = queued
	l.pending++
	var ticket *slots.Ticket
	var stopTimer func()
	var task *progress.Task
	var read atomic.Int64
	choose := func() (codec.LogBase, []byte) {
		stopTimer = l.timer.start(g.env.Now)
		// A newer snapshot may have replaced the one that was queued. From here on, none can.
		chosen := queued.from.Swap(nil)
		info, release = chosen.info, chosen.release
		work := progress.Work{Group: g.env.Meters.Group, Bytes: info.StateBytes, Done: read.Load}
		task = g.env.Meters.Restoring.Begin(work)
		return ForApplier(info.Base, chosen.sessions)
	}
	open := func() (io.ReadCloser, error) {
		var err error
		ticket, err = g.limits.Restore.Wait(g.ending)
		if err != nil || g.ending.Err() != nil {
			l.interrupted.Store(true)
			return nil, context.Cause(g.ending)
		}
		if err := g.collector.drop(); err != nil {
			return nil, err
		}
		r, err := g.store.Open(info)
		if err != nil && g.ending.Err() != nil {
			// Closing the node ends the store's wait for a file.
			l.interrupted.Store(true)
			return nil, context.Cause(g.ending)
		}
		if errors.Is(err, snapshot.ErrNotHeld) {
			// The file is gone despite its pin, so a sender has found it damaged.
			err = fmt.Errorf("%w: it was moved aside: %w", err, codec.ErrCorrupt)
		}
		if err != nil {
			return nil, err
		}
		return &restoreReader{r, l, ticket, &read}, nil
	}
	done := func(err error) {
		stopTimer()
		task.End()
		ticket.End()
		release()
		g.env.Post(func() {
			l.pending--
			l.installing = l.pending > 0
			if err == nil {
				g.env.Tell(contract.StateRestored{Snapshot: info.Base.ID, Bytes: info.Size})
				g.log.Info("state restored", "snapshot", info.Base.ID, "bytes", event.UnlessZero(info.Size))
				g.beginReplay()
			}
		})
	}
	g.applier.RestoreChosen(choose, open, done)
}

// restoreReader is a state that the state machine reads. It counts the bytes, obeys the read limit,
// and stops when the node closes.
type restoreReader struct {
	io.ReadCloser
	l      *loading
	ticket *slots.Ticket
	// read counts for this restore alone. The count in l starts over when another one is queued.
	read *atomic.Int64
}

func (r *restoreReader) Read(p []byte) (int, error) {
	// Report progress, or the slot would count as stalled and another group would get one too.
	r.ticket.TryHold()
	limit, ending := r.l.limit, r.l.g.ending
	if limit != nil {
		// WaitN fails for more bytes than the burst.
		p = p[:min(len(p), limit.Burst())]
	}
	n, err := r.ReadCloser.Read(p)
	if limit != nil && err == nil {
		err = limit.WaitN(ending, n)
	}
	if ending.Err() != nil {
		r.l.interrupted.Store(true)
		return 0, context.Cause(ending)
	}
	r.l.read.Add(int64(n))
	r.read.Add(int64(n))
	return n, err
}

// restoreTimer tells the rounds about the applier's restores. One that only waits in the applier's
// queue is not running, and a newer snapshot can still take its place at no cost.
//
// Owner: the applier writes it, and the rounds read it.
type restoreTimer struct {
	running atomic.Bool
	took    atomic.Int64 // duration of the last one, 0 for none
}

// start is called when a restore begins, and the function that it returns when that has ended.
func (t *restoreTimer) start(now shipment.Clock) (stop func()) {
	began := now()
	t.running.Store(true)
	return func() {
		t.took.Store(int64(now().Sub(began)))
		t.running.Store(false)
	}
}
