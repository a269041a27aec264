package membership

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

func changeWithin(t *testing.T, d time.Duration, leader *engine.Raft, changes ...engine.Change) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if _, err := leader.ChangeMembership(ctx, changes...); err != nil {
		t.Error(err)
	}
}

// The second voter is part of every quorum. Its backlog fits into the window, and takes 6 s on its
// link.
func TestNewVoterDelaysNoCommit(t *testing.T) {
	for _, way := range []string{"new", "promotes itself", "old learner", "old learner that was cut off"} {
		for _, writeBytes := range []int{10, 25_000} { // the latter take half of the link
			testbed.RunVirtually(t, fmt.Sprint(way, ",", writeBytes), func(t *testing.T) {
				if writeBytes > 10 && way != "new" {
					testenv.OnlyFull(t, "repeats the way with large writes")
				}
				s := site.New(t, testbed.Nearby)
				leader, m := s.Start(1)[0], s.Machine(2)
				m.Link.Set(time.Millisecond, site.MB)
				m.Open(&site.Counter{Cost: &site.Cost{}})
				node := m.Member()
				change := engine.AddVoter(node)
				switch way {
				case "new":
				case "promotes itself":
					node.Promote = true
					change = engine.AddLearner(node)
				default:
					changeWithin(t, time.Second, leader, engine.AddLearner(node))
					<-time.After(5 * time.Second)
				}
				if way == "old learner that was cut off" {
					m.Link.Cut()
				}
				for range 120 {
					if _, err := leader.Propose(t.Context(), make([]byte, 50_000)); err != nil {
						t.Fatal(err)
					}
				}
				m.Link.Heal()

				load := site.Arrive(20, 30*time.Second, site.Submit(leader, engine.Proposal{Data: make([]byte, writeBytes)}))
				changeWithin(t, 30*time.Second, leader, change)
				writes := load.Wait()
				if slowest := writes.Quantile(1); slowest > 400*time.Millisecond || len(writes.Failed()) > 0 {
					t.Errorf("the slowest write took %v, and %d failed", slowest, len(writes.Failed()))
				}
				if !leader.Metrics().Peers[0].Voter {
					t.Error("node 2 is still a learner")
				}
			})
		}
	}
}

// Such learners always have hundreds of kilobytes in flight.
func TestDistantLearnersArePromotedUnderLoad(t *testing.T) {
	for name, spec := range map[string]site.Spec{
		"far":       {RoundTrip: 300 * time.Millisecond},
		"slow disk": {RoundTrip: time.Millisecond, SyncTime: 200 * time.Millisecond, SyncTail: 0.2},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			if name == "slow disk" {
				testenv.OnlyFull(t, "a far learner has as much in flight")
			}
			s := site.New(t, testbed.Nearby)
			leader, learners := s.Start(3)[0], []*site.Machine{s.Machine(4), s.Machine(5), s.Machine(6)}
			defer site.Arrive(100, 14*time.Second, site.Submit(leader, engine.Proposal{Data: make([]byte, 20_000)})).Wait()
			for _, m := range learners {
				m.Open(&site.Counter{Cost: &site.Cost{}})
				changeWithin(t, time.Second, leader, engine.AddLearner(m.Member()))
				<-time.After(time.Second)
				m.Change(spec)
			}
			<-time.After(4 * time.Second)
			changeWithin(t, 4*time.Second, leader, engine.Promote(4), engine.Promote(5), engine.Promote(6))
		})
	}
}
