package observability

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestReadyNamesSilentVoters, and no others, if a quorum is missing without them, on a former
// leader and on a follower.
func TestReadyNamesSilentVoters(t *testing.T) {
	t.Parallel()
	for _, leads := range []bool{true, false} {
		t.Run(fmt.Sprintf("leads=%v", leads), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 5, Adjust: func(cfg *engine.Config) { testbed.ShortTimeouts(cfg); cfg.NoTransferOnClose = true }})
				c.Propose("x")
				c.Agree(1)
				node := c.Leader()
				if !leads {
					_, node = c.Follower()
				}
				others := c.Others(node.NodeID())
				for _, id := range others[:2] {
					c.Close(id)
				}
				c.LeaderAmong(c.Others(others[:2]...))
				time.Sleep(time.Minute)
				if err := ready(t, node, time.Minute); err != nil {
					t.Errorf("with a quorum: %v", err)
				}
				c.Close(others[2])
				names := fmt.Sprint("no quorum without voters ", others[:3])
				if err := ready(t, node, time.Second); err == nil || !strings.Contains(err.Error(), names) {
					t.Errorf("at once: %v, want %q", err, names)
				}
				time.Sleep(time.Minute)
				var refused *engine.NotLeaderError
				if err := ready(t, node, time.Second); !errors.As(err, &refused) || !strings.Contains(refused.Why, names) {
					t.Errorf("after a minute: %v, want a NotLeaderError with %q", err, names)
				}
				if absent := node.Metrics().Absent; !slices.Equal(absent, others[:3]) {
					t.Errorf("metrics name voters %v as absent, want %v", absent, others[:3])
				}
				if _, err := node.Propose(t.Context(), nil); !errors.As(err, &refused) || !strings.Contains(refused.Why, names) {
					t.Errorf("a proposal: %v, want a NotLeaderError with %q", err, names)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := node.WaitLeader(ctx); err == nil || !strings.Contains(err.Error(), names) {
					t.Errorf("WaitLeader: %v, want %q", err, names)
				}
			})
		})
	}
}

// TestReadyNamesVotersThatHang: their connections stay open, but they answer no request for a vote.
func TestReadyNamesVotersThatHang(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 5, Cables: true, Adjust: testbed.ShortTimeouts})
		c.Propose("x")
		c.Agree(1)
		_, node := c.Follower()
		hang := []engine.NodeID{c.Leader().NodeID(), c.Others(node.NodeID(), c.Leader().NodeID())[0]}
		c.Cables.Silent.Store(true)
		c.Cables.Part(hang, c.Others(hang...))
		time.Sleep(time.Minute)
		if err := ready(t, node, time.Minute); err != nil {
			t.Errorf("with a quorum: %v", err)
		}
		hang = append(hang, c.Others(append(hang, node.NodeID())...)[0])
		slices.Sort(hang)
		c.Cables.Part(hang, c.Others(hang...))
		time.Sleep(10 * time.Second)
		var refused *engine.NotLeaderError
		names := fmt.Sprint("no quorum without voters ", hang)
		if err := ready(t, node, time.Second); !errors.As(err, &refused) || !strings.Contains(refused.Why, names) {
			t.Errorf("without one: %v, want a NotLeaderError with %q", err, names)
		}
		c.Cables.Heal()
		c.Propose("y")
		if err := ready(t, node, time.Minute); err != nil {
			t.Errorf("after all answer again: %v", err)
		}
	})
}
