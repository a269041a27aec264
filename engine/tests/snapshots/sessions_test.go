package snapshots

import (
	"bytes"
	"io"
	"runtime"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// answering is a stateless state machine with large answers.
type answering struct{ answer []byte }

func (a answering) Apply(_ []engine.Entry, results []engine.Result) error {
	for i := range results {
		results[i].Data = a.answer
	}
	return nil
}
func (answering) Snapshot() (engine.SnapshotSource, error) { return noState{}, nil }
func (answering) Restore(r io.Reader) error                { _, err := io.Copy(io.Discard, r); return err }

type noState struct{}

func (noState) WriteTo(io.Writer) (int64, error) { return 0, nil }
func (noState) Close() error                     { return nil }

// TestSnapshotCopiesNoSessions: while a snapshot is taken, the answers in sessions are in memory
// only once. Copying them would block Apply for seconds.
func TestSnapshotCopiesNoSessions(t *testing.T) {
	const sessions, answer = 400, 60_000
	dir := t.TempDir()
	r := testbed.OpenAlone(t, answering{bytes.Repeat([]byte{7}, answer)}, func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.SnapshotDir = dir })
	for range sessions {
		s, err := r.OpenSession(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Submit(t.Context(), engine.Proposal{Data: []byte("x"), Session: s}); err != nil {
			t.Fatal(err)
		}
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > sessions*answer/4 {
		t.Errorf("%d bytes were allocated for a snapshot with %d bytes of answers", n, sessions*answer)
	}
	if n := r.Metrics().Snapshots.NewestBytes; n < sessions*answer { // the state machine has no state
		t.Errorf("the snapshot holds %d bytes of sessions, want %d answers of %d", n, sessions, answer)
	}
}
