package observability

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// slowStarter has a state of zeros, and takes its time to restore it and to apply the next entries.
type slowStarter struct {
	megabytes      int
	restore, apply time.Duration
}

func (s *slowStarter) Apply([]engine.Entry, []engine.Result) error {
	time.Sleep(s.apply)
	s.apply = 0
	return nil
}

func (s *slowStarter) Restore(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	time.Sleep(s.restore)
	return err
}

func (s *slowStarter) Snapshot() (engine.SnapshotSource, error) { return s, nil }

func (s *slowStarter) Close() error { return nil }

func (s *slowStarter) WriteTo(w io.Writer) (int64, error) {
	zeros := make([]byte, 1<<20)
	for range s.megabytes {
		if _, err := w.Write(zeros); err != nil {
			return 0, err
		}
	}
	return int64(s.megabytes) << 20, nil
}

// recordsOfRestart returns the log of a node's first minute after a start from a snapshot and ten
// entries.
func recordsOfRestart(t *testing.T, sm *slowStarter) *testbed.LogLines {
	dir := t.TempDir()
	r := testbed.OpenAloneIn(t, dir, &slowStarter{megabytes: sm.megabytes}, testbed.NoRecords)
	testbed.Put(t, r, []byte("before"))
	if _, err := r.Trigger().Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		testbed.Put(t, r, []byte("after"))
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	lines := &testbed.LogLines{}
	testbed.OpenAloneIn(t, dir, sm, func(c *engine.Config) { c.Logger = slog.New(slog.NewTextHandler(lines, nil)) })
	time.Sleep(time.Minute)
	return lines
}

func expectProgressRecords(t *testing.T, lines *testbed.LogLines, want int) {
	t.Helper()
	if got := lines.Count(" done="); got != want {
		t.Errorf("%d records of progress, want %d", got, want)
	}
}

func TestStartLogsItsProgress(t *testing.T) {
	testbed.RunVirtually(t, "small", func(t *testing.T) {
		expectProgressRecords(t, recordsOfRestart(t, &slowStarter{megabytes: 1}), 0)
	})
	testbed.RunVirtually(t, "large", func(t *testing.T) {
		lines := recordsOfRestart(t, &slowStarter{megabytes: 128})
		lines.Line(t, "checking a snapshot", "bytes=134217728 done=0")
	})
	testbed.RunVirtually(t, "slow", func(t *testing.T) {
		lines := recordsOfRestart(t, &slowStarter{megabytes: 1, restore: 12 * time.Second, apply: 7 * time.Second})
		lines.Line(t, "restoring a snapshot", "bytes=1048576 done=1048576 waited=10s")
		lines.Line(t, "replaying the log", "entries=10 done=0 waited=5s")
		expectProgressRecords(t, lines, 3)
	})
	testbed.RunVirtually(t, "host", func(t *testing.T) {
		groups := []engine.GroupID{1, 2, 3, 4, 5, 6, 7, 8}
		h := testbed.StartHosts(t, groups...)
		h.Initialize(groups...)
		for _, group := range groups {
			h.Write(0, group, "entry")
			h.Machines[0][group].Await(t, 1)
		}
		if err := h.Hosts[0].Close(); err != nil {
			t.Fatal(err)
		}
		lines := &testbed.LogLines{}
		h.Adjust = func(c *engine.Config) { c.Logger = slog.New(slog.NewTextHandler(lines, nil)) }
		h.Open(0)
		for _, group := range groups {
			sm := &slowStarter{apply: 7 * time.Second}
			if group == 3 {
				sm.apply = 12 * time.Second
			}
			if _, err := h.Hosts[0].Open(group, engine.GroupConfig{}, sm); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		lines.Line(t, "replaying the log", "waited=5s groups=8")
		lines.Line(t, "replaying the log", "waited=10s group=3")
		expectProgressRecords(t, lines, 2)
	})
}
