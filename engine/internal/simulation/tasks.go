package simulation

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/internal/errno"
)

// task is work beside a member's rounds, such as writing, verifying, sending or receiving a
// snapshot. Package engine runs each in a goroutine. Here each step is an event with the latency of
// the node's disk.
type task struct {
	step func() (again time.Duration, over bool)
	at   int64 // time of the next step; 0 for none
	over bool
	stop func() // ends the coroutine of a job
}

// run runs a job as a coroutine: each call of [snapshotFiles.sleep] ends a step.
func (k *snapshotFiles) run(job func()) {
	s, t := k.n.s, &task{}
	var next func() (time.Duration, bool)
	t.step = func() (time.Duration, bool) {
		if next == nil {
			next, t.stop = iter.Pull(func(yield func(time.Duration) bool) {
				k.yield = yield
				job()
			})
			s.jobs = append(s.jobs, t)
		}
		s.awake = k
		again, sleeps := next()
		s.awake = nil
		if !sleeps {
			s.jobs = slices.DeleteFunc(s.jobs, func(x *task) bool { return x == t })
		}
		return again, !sleeps
	}
	k.add(t)
}

// sleep implements [snapshots.Env].Sleep. A tested state machine writes its state in one step,
// since it may hold a lock meanwhile.
func (k *snapshotFiles) sleep(ctx context.Context, d time.Duration) error {
	if k.n.s.trial != nil {
		return nil
	}
	if !k.suspend(d + k.chunkTime()) {
		return errDown
	}
	if k.failsDraft() {
		return syscall.ENOSPC
	}
	return context.Cause(ctx)
}

// suspend ends a step of the running job. It returns false if the run is over.
func (k *snapshotFiles) suspend(d time.Duration) bool {
	yield := k.yield
	goesOn := yield(d)
	k.yield = yield
	return goesOn
}

// endJobs ends the coroutines of the jobs that a crash or the end of the run has left asleep. They
// clean up after themselves, which a crashed process does not, so this waits until the run is over.
func (s *run) endJobs() {
	s.opts.Trace = nil
	for _, t := range s.jobs {
		t.stop()
	}
}

// drive is a [shipment.Driver].
func (k *snapshotFiles) drive(step func() (time.Duration, bool)) shipment.Running {
	t := &task{step: step}
	k.add(t)
	return shipment.Running{Wake: func() { k.plan(t, 0) }, Wait: func() { k.finish(t) }}
}

func (k *snapshotFiles) add(t *task) {
	k.tasks = append(k.tasks, t)
	k.plan(t, 0)
}

func (k *snapshotFiles) plan(t *task, after time.Duration) {
	n, life := k.n, k.n.life
	at := max(n.s.now+int64(after), n.disk.until, n.paused) + 1 + int64(exponential(n.rng, n.s.shape.beside))
	if t.over || t.at != 0 && t.at <= at {
		return
	}
	t.at = at
	n.s.at(at, func() {
		switch {
		case life != n.life || !n.up || t.over || t.at != at:
		case max(n.disk.until, n.paused) > n.s.now:
			t.at = 0
			k.plan(t, 0)
		default:
			k.take(t)
		}
	})
}

func (k *snapshotFiles) take(t *task) {
	t.at = 0
	again, over := t.step()
	t.over = over
	k.noteDurable()
	if over {
		k.tasks = slices.DeleteFunc(k.tasks, func(x *task) bool { return x == t })
		return
	}
	k.plan(t, again)
}

func (k *snapshotFiles) finish(t *task) {
	for !t.over {
		k.take(t)
	}
}

func (k *snapshotFiles) finishAll() {
	for len(k.tasks) > 0 {
		k.finish(k.tasks[0])
	}
}

// noteDurable records the newest complete and durable snapshot, unless the power failed meanwhile.
func (k *snapshotFiles) noteDurable() {
	if k.n.witness || k.n.disk.cut != nil {
		return
	}
	info, ok := k.Store().Newest()
	if ok && k.isOfOwnCluster(info.Base.ID) {
		k.durable = max(k.durable, lastingIndex(info.Base.ID))
	}
}

// isOfOwnCluster is false for a snapshot that a node of an earlier cluster has sent. It is refused
// after it has been stored.
func (k *snapshotFiles) isOfOwnCluster(last codec.LogID) bool {
	check := &k.n.s.check
	return check.isImport(last) || k.n.fromEarlierCluster || check.historyWith(last, k.n) != nil
}

// cut makes a crash happen during the next step of a task, if there is one and no other cut is
// pending.
func (k *snapshotFiles) cut(r *rand.Rand, power bool) {
	d := k.n.disk
	if len(k.tasks) == 0 || d.cut != nil || r.IntN(2) > 0 {
		return
	}
	d.armCut(r, 10, power)
	k.take(k.tasks[r.IntN(len(k.tasks))])
}

func diskFault(err error) bool { return errno.Is(err, syscall.ENOSPC, syscall.EIO) }

// journal receives a node's log messages. It adds them to the trace, and checks that errors have a
// cause.
type journal struct{ n *node }

func (n *node) logger() *slog.Logger { return slog.New(journal{n}) }

// Enabled implements [slog.Handler].
func (j journal) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || j.n.s.opts.Trace != nil
}

// Handle implements [slog.Handler].
func (j journal) Handle(_ context.Context, r slog.Record) error {
	n, text, excused := j.n, r.Message, r.Level < slog.LevelError || j.n.fromEarlierCluster
	r.Attrs(func(a slog.Attr) bool {
		text += fmt.Sprintf(", %s %v", a.Key, a.Value)
		switch x := a.Value.Any().(type) {
		case error:
			n.snaps.metDiskFault = n.snaps.metDiskFault || diskFault(x)
			excused = excused || diskFault(x) || (errors.Is(x, codec.ErrCorrupt) && (n.disk.damaged || n.disk.flipped))
		case codec.LogID:
			excused = excused || n.snaps.rotten[x]
		}
		return true
	})
	n.s.tracef("node %d: %s", n.id, text)
	n.disk.noteGivingWay(r)
	if !excused {
		n.s.violate("node %d logs an error: %s", n.id, text)
	}
	return nil
}

// WithAttrs implements [slog.Handler].
func (j journal) WithAttrs([]slog.Attr) slog.Handler { return j }

// WithGroup implements [slog.Handler].
func (j journal) WithGroup(string) slog.Handler { return j }
