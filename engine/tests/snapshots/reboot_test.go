package snapshots

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// wantKept checks whether node 1 has any of the entries that its newest snapshot contains.
func (c *large) wantKept(when string, want bool) {
	c.t.Helper()
	if s := c.members[1][0].Metrics().Snapshots; (s.Purged.Index < s.Newest.Index) != want {
		c.t.Fatalf("%s: purged up to %v, with a snapshot at %v; want entries kept: %v", when, s.Purged, s.Newest, want)
	}
}

// miss closes a node, and lets the others write and take snapshots.
func (c *large) miss(id engine.NodeID, writes int) {
	c.t.Helper()
	c.close(id)
	for range 2 {
		c.write(id%3+1, writes/2)
		c.snapshot()
	}
}

func TestRollingRebootNeedsNoSnapshot(t *testing.T) {
	for _, groups := range []int{0, 12} {
		testbed.RunVirtually(t, fmt.Sprint(groups, " groups"), func(t *testing.T) {
			c := large{groups: groups, adjust: func(cfg *engine.Config) {
				testbed.KeepOnlyForMembers(cfg)
				cfg.SegmentBytes = 1 << 20 // so that hosts move records, and ask for purges instead
			}}.start(t)
			for id := engine.NodeID(1); id <= 3; id++ {
				c.miss(id, stateWrites/2)
				if installed := c.rejoin(id); installed > 0 {
					t.Errorf("node %d has installed %d snapshots", id, installed)
				}
			}
		})
	}
}

func TestLogIsKeptForACrashedLeader(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := large{}.start(t)
		c.write(1, 2*stateWrites) // the start of the log is beyond the bound
		c.Machine(1).Link.Cut()
		c.miss(1, stateWrites/2)
		c.Machine(1).Link.Heal()
		if c.rejoin(1) > 0 {
			t.Error("the former leader has installed a snapshot")
		}
	})
}

func TestOnlyAnUnsetKeepKeepsForMembers(t *testing.T) {
	const defaultEntries = 1_000_000
	for keep, want := range map[engine.LogKeep]bool{{}: true, {Entries: defaultEntries}: false} {
		testbed.RunVirtually(t, fmt.Sprint(keep), func(t *testing.T) {
			c := large{adjust: func(cfg *engine.Config) { cfg.Keep = keep }, estimate: func() int64 { return 1 << 30 }}.start(t)
			leader := c.members[1][0]
			c.close(3)
			held := leader.Metrics().Commit
			for range 102 {
				c.must(testbed.Err(leader.ProposeBatch(t.Context(), make([][]byte, defaultEntries/100))))
			}
			c.snapshot()
			if purged := leader.Metrics().Snapshots.Purged.Index; (purged <= held) != want {
				t.Errorf("purged up to %d, and node 3 has %d; want its entries kept: %v", purged, held, want)
			}
		})
	}
}

func TestLogKeptForAMemberIsReleased(t *testing.T) {
	for name, release := range map[string]func(*large){
		"it returns": func(c *large) { c.rejoin(3) },
		"it never returns": func(c *large) {
			time.Sleep(14 * time.Minute)
			c.wantKept("after 14 minutes", true)
			time.Sleep(time.Minute)
		},
		"it lacks more than the state": func(c *large) {
			c.write(1, stateWrites/2+2)
			c.snapshot()
		},
		"it is removed": func(c *large) {
			c.must(testbed.Err(c.members[1][0].ChangeMembership(c.t.Context(), engine.Remove(3))))
		},
		"another node leads": func(c *large) { c.must(c.members[1][0].TransferLeadership(c.t.Context(), 2)) },
		"the operator purges": func(c *large) {
			leader := c.members[1][0]
			c.must(leader.Trigger().Purge(c.t.Context(), leader.Metrics().Applied))
		},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := large{}.start(t)
			c.miss(3, stateWrites/2)
			c.wantKept("at first", true)
			release(c)
			time.Sleep(15 * time.Second)
			c.wantKept("in the end", false)
		})
	}
}

func TestNoLogIsKeptForAMember(t *testing.T) {
	for name, options := range map[string]large{
		"the size is unknown": {estimate: func() int64 { return 0 }},
		"the estimate panics": {estimate: func() int64 { panic("no size") }},
		"it is a witness": {adjust: func(cfg *engine.Config) {
			testbed.KeepOnlyForMembers(cfg)
			cfg.Witness = cfg.NodeID == 3
		}},
		"the host's log is too large": {groups: 4, host: engine.HostConfig{LogBytesMax: 512 << 10}},
		"the disk is nearly full":     {adjust: withFreeBytes(10 << 20)},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := options.start(t)
			c.miss(3, stateWrites/2)
			c.wantKept("after a snapshot", false)
		})
	}
	testbed.RunVirtually(t, "it is new", func(t *testing.T) {
		c := large{}.start(t)
		c.must(testbed.Err(c.members[1][0].ChangeMembership(t.Context(), engine.AddLearner(c.Machine(4).Member()))))
		c.write(1, stateWrites/2)
		c.snapshot()
		c.wantKept("after a snapshot", false)
	})
}

// Replaying the log would take 50 s. A transfer takes 3 s for the small state, and 30 s for the
// large one.
func TestSlowApplyCatchesUpTheFasterWay(t *testing.T) {
	for stateBytes, want := range map[int64]uint64{100e6: 1, 1e9: 0} {
		testbed.RunVirtually(t, fmt.Sprint(stateBytes), func(t *testing.T) {
			c := large{applyTime: time.Second / 2, estimate: func() int64 { return stateBytes }}.start(t)
			c.miss(3, 100)
			if installed := c.rejoin(3); installed != want {
				t.Errorf("%d snapshots were installed, want %d", installed, want)
			}
		})
	}
}

func TestLastFullSnapshotStandsForTheEstimate(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := large{padding: stateWrites * largeWriteBytes, estimate: func() int64 { return 0 }}.start(t)
		for _, want := range []uint64{1, 0} {
			c.miss(3, stateWrites/2)
			if installed := c.rejoin(3); installed != want {
				t.Errorf("%d snapshots were installed, want %d", installed, want)
			}
			c.write(1, 1) // the leader learns how far node 3 is
		}
	})
}

func TestSlowEstimateDelaysNoWrite(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		asked, proceed := make(chan struct{}, 9), make(chan struct{})
		c := large{estimate: func() int64 {
			asked <- struct{}{}
			<-proceed
			return 0
		}}.start(t)
		defer close(proceed)
		c.write(1, 1)
		go c.members[1][0].Trigger().Snapshot(t.Context())
		<-asked
		time.Sleep(time.Minute)
		c.write(1, 1)
	})
}

// The disk has room for the entries of each group, but not for those of all.
func TestGroupsShareTheRoomForKeptEntries(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const groups, nearlyFull = 8, wal.SegmentBytesDefault + 32<<20
		c := large{groups: groups, adjust: withFreeBytes(nearlyFull + 2*stateWrites*largeWriteBytes)}.start(t)
		c.miss(3, stateWrites/2)
		keeping := 0
		for _, r := range c.members[1] {
			if s := r.Metrics().Snapshots; s.Purged.Index < s.Newest.Index {
				keeping++
			}
		}
		if keeping == 0 || keeping > groups/2 {
			t.Errorf("%d of %d groups keep their entries, want up to half", keeping, groups)
		}
	})
}

func withFreeBytes(free int64) func(*engine.Config) {
	return func(cfg *engine.Config) {
		testbed.KeepOnlyForMembers(cfg)
		cfg.SnapshotDir, cfg.SnapshotFS = "/snapshots", fixedFree{vfs.NewVolatile(), free}
		cfg.Dir, cfg.Log = "", engine.MemoryLog()
	}
}
