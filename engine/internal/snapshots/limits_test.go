package snapshots

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/wal/snapshot"
)

// TestLogOutgrowsASnapshot: once the log has grown by more than its usual size, the snapshot is
// written without a limit, and the next one with the usual one.
func TestLogOutgrowsASnapshot(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	run := &attempt{at: 100}
	cfg := Config{SnapshotWriteBytesPerSecond: mib, SnapshotChunkBytes: mib, Policy: Policy{Bytes: 8 * mib}, Keep: Keep{Bytes: 4 * mib}}
	g := &Group{
		cfg: cfg, log: slog.New(slog.DiscardHandler), limits: NewLimits(&cfg),
		member: &replica.Replica{}, create: creating{running: run}, sizes: newLogTotals(), newest: snapshot.Info{Size: 16 * mib},
	}
	check := func(when string, want bool) {
		t.Helper()
		g.noteOutgrown()
		if s := g.State(); s.Outgrown != want || (s.WriteRate == 0) != want {
			t.Errorf("%s: outgrown %v, written at %d bytes a second; want %v", when, s.Outgrown, s.WriteRate, want)
		}
	}
	g.sizes.add(1, 16*mib)
	check("as much as the newest snapshot", false)
	g.sizes.add(1, 1)
	check("a byte more", true)
	run.written.Store(300 * mib) // the state has grown, and so may the log
	check("a larger state", false)
	run.written.Store(0)
	check("a smaller one", true)
	g.create.running = nil
	check("the next one", false)
}

// TestDefaultWriterKeepsAheadOfTheLog: the rate holds a writer back only while it is ahead of its
// schedule.
func TestDefaultWriterKeepsAheadOfTheLog(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct{ newest, due int64 }{{0, 10 * mib}, {4 * mib, 2.5 * mib}, {64 * mib, 10 * mib}} {
		run, cfg := &attempt{at: 100}, Config{SnapshotChunkBytes: mib, Policy: Policy{Bytes: 16 * mib}}
		g := &Group{
			cfg: cfg, limits: NewLimits(&cfg), env: Env{Now: func() time.Time { return time.Unix(1, 0) }},
			create: creating{running: run}, sizes: newLogTotals(), newest: snapshot.Info{Size: c.newest},
		}
		g.limits.pace.Waited(g.env.Now(), time.Second)
		g.sizes.add(1, 8*mib)
		g.noteOutgrown()
		w := pacedWriter{endingWriter: endingWriter{written: &run.written}, g: g, run: run, throttle: g.writeThrottle(), owed: 2 * mib}
		run.written.Store(c.due - 1)
		behind := w.delay()
		run.written.Store(c.due)
		if ahead := w.delay(); behind != 0 || ahead == 0 {
			t.Errorf("after a snapshot of %d bytes, the writer waits %v before byte %d and %v after it", c.newest, behind, c.due, ahead)
		}
	}
}

// TestWritesOfPagesWaitBriefly: the rate holds, but no single Write waits for a whole chunk.
func TestWritesOfPagesWaitBriefly(t *testing.T) {
	t.Parallel()
	const mib, page = 1 << 20, 4 << 10
	for _, writeRate := range []int{0, 2 * mib} {
		began := time.Unix(1, 0)
		now, longest := began, time.Duration(0)
		run, cfg := &attempt{}, Config{SnapshotChunkBytes: 256 << 10, SnapshotWriteBytesPerSecond: writeRate}
		g := &Group{cfg: cfg, limits: NewLimits(&cfg), env: Env{
			Now: func() time.Time { return now },
			Sleep: func(_ context.Context, d time.Duration) error {
				now = now.Add(d)
				return nil
			},
		}}
		w := pacedWriter{
			endingWriter: endingWriter{ctx: t.Context(), w: io.Discard, written: &run.written},
			g:            g, run: run, throttle: g.writeThrottle(),
		}
		data := make([]byte, page)
		for range cmp.Or(writeRate, shipment.RateLimited) / page {
			before := now
			g.limits.pace.Waited(now, time.Second)
			if _, err := w.Write(data); err != nil {
				t.Fatal(err)
			}
			longest = max(longest, now.Sub(before))
		}
		if took := now.Sub(began); longest > 3*time.Millisecond || took < 800*time.Millisecond || took > time.Second {
			t.Errorf("at rate %d, a second's bytes took %v, and one Write %v", writeRate, took, longest)
		}
	}
}

// TestLogIsKeptForTheOwnRateLimit, fixed or not.
func TestLogIsKeptForTheOwnRateLimit(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct{ sendRate, logRate, peers, snapshots int }{
		{-1, 100 * mib, 1, 0}, {10 * mib, 100 * mib, 2, 40}, {0, 64 * mib, 1, 4}, {0, 64 * mib, 2, 8},
	} {
		g := &Group{
			cfg: Config{SnapshotBytesPerSecond: c.sendRate}, newest: snapshot.Info{Size: 50 * mib}, send: sending{sends: make([]*send, c.peers)},
			interval: lastInterval{bytesPerSecond: float64(c.logRate)},
		}
		if got := g.writtenWhileLimited() / (50 * mib); got != float64(c.snapshots) {
			t.Errorf("%+v: %v times the snapshot", c, got)
		}
	}
}
