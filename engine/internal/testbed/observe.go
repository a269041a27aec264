package testbed

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Events subscribes until the test ends.
func Events(t *testing.T, r *engine.Raft, kinds ...engine.EventKind) *engine.EventStream {
	t.Helper()
	s, err := r.Events(kinds...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// AwaitEvent reads events until ok accepts one of its type.
func AwaitEvent[E engine.Event](t *testing.T, s *engine.EventStream, ok func(E) bool) E {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for {
		e, err := s.Next(ctx)
		if err != nil {
			t.Fatalf("waiting for %T: %v", *new(E), err)
		}
		if e, is := e.(E); is && ok(e) {
			return e
		}
	}
}

// AnyEvent accepts each event of a type.
func AnyEvent[E engine.Event](E) bool { return true }

// LogLines stores the lines of a log.
type LogLines struct {
	Mu   sync.Mutex
	Text strings.Builder
}

// Write implements [io.Writer].
func (l *LogLines) Write(b []byte) (int, error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.Text.Write(b)
}

// Count returns how often the log has these words.
func (l *LogLines) Count(what string) int {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return strings.Count(l.Text.String(), what)
}

// Line returns the only line that has all of these words, and fails the test unless there is
// exactly one.
func (l *LogLines) Line(t *testing.T, words ...string) string {
	t.Helper()
	l.Mu.Lock()
	defer l.Mu.Unlock()
	var found []string
	for line := range strings.Lines(l.Text.String()) {
		has := true
		for _, w := range words {
			has = has && strings.Contains(line, w)
		}
		if has {
			found = append(found, line)
		}
	}
	if len(found) != 1 {
		t.Errorf("%d lines have %q, want 1, in:\n%s", len(found), words, l.Text.String())
		return ""
	}
	return found[0]
}

// StageRecorder adds up the reported times of a node.
type StageRecorder struct {
	Mu    sync.Mutex
	Count [engine.StageEnd]int
	Sum   [engine.StageEnd]time.Duration
	Peers map[codec.NodeID]int // of StageNetwork
	Least time.Duration
}

// Observe is for [engine.Config].Stages.
func (b *StageRecorder) Observe(st engine.StageTime) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Count[st.Stage]++
	b.Sum[st.Stage] += st.Duration
	b.Least = min(b.Least, st.Duration)
	if st.Peer != 0 {
		if b.Peers == nil {
			b.Peers = map[codec.NodeID]int{}
		}
		b.Peers[st.Peer]++
	}
}

// Counts returns the number of writes by stage.
func (b *StageRecorder) Counts() [engine.StageEnd]int {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	return b.Count
}

// StageRecorders gives each node a recorder, and samples every write.
func StageRecorders(o *Options) map[codec.NodeID]*StageRecorder {
	recorders := map[codec.NodeID]*StageRecorder{}
	before := o.Adjust
	o.Adjust = func(cfg *engine.Config) {
		if before != nil {
			before(cfg)
		}
		recorders[cfg.NodeID] = &StageRecorder{}
		cfg.Stages, cfg.StageInterval = recorders[cfg.NodeID].Observe, time.Nanosecond
	}
	return recorders
}
