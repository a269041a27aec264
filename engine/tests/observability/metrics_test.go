package observability

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestMetrics of an idle leader and follower, in each kind of cluster.
func TestMetrics(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		var index = c.Propose("x").LogID.Index
		c.Agree(1)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for id, n := range c.Nodes {
			m, err := n.Wait(ctx, engine.All(engine.AppliedAtLeast(index), engine.FlushedAtLeast(index), engine.HasLeader(), engine.When("nothing to wait", func(m engine.Metrics) bool {
				return m.Queues == engine.Queues{} && m.Lags == engine.Lags{}
			})))
			if err != nil {
				t.Fatal(err)
			}
			leads := n == c.Leader()
			switch {
			case m.Term != m.Vote.Leader.Term || m.Term == 0 || m.Leader != c.Leader().NodeID() || !m.Voter || m.Blocked:
				t.Errorf("node %d: %+v", id, m.Office)
			case m.Applied != m.Commit || m.Flushed != m.Last || m.Last.Index < index || !m.Purged.IsZero() || !m.Snapshot.IsZero():
				t.Errorf("node %d: %+v", id, m.LogPointers)
			case m.Membership.LogID != n.Membership().LogID || len(m.Membership.Nodes) != 3:
				t.Errorf("node %d: %+v", id, m.Membership)
			case (m.WAL != nil) != !o.Memory || m.Transport == nil:
				t.Errorf("node %d has counts of a log: %v, of a transport: %v", id, m.WAL != nil, m.Transport != nil)
			case m.WAL != nil && (m.WAL.Syncs == 0 || m.WAL.BytesWritten == 0):
				t.Errorf("node %d: %+v", id, m.WAL)
			case m.Transport.MessagesOut == 0 || o.TCP && m.Transport.ConnectionsIn == 0:
				t.Errorf("node %d: %+v", id, m.Transport)
			case leads != m.Established || leads != (len(m.Peers) == 2) || leads != (m.Entries == 1):
				t.Errorf("node %d leads: %v, %+v %+v %+v", id, leads, m.Office, m.Counts, m.Peers)
			}
		}
		leader := c.Leader()
		m, err := leader.Wait(t.Context(), engine.When("all peers to have everything", func(m engine.Metrics) bool {
			return len(m.Peers) == 2 && m.Peers[0].Match == m.Last.Index && m.Peers[1].Match == m.Last.Index
		}))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range m.Peers {
			if !p.Voter || !p.Streaming || !p.CaughtUp || p.Next != m.Last.Index+1 || p.InflightBytes != 0 || p.WindowBytes == 0 || p.Lost || p.Snapshot {
				t.Errorf("%+v", p)
			}
		}
		if m, err := leader.Wait(t.Context(), engine.QuorumWithin(200*time.Millisecond)); err != nil || m.QuorumAge < 0 {
			t.Errorf("%v, a lease of age %v", err, m.QuorumAge)
		}
	})
}

// TestLoopCounts: writes that wait for each other take at least a round each, and the loop sleeps
// in between.
func TestLoopCounts(t *testing.T) {
	t.Parallel()
	hold := make(chan struct{})
	sm := &testbed.Blob{Applying: func(engine.Entry) error { <-hold; return nil }}
	close(hold)
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	before := r.Metrics().Loop
	const writes = 50
	for range writes {
		if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	after := r.Metrics().Loop
	rounds, wakes := after.Rounds-before.Rounds, after.Wakes-before.Wakes
	if rounds < writes || wakes == 0 || wakes > rounds {
		t.Errorf("%d writes, one after the other, took %d rounds and %d wakes", writes, rounds, wakes)
	}
}

// TestMetricsOfAStateMachineThatIsBehind show the waiting entries and for how long they have
// waited.
func TestMetricsOfAStateMachineThatIsBehind(t *testing.T) {
	t.Parallel()
	hold := make(chan struct{})
	sm := &testbed.Blob{Applying: func(engine.Entry) error { <-hold; return nil }}
	r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.UnappliedBytesMax, cfg.IntakeBytesMax = 4096, 4096 })
	answered := make(chan error, 100)
	proposed, data := 0, make([]byte, 1024)
	propose := func() bool {
		err := r.SubmitAsync(context.Background(), engine.Proposal{Data: data}, func(_ engine.Result, err error) { answered <- err })
		if err == nil {
			proposed++
		} else if !errors.Is(err, engine.ErrBusy) {
			t.Fatal(err)
		}
		return err == nil
	}
	propose()
	if _, err := r.Wait(t.Context(), engine.When("the state machine to be behind", func(m engine.Metrics) bool { return m.UnappliedEntries > 0 })); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the intake to be full", func() bool {
		for propose() {
		}
		m := r.Metrics()
		return m.IntakeBytes > 2048 && m.UnappliedBytes > 2048 && m.ApplyWaits > 0
	})
	if m := r.Metrics(); m.Refused.IntakeFull == 0 || m.Bounds.IntakeBytesMax != 4096 || m.Bounds.UnappliedBytesMax != 4096 || m.Bounds.ForwardBytesMax != 16<<20 {
		t.Errorf("a full intake shows %+v and %+v", m.Refused, m.Bounds)
	}
	if m := r.Metrics(); m.Applied >= m.Commit || m.UncommittedBytes > m.UnappliedBytes {
		t.Errorf("%+v %+v", m.LogPointers, m.Queues)
	}
	close(hold)
	for range proposed {
		if err := <-answered; err != nil {
			t.Fatal(err)
		}
	}
	if _, err := r.Wait(t.Context(), engine.When("nothing to wait", func(m engine.Metrics) bool {
		return m.UnappliedEntries == 0 && m.UnappliedBytes == 0 && m.IntakeBytes == 0 && m.ApplyWaits == 0
	})); err != nil {
		t.Error(err)
	}
}

// TestRefusedProposalsAreCounted by the cause that the caller's error names.
func TestRefusedProposalsAreCounted(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
			testbed.ShortTimeouts(cfg)
			cfg.ProposalBytesMax, cfg.ForwardBytesMax = 1000, 1
		}})
		leader, follower := c.Follower()
		refused := func(what string, _ any, err error) {
			if err == nil {
				t.Errorf("%s was taken", what)
			}
		}
		two := [][]byte{{1}, {2}}
		result, err := follower.Propose(t.Context(), nil)
		refused("a proposal at a follower", result, err)
		results, err := follower.ProposeBatch(t.Context(), two)
		refused("two proposals at a follower", results, err)
		refused("a call that does not wait, at a follower", nil, follower.SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(engine.Result, error) {}))
		result, err = leader.Submit(t.Context(), engine.Proposal{Data: nil, IfLeader: codec.LeaderID{Term: 99, Node: 1}})
		refused("a proposal under another leadership", result, err)
		result, err = leader.Propose(t.Context(), make([]byte, 1001))
		refused("a large proposal", result, err)
		result, err = follower.Submit(t.Context(), engine.Proposal{Data: make([]byte, 1001), Forward: true})
		refused("a large proposal that is forwarded", result, err)
		if got, want := leader.Metrics().Refused, (engine.Refusals{Leadership: 1, TooLarge: 1}); got != want {
			t.Errorf("the leader counts %+v, want %+v", got, want)
		}
		if got, want := follower.Metrics().Refused, (engine.Refusals{NotLeader: 4, TooLarge: 1}); got != want {
			t.Errorf("the follower counts %+v, want %+v", got, want)
		}
	})
}

// TestSilenceBeginsWithTheLeadership: a peer that has never answered this leader is not shown as
// silent since the start of the node.
func TestSilenceBeginsWithTheLeadership(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		time.Sleep(3 * time.Minute)
		first := c.Leader()
		others := c.Others(first.NodeID())
		dead, next := others[0], others[1]
		c.Close(dead)
		if err := first.TransferLeadership(t.Context(), next); err != nil {
			t.Fatal(err)
		}
		led := time.Now()
		m, err := c.Nodes[next].Wait(t.Context(), engine.Established())
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(m.Peers, func(p engine.PeerMetrics) bool { return p.Node == dead })
		if silent := m.Peers[i].Silent; silent > time.Since(led)+time.Minute {
			t.Errorf("node %d is silent for %v, and node %d leads for %v", dead, silent, next, time.Since(led))
		}
	})
}

// TestLeaderHeard: a follower that is cut off still knows its leader, but reports that it does not
// hear it.
func TestLeaderHeard(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		leader := c.Leader().NodeID()
		away := c.Others(leader)[0]
		c.Propose("x")
		if m := c.Nodes[away].Metrics(); m.Leader != leader || !m.LeaderHeard || !c.Nodes[leader].Metrics().LeaderHeard {
			t.Errorf("with all connected: leader %d, heard: %v; want %d and true on both", m.Leader, m.LeaderHeard, leader)
		}
		c.Cables.Part([]codec.NodeID{away}, c.Others(away))
		time.Sleep(c.Configs[away].ElectionTimeoutMin)
		if m := c.Nodes[away].Metrics(); m.LeaderHeard {
			t.Errorf("cut off for %v it hears leader %d", c.Configs[away].ElectionTimeoutMin, m.Leader)
		}
	})
}
