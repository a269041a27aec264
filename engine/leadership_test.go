package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// sleep simulates a suspension of a node's machine, which Go's clock doesn't count.
func sleep(t *testing.T, r *engine.Raft, d time.Duration) {
	t.Helper()
	if err := r.Inspect(t.Context(), func(*engine.View) { r.Clock().Sleep(d) }); err != nil {
		t.Fatal(err)
	}
}

// TestStaleReadCountsSleep: a suspension adds to the age of earlier reads.
func TestStaleReadCountsSleep(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	read := func() uint64 {
		t.Helper()
		before := r.Metrics().Reads
		if _, err := r.ReadStale(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		return r.Metrics().Reads - before
	}
	read()
	if n := read(); n != 0 {
		t.Errorf("a read within the hour took %d rounds", n)
	}
	sleep(t, r, 2*time.Hour)
	if n := read(); n != 1 {
		t.Errorf("a read after two hours of sleep took %d rounds, want 1", n)
	}
	if n := read(); n != 0 {
		t.Errorf("a read right behind that took %d rounds", n)
	}
}

// TestLeaseEndsWhileTheMachineSleeps: the others may have elected another leader meanwhile.
func TestLeaseEndsWhileTheMachineSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
			cfg.LeaseReads = true
		}})
		c.Propose("x")
		leader := c.Leader()
		testbed.AwaitLease(t, leader)
		read := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return leader.LeaseRead(ctx, func() error { return nil })
		}
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		if err := read(); err != nil {
			t.Errorf("a leader with a lease asks others: %v", err)
		}
		sleep(t, leader, time.Hour)
		if err := read(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after an hour of sleep nobody was asked: %v", err)
		}
		c.Cables.Heal()
	})
}

// TestVoteModesThatDisagree: two nodes that were initialized with different modes drop each other's
// messages, count that, and log it once.
func TestVoteModesThatDisagree(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		var lines testbed.LogLines
		o.Adjust = func(cfg *engine.Config) {
			cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 20*time.Millisecond, 40*time.Millisecond
			cfg.HeartbeatInterval, cfg.Logger = 5*time.Millisecond, slog.New(slog.NewTextHandler(&lines, nil))
			cfg.Switches.NoElections = true // else the first one may tell the second its membership before that is initialized
		}
		c := testbed.New(t, o)
		members := []codec.Node{c.Add(1), c.Add(2)}
		for id, mode := range map[codec.NodeID]codec.VoteMode{1: codec.OneLeaderPerTerm, 2: codec.SeveralLeadersPerTerm} {
			if err := c.Nodes[id].InitializeUnasked(t.Context(), codec.NewMembership(mode, members...)); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes {
			if err := n.SetSwitches(engine.Switches{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes {
			testbed.Until(t, "messages to be dropped", func() bool { return n.Metrics().Disagreed >= 3 })
			if _, err := n.WaitLeader(t.Context()); !errors.As(err, new(*engine.OtherClusterError)) {
				t.Errorf("node %d waits for a leader: %v", n.NodeID(), err)
			}
		}
		if n := lines.Count("another vote mode"); n < 2 || n > 8 {
			t.Errorf("%d warnings, want one of each node, and few later ones", n)
		}
	})
}

// TestLateFrameDoesNotEnterTheLog: a deposed leader's append arrives in the round in which its
// successor gives up a transfer, and so appends an entry of its own. The successor must reject the
// frame and write its entry, wherever the frame begins, and its log must open again.
func TestLateFrameDoesNotEnterTheLog(t *testing.T) {
	for _, ahead := range []codec.Index{0, 1, 2} {
		t.Run(fmt.Sprint("ahead=", ahead), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
				deposed := c.Leader()
				old := deposed.Metrics().Vote
				if err := deposed.TransferLeadership(t.Context(), c.Others(deposed.NodeID())[0]); err != nil {
					t.Fatal(err)
				}
				c.Propose("x")
				c.Agree(1)
				synctest.Wait() // only a node that has acknowledged everything is asked to campaign
				leader := c.Leader()
				target := c.Others(leader.NodeID())[0]
				c.Cables.Part([]codec.NodeID{target}, c.Others(target)) // it is asked to campaign, and never hears of it
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				transferred := make(chan error, 1)
				go func() { transferred <- leader.TransferLeadership(ctx, target) }()
				synctest.Wait()
				before := leader.Metrics()
				late := lateAppend(t, old, before.Last.Index+ahead)
				if err := leader.Inspect(t.Context(), func(*engine.View) {
					time.Sleep(200 * time.Millisecond) // the transfer's time is up when the loop goes on
					leader.Mailbox().Post(func(m *node.Mail) { m.Packets = slices.Insert(m.Packets, 0, late) })
				}); err != nil {
					t.Fatal(err)
				}
				if err := <-transferred; err == nil {
					t.Fatal("the leadership was handed to a node that nobody reaches")
				}
				synctest.Wait()
				if after := leader.Metrics(); after.Vote != before.Vote || after.Last.Leader != before.Vote.Leader || after.Last.Index != before.Last.Index+1 {
					t.Fatalf("the log went from %v to %v under %v, want one more entry of that leader", before.Last, after.Last, before.Vote)
				}
				c.Cables.Heal()
				c.Propose("y")
				c.Agree(2)
				c.Close(leader.NodeID())
				c.Open(leader.NodeID())
				c.Propose("z")
				c.Agree(3)
			})
		})
	}
}

// lateAppend returns a deposed leader's append of an entry that no other log ever had.
func lateAppend(t *testing.T, vote codec.Vote, index codec.Index) codec.Packet {
	t.Helper()
	meta := codec.FrameMeta{Group: 1, Leader: vote.Leader, Kind: codec.EntryNormal, First: index, Count: 1}
	f, err := codec.SealFrame(codec.AppendEntry(make([]byte, codec.FrameHeaderSize), []byte("late")), meta, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	return codec.Packet{Node: vote.Leader.Node, Frame: f, Message: codec.Message{
		Kind: codec.MessageAppend, Group: 1, Vote: vote, Stream: 1, Log: codec.LogID{Leader: vote.Leader, Index: index - 1}}}
}
