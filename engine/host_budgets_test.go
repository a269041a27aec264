package engine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// ledByFirstHost starts hosts with idle groups 1 and 2.
func ledByFirstHost(t *testing.T, adjust func(*engine.Config)) *testbed.HostCluster {
	h := testbed.StartHostsWith(t, adjust, 1, 2)
	h.Initialize(1, 2)
	for group := range h.Rafts[0] {
		h.Write(0, group, "first")
		h.Lead(0, group)
	}
	<-time.After(time.Second)
	return h
}

// fillBudgets makes writes of every kind pile up in group 1.
func fillBudgets(t *testing.T, h *testbed.HostCluster) {
	p := engine.Proposal{Data: make([]byte, 16<<10), Forward: true}
	for range 12 {
		for i := range 2 {
			r := h.Rafts[i][1]
			go func() { _, _ = r.Submit(t.Context(), p) }()
			_ = r.SubmitAsync(t.Context(), p, func(engine.Result, error) {}) // a full budget may refuse it
		}
		<-time.After(10 * time.Millisecond)
	}
	synctest.Wait()
}

func TestClosedGroupGivesBackEachBudget(t *testing.T) {
	const leader, follower = 0, 1
	for _, c := range []struct {
		trouble string
		host    int
		holds   []string
	}{
		{"no quorum", leader, []string{"Unapplied", "Taken", "Uncommitted", "Unpacked"}},
		{"no quorum", follower, []string{"Forwarded", "Uncommitted"}},
		{"slow Apply", leader, []string{"Unapplied", "Taken", "Unpacked"}},
		{"slow Apply", follower, []string{"Unapplied", "Forwarded"}},
		{"full queues", leader, []string{"Intake", "Unapplied"}},
		{"full queues", follower, []string{"Intake", "Forwarded"}},
		{"failed Apply", leader, []string{"Unapplied", "Taken", "Unpacked"}},
		{"failed Apply", follower, []string{"Unapplied", "Forwarded"}},
	} {
		testbed.RunVirtually(t, fmt.Sprint(c.trouble, ",host=", c.host), func(t *testing.T) {
			h := ledByFirstHost(t, func(cfg *engine.Config) {
				cfg.Compression, cfg.NoTransferOnClose = codec.CompressionZstd, true
				cfg.CloseTimeout = time.Millisecond
				if c.trouble == "full queues" {
					cfg.Compression, cfg.ProposalBytesMax = codec.CompressionNone, 16<<10
					cfg.UnappliedBytesMax, cfg.ForwardBytesMax = 128<<10, 128<<10
				}
			})
			r, sm := h.Rafts[c.host][1], h.Machines[c.host][1]
			for i := range h.Hosts {
				disk := h.Site.Machine(engine.NodeID(i + 1)).Disk
				switch {
				case i != c.host && c.trouble == "no quorum":
					disk.Stall()
					defer disk.Resume()
				case i != c.host:
					h.Machines[i][1].Cost.Stall(3 * time.Second)
				case c.trouble != "no quorum":
					sm.Cost.Stall(time.Second)
				}
			}
			fillBudgets(t, h)
			for _, name := range c.holds {
				if r.Budgets()[name].Held() == 0 {
					t.Errorf("the group holds nothing of %s before it closes", name)
				}
			}
			if c.trouble == "failed Apply" {
				sm.Mu.Lock()
				sm.Fail = errors.New("broken")
				sm.Mu.Unlock()
				<-time.After(time.Second)
			}
			_ = r.Close() // it reports the failure or the timeout
			<-time.After(2 * time.Second)
			synctest.Wait()
			for name, part := range r.Budgets() {
				if seen := h.Rafts[c.host][2].Budgets()[name].Others(); part.Held() != 0 || seen != 0 {
					t.Errorf("%s: the closed group holds %d bytes, and its neighbor sees %d", name, part.Held(), seen)
				}
			}
		})
	}
}

// The transport withholds heartbeats from a peer only for the groups that wait for that peer.
func TestHostNamesTheGroupsThatWaitForAPeer(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h := ledByFirstHost(t, nil)
		r := h.Rafts[0][2]
		write := func() {
			if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
				t.Fatal(err)
			}
			<-time.After(200 * time.Millisecond)
		}
		check := func(when string, host int, peer engine.NodeID, want map[engine.GroupID]engine.Index) {
			if got := h.Rafts[host][2].Uncommitted(t.Context(), peer); !maps.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		h.Site.Machine(3).Disk.Stall()
		defer h.Site.Machine(3).Disk.Resume()
		write()
		check("committed without the peer", 0, 3, nil)

		h.Site.Machine(1).Disk.Stall()
		defer h.Site.Machine(1).Disk.Resume()
		for range 2 {
			write()
			check("the peer lacks an entry", 0, 3, map[engine.GroupID]engine.Index{2: r.Metrics().Commit})
			check("the peer has all entries", 0, 2, nil)
			check("not a member", 0, 4, nil)
			check("at a follower", 1, 3, nil)
		}
	})
}
