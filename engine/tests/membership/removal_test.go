package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestRemovedNodeIsTold whether it was running or not, while it runs and when it is opened again.
// It forgets the removal when it is added again.
func TestRemovedNodeIsTold(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		for _, learner := range []bool{false, true} {
			for _, away := range []bool{false, true} {
				if nodes == 2 && away && !learner {
					continue // there is no quorum to remove it
				}
				t.Run(fmt.Sprintf("of %d, learner=%v, away=%v", nodes, learner, away), func(t *testing.T) {
					testbed.Watched(t, func(t *testing.T) { testRemoved(t, nodes, learner, away) })
				})
			}
		}
	}
}

// TestRemovedLeaderIsTold, though it has committed its removal itself, and learns nothing new from
// the others.
func TestRemovedLeaderIsTold(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
		c.Propose("x")
		c.Agree(1)
		testRemovedNode(t, c, c.Leader().NodeID(), false)
	})
}

func testRemoved(t *testing.T, nodes int, learner, away bool) {
	c := testbed.Start(t, testbed.Options{Nodes: nodes, Cables: true})
	c.Propose("x")
	c.Agree(1)
	id := c.Others(c.Leader().NodeID())[0]
	if learner {
		c.Change(engine.Demote(id))
		c.AwaitMembership(id, "to say so", func(m engine.EffectiveMembership) bool { return !m.IsVoter(id) })
	}
	testRemovedNode(t, c, id, away)
}

func testRemovedNode(t *testing.T, c *testbed.Cluster, id engine.NodeID, away bool) {
	rest, r, leader := c.Others(id), c.Nodes[id], c.Leader()
	told := testbed.Events(t, r, engine.EventRemoved)
	if away {
		c.Cables.Part([]codec.NodeID{id}, rest)
	}
	c.Change(engine.Remove(id))
	at := leader.Membership().LogID
	c.Cables.Heal()
	wants := func() {
		t.Helper()
		testbed.AwaitEvent(t, told, func(e engine.Removed) bool { return e.LogID == at })
		_, waiting := r.WaitLeader(t.Context())
		_, proposing := r.Submit(t.Context(), engine.Proposal{Data: []byte("y"), Forward: true})
		_, reading := r.EnsureLinearizable(t.Context())
		for _, err := range []error{waiting, proposing, reading, r.Ready(t.Context())} {
			var removed *engine.RemovedError
			if !errors.As(err, &removed) || removed.LogID != at || !errors.Is(err, engine.ErrNotMember) || engine.ClassOf(err) != engine.ClassStopped {
				t.Errorf("%v, want that it was removed by %v", err, at)
			}
		}
	}
	wants()
	c.Close(id)
	c.Open(id)
	r = c.Nodes[id]
	told = testbed.Events(t, r, engine.EventRemoved)
	wants()
	c.Change(engine.AddVoter(c.Node(id)))
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Errorf("after it was added again: %v", err)
	}
	c.Propose("z")
	c.Agree(2)
}

// TestClientsWhileNodesAreRemoved: as while a node is closed, every write through a node that stays
// succeeds, and one through the removed node succeeds or is known to have done nothing and to be
// repeated elsewhere. None waits for an election timeout.
func TestClientsWhileNodesAreRemoved(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprintf("leads=%v", leads), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Away: time.Millisecond})
				for i := range 3 {
					leaver := c.Leader()
					if !leads {
						leaver = c.Nodes[c.Others(leaver.NodeID())[i%2]]
					}
					ctx, end := context.WithCancel(t.Context())
					var clients sync.WaitGroup
					for range 4 {
						for _, id := range c.Others() {
							clients.Go(func() {
								for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
									writeWhile(t, c.Nodes[id], leaver)
								}
							})
						}
					}
					time.Sleep(100 * time.Millisecond)
					c.Change(engine.Remove(leaver.NodeID()))
					time.Sleep(3 * time.Second)
					end()
					clients.Wait()
					c.Change(engine.AddVoter(c.Node(leaver.NodeID())))
				}
			})
		})
	}
}

// writeWhile writes through a node while one is removed.
func writeWhile(t *testing.T, r, leaver *engine.Raft) {
	began := time.Now()
	_, err := r.Submit(t.Context(), engine.Proposal{Data: []byte("x"), Forward: true})
	stopped := r == leaver && engine.ClassOf(err) == engine.ClassStopped
	if took := time.Since(began); err != nil && !stopped || took >= 500*time.Millisecond {
		t.Errorf("node %d, where node %d leaves, answers after %v: %v", r.NodeID(), leaver.NodeID(), took, err)
	}
}
