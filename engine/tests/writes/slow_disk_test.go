package writes

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestSlowDiskIsNoStalledDisk: writes wait for the leader's disk for longer than DiskStallTimeout,
// but it keeps its leadership while the disk makes progress. A disk that does nothing ends it.
func TestSlowDiskIsNoStalledDisk(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.OnSlowDisks(testbed.Options{Nodes: 3}))
		leader := c.Leader()
		vote, began := leader.Metrics().Vote, time.Now()
		const puts = 24
		answers, data := make(chan error, puts), make([]byte, 1<<20)
		for range puts {
			go func() {
				_, err := leader.Propose(t.Context(), data)
				answers <- err
			}()
		}
		for range puts {
			if err := <-answers; err != nil {
				t.Error(err)
			}
		}
		testbed.Until(t, "the leader's own disk", func() bool { return leader.Metrics().UnflushedBytes == 0 })
		if took := time.Since(began); took < 5*time.Second {
			t.Errorf("it took %v, want more than DiskStallTimeout: else this shows nothing", took)
		}
		if now := leader.Metrics().Vote; now != vote {
			t.Errorf("the leadership went from %v to %v", vote, now)
		}
		stepsDownWhenItHangs(t, c, leader)
	})
}

// stepsDownWhenItHangs makes the leader's disk hang until another node leads.
func stepsDownWhenItHangs(t *testing.T, c *testbed.Cluster, leader *engine.Raft) {
	t.Helper()
	s := testbed.Events(t, leader, engine.EventRoleChanged)
	c.Disk(leader.NodeID()).Stall()
	if _, err := leader.Propose(t.Context(), []byte("x")); err != nil {
		t.Errorf("the others commit without the leader's disk, but: %v", err)
	}
	e := testbed.AwaitEvent(t, s, func(e engine.RoleChanged) bool { return e.Before == consensus.Leader })
	if _, ok := errors.AsType[*engine.DiskStallError](e.Cause); !ok {
		t.Errorf("it stepped down because of %v, want a DiskStallError", e.Cause)
	}
	c.LeaderAmong(c.Others(leader.NodeID()))
}

// TestLeaderWaitsForOtherGroupsOfItsLog: a log syncs its groups one after the other. A leader must
// not step down because another group's writes come first.
func TestLeaderWaitsForOtherGroupsOfItsLog(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.OnSlowDisks(testbed.Options{Nodes: 3}))
		leader := c.Leader()
		vote, began := leader.Metrics().Vote, time.Now()
		const other, frames = 2, 24
		group, _, err := c.Logs[leader.NodeID()].Group(other, func(uint64, error) {})
		if err != nil {
			t.Fatal(err)
		}
		for i := range frames {
			buf := codec.AppendEntry(make([]byte, codec.FrameHeaderSize), make([]byte, 1<<20))
			f, err := codec.SealFrame(buf, codec.FrameMeta{Group: other, Leader: vote.Leader, First: codec.Index(i) + 1, Count: 1,
				Kind: codec.EntryNormal}, codec.CompressionNone)
			if err != nil {
				t.Fatal(err)
			}
			group.Submit(&codec.LogWrite{Seq: uint64(i) + 1, Frame: f})
		}
		if _, err := leader.Propose(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
		testbed.Until(t, "the leader's own disk", func() bool { return leader.Metrics().UnflushedBytes == 0 })
		if took := time.Since(began); took < 5*time.Second {
			t.Errorf("it took %v, want more than DiskStallTimeout: else this shows nothing", took)
		}
		if now := leader.Metrics().Vote; now != vote {
			t.Errorf("the leadership went from %v to %v", vote, now)
		}
		stepsDownWhenItHangs(t, c, leader)
	})
}
