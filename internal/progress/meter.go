package progress

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
)

const (
	// interval is the working time between two records of a meter.
	interval = 5 * time.Second
	// largeBytes is the amount of work that is logged as soon as it begins.
	largeBytes = 128 << 20
)

// Step is a kind of work, and the message of its records.
type Step string

// The steps of a start, in their order.
const (
	Reading   Step = "reading the log"
	Checking  Step = "checking a snapshot"
	Restoring Step = "restoring a snapshot"
	Replaying Step = "replaying the log"
)

// Work describes a task.
type Work struct {
	// Group is named in a record if no other group is at work. It is 0 for none.
	Group codec.GroupID
	// Bytes is the size of the work.
	Bytes int64
	// Entries, unless 0, is the number of entries in those bytes. Such a task ends by itself once
	// all are done. Others don't, since a state machine may go on long after its last read.
	Entries int64
	// Done returns the entries done so far, or the bytes if Entries is 0. Any goroutine may call
	// it. It must not block.
	Done func() int64
}

// Meter logs the progress of one step.
//
// Owner: none; mu, because groups start on any goroutine. It is held while logging, so that no
// record follows the end of the last task.
type Meter struct {
	log  *slog.Logger
	step Step

	mu    sync.Mutex
	tasks map[*Task]bool
	// timer calls tick. Invariant: it runs only while there are tasks.
	timer *time.Timer
	// idleSince is when the last task ended.
	idleSince time.Time
	series    series
}

// series adds up tasks that overlap or closely follow each other. A host may open its groups one by
// one: each is then quick, although the start is long.
type series struct {
	// began is when the first task began, and due is when the next record is written.
	began, due time.Time
	// bytes and entries are the size of all tasks, and done is the progress of those that have
	// ended.
	bytes, entries, done int64
	// logged is set once there was a record.
	logged bool
}

// Task is work that has begun.
type Task struct {
	meter *Meter
	work  Work
}

// NewMeter returns a meter that logs at level info. It needs no closing once its tasks have ended.
func NewMeter(log *slog.Logger, step Step) *Meter {
	return &Meter{log: log, step: step, tasks: map[*Task]bool{}}
}

// Begin adds a task. The caller must end it, even one that may end by itself.
func (m *Meter) Begin(w Work) *Task {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.tasks) == 0 {
		m.resume()
	}
	t := &Task{m, w}
	m.tasks[t] = true
	m.series.bytes += w.Bytes
	m.series.entries += w.Entries
	if !m.series.logged && m.series.bytes >= largeBytes {
		m.write()
	}
	return t
}

// End ends a task, whether it succeeded or not. It does nothing if the task is nil or has ended.
func (t *Task) End() {
	if t == nil {
		return
	}
	t.meter.mu.Lock()
	defer t.meter.mu.Unlock()
	if t.meter.tasks[t] {
		t.meter.remove(t)
	}
}

// resume starts the timer of an idle meter.
func (m *Meter) resume() {
	now := time.Now()
	if idle := now.Sub(m.idleSince); idle < interval {
		// Pauses don't count, or a trickle of trivial tasks would be logged.
		m.series.due = m.series.due.Add(idle)
	} else {
		m.series = series{began: now, due: now.Add(interval)}
	}
	// Goroutine: writes one record; the end of the last task stops the timer, and waits for the
	// record.
	m.timer = time.AfterFunc(m.series.due.Sub(now), m.tick)
}

func (m *Meter) remove(t *Task) {
	delete(m.tasks, t)
	m.series.done += t.work.Done()
	if len(m.tasks) == 0 {
		m.timer.Stop()
		m.idleSince = time.Now()
	}
}

func (m *Meter) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Before(m.series.due) {
		return // this timer was replaced while it waited for the lock
	}
	m.series.due = now.Add(interval)
	for t := range m.tasks {
		if t.work.Entries > 0 && t.work.Done() >= t.work.Entries {
			m.remove(t)
		}
	}
	if len(m.tasks) > 0 {
		m.write()
		m.timer.Reset(interval)
	}
}

// write logs the state of the series.
func (m *Meter) write() {
	s := &m.series
	s.logged = true
	done := s.done
	var group codec.GroupID
	for t := range m.tasks {
		done += t.work.Done()
		group = t.work.Group
	}
	args := []any{"bytes", s.bytes}
	if s.entries > 0 {
		args = append(args, "entries", s.entries)
	}
	args = append(args, "done", done, "waited", time.Since(s.began).Round(time.Second))
	if len(m.tasks) > 1 {
		args = append(args, "groups", len(m.tasks))
	} else if group != 0 {
		args = append(args, "group", group)
	}
	m.log.Info(string(m.step), args...)
}
