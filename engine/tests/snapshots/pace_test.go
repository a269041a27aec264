package snapshots

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestSnapshotsKeepUpWithTheLog: the log can't be purged while a snapshot is written, which would
// take minutes at the configured rate. Once the log has outgrown the snapshot, there is no limit.
func TestSnapshotsKeepUpWithTheLog(t *testing.T) {
	testbed.Virtually(t, testSnapshotsKeepUpWithTheLog)
}

func testSnapshotsKeepUpWithTheLog(t *testing.T) {
	const slow = 1 << 10
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Memory: true, Adjust: func(cfg *engine.Config) {
		cfg.Snapshot, cfg.Keep = engine.SnapshotPolicy{Bytes: 256 << 10}, engine.LogKeep{Bytes: 64 << 10}
		cfg.SnapshotWriteBytesPerSecond, cfg.SnapshotChunkBytes = slow, 1<<10
	}})
	c := testbed.Start(t, o)
	value := strings.Repeat("x", 1000)
	outgrown := false
	testbed.Until(t, "two snapshots to be taken", func() bool {
		for range 50 {
			c.Propose(value)
		}
		m := c.Nodes[1].Metrics().Snapshots
		outgrown = outgrown || m.Outgrown && m.WriteBytesPerSecond == 0
		return m.Taken >= 2
	})
	if !outgrown {
		t.Error("the metrics say nothing of it")
	}
}

// TestDefaultRateFollowsWaitingWrites: the limit is 32 MiB/s while writes wait for a distant
// quorum, and ends soon after them.
func TestDefaultRateFollowsWaitingWrites(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Away: 10 * time.Millisecond})
		c := testbed.Start(t, o)
		limit := func() int64 { return c.Leader().Metrics().Snapshots.WriteBytesPerSecond }
		for range 20 {
			c.Propose("x")
		}
		if got := limit(); got != 32<<20 {
			t.Errorf("the limit beside writes is %d, want 32 MiB/s", got)
		}
		<-time.After(time.Second)
		if got := limit(); got != 0 {
			t.Errorf("the limit beside an idle log is %d, want none", got)
		}
	})
}
