package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestWhatTheNextLeaderCommitsIsAnswered: only the target of a transfer has an entry durably. As
// the next leader it commits the entry, and the caller at the old leader gets the result.
func TestWhatTheNextLeaderCommitsIsAnswered(t *testing.T) {
	t.Parallel()
	for _, tcp := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("tcp=", tcp), func(t *testing.T) {
			o, logs := testbed.StallingLogs(testbed.Options{Nodes: 3, TCP: tcp, Cables: true, Adjust: func(cfg *engine.Config) {
				cfg.DiskStallTimeout = -1
				testbed.LongTimeouts(cfg)
			}})
			c := testbed.Start(t, o)
			c.AwaitConnections()
			c.Propose("x")
			c.Agree(1)
			leader := c.Leader()
			rest := c.Others(leader.NodeID())
			target, third := rest[0], rest[1]
			logs[leader.NodeID()].Stall(true)
			c.Cables.Part([]codec.NodeID{leader.NodeID()}, []codec.NodeID{third})
			fate := make(chan error, 1)
			if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(_ engine.Result, err error) { fate <- err }); err != nil {
				t.Fatal(err)
			}
			testbed.Until(t, "the entry to be in the log", func() bool { return leader.Metrics().Entries == 2 })
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if err := leader.TransferLeadership(ctx, target); err != nil {
				t.Fatal(err)
			}
			if err := <-fate; err != nil {
				t.Errorf("an entry that the next leader committed was answered with %v", err)
			}
			logs[leader.NodeID()].Stall(false)
			c.Cables.Heal()
			c.Propose("z")
			c.Agree(3)
		})
	}
}

// TestWhatNoNextLeaderHasIsUnknown: a leader is cut off during a transfer. It answers entries that
// only its own log has when they are overwritten, or when the time is over. The test runs in a
// synctest bubble, since a starved leader would give up the transfer first.
func TestWhatNoNextLeaderHasIsUnknown(t *testing.T) {
	for _, heal := range []bool{true, false} {
		t.Run(fmt.Sprint("heal=", heal), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) { noNextLeader(t, heal) })
		})
	}
}

func noNextLeader(t *testing.T, heal bool) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 300*time.Millisecond, 400*time.Millisecond
	}})
	c.Propose("x")
	c.Agree(1)
	leader := c.Leader()
	// A follower can apply an entry before its acknowledgement has arrived. If the cut took that,
	// the target would count as behind, and the transfer would never block proposals.
	c.AwaitAcks(leader)
	rest := c.Others(leader.NodeID())
	c.Cables.Silent.Store(true) // a leader that is told gives the transfer up at once
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, rest)
	fate := make(chan error, 1)
	if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(_ engine.Result, err error) { fate <- err }); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the entry to be in the log", func() bool { return leader.Metrics().Entries == 2 })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- leader.TransferLeadership(ctx, rest[0]) }()
	testbed.Until(t, "the transfer to block proposals", func() bool { return leader.Metrics().Blocked })
	testbed.Until(t, "the leader to step down", func() bool { return leader.Metrics().Role != consensus.Leader })
	synctest.Wait() // an early answer would come from another goroutine
	if len(fate) > 0 {
		t.Error("the fate of the entry was told before anybody could know it")
	}
	next := c.LeaderAmong(rest)
	if _, err := next.Propose(t.Context(), []byte("z")); err != nil {
		t.Fatal(err)
	}
	if heal {
		c.Cables.Heal()
	}
	var unknown *engine.UnknownError
	if err := <-fate; !errors.As(err, &unknown) || unknown.LogID.IsZero() {
		t.Errorf("the entry was answered with %v, want an UnknownError", err)
	}
	c.Cables.Heal()
	// It ended with another leader, which may even be the one that was wanted.
	var failed *engine.TransferError
	if err := <-done; err != nil && !errors.As(err, &failed) {
		t.Errorf("the transfer ended with %v", err)
	}
	c.Propose("w")
	c.Agree(3)
}

// TestLeaderThatCanApplyNothingAnswersWhenItLeaves: it waits for a snapshot, which it never gets
// once it is removed.
func TestLeaderThatCanApplyNothingAnswersWhenItLeaves(t *testing.T) {
	testbed.Virtually(t, testLeaderThatCanApplyNothingAnswersWhenItLeaves)
}

func testLeaderThatCanApplyNothingAnswersWhenItLeaves(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 2, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		testbed.LongTimeouts(cfg) // the leader would hand over to the other one after the longest timeout
		testbed.NoRecords(cfg)    // or it would append no write before it has replayed its log
	}})
	c := testbed.Start(t, o)
	c.Fill(5)
	c.Agree(5)
	const hurt, other = 1, 2
	c.Purge(hurt)
	if err := c.Nodes[other].SetSwitches(engine.Switches{NoElections: true}); err != nil {
		t.Fatal(err)
	}
	c.Close(hurt)
	for _, path := range c.SnapshotFiles(hurt) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	testbed.Until(t, "the other one to lead no more", func() bool { return c.Nodes[other].Metrics().Role != consensus.Leader })
	c.Open(hurt)
	c.Elect(hurt) // by itself it would let the other one go first
	leader := c.LeaderAmong([]codec.NodeID{hurt})
	began := leader.Metrics().Last.Index
	fate := make(chan error, 1)
	if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(_ engine.Result, err error) { fate <- err }); err != nil {
		t.Fatal(err)
	}
	barred := make(chan error, 1)
	go func() {
		_, err := leader.Barrier(t.Context())
		barred <- err
	}()
	testbed.Until(t, "both entries to be in the log", func() bool { return leader.Metrics().Last.Index >= began+2 })
	if _, err := leader.ChangeMembership(t.Context(), engine.Remove(hurt)); err != nil {
		t.Fatal(err)
	}
	for what, err := range map[string]error{"entry": <-fate, "barrier": <-barred} {
		var unknown *engine.UnknownError
		if !errors.As(err, &unknown) || unknown.LogID.IsZero() {
			t.Errorf("the %s was answered with %v, want an UnknownError", what, err)
		}
	}
	if m := leader.Metrics(); m.Applied != 0 || !m.Snapshots.Wanted {
		t.Errorf("the leader has applied %d, waits for a snapshot: %v; want 0 and true", m.Applied, m.Snapshots.Wanted)
	}
}

// TestForwardedProposalsOutlastATransfer: they wait like those of the leader's own callers, and the
// next leader accepts them, whichever node forwarded them.
func TestForwardedProposalsOutlastATransfer(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitApplied()
		c.AwaitConnections() // what is forwarded before there is a connection may be lost
		stop := make(chan struct{})
		var callers sync.WaitGroup
		var applied atomic.Int64
		for _, r := range c.Nodes {
			if _, err := r.WaitLeader(t.Context()); err != nil {
				t.Fatal(err)
			}
			callers.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					if _, err := r.Submit(t.Context(), engine.Proposal{Data: []byte("x"), Forward: true}); err != nil {
						t.Errorf("forwarded by node %d: %v", r.NodeID(), err)
						return
					}
					applied.Add(1)
					time.Sleep(time.Millisecond) // virtual time passes only while everybody waits
				}
			})
		}
		for range 10 {
			leader := c.Leader()
			if err := leader.TransferLeadership(t.Context(), c.Others(leader.NodeID())[0]); err != nil {
				t.Error(err)
			}
		}
		close(stop)
		callers.Wait()
		c.Agree(int(applied.Load()))
	})
}
