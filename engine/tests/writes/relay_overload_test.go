package writes

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

func siteOfLevel4(t *testing.T, spec site.Spec) *site.Site {
	s := site.New(t, spec)
	s.Adjust = func(cfg *engine.Config) { cfg.ProtocolLevel = 4 }
	return s
}

// relayedWrite returns a call that waits for its callback until its context ends.
func relayedWrite(r *engine.Raft, size int) site.Call {
	p := engine.Proposal{Data: make([]byte, size), Forward: true}
	return func(ctx context.Context) error {
		answer := make(chan error, 1)
		if err := r.SubmitAsync(ctx, p, func(_ engine.Result, err error) { answer <- err }); err != nil {
			return err
		}
		select {
		case err := <-answer:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// TestOverloadedLeaderOfLevel4: it can't refuse late batches, so a follower must not keep its queue
// full.
func TestOverloadedLeaderOfLevel4(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		const perSecond, settled, end = 200, 20 * time.Second, time.Minute
		nodes := siteOfLevel4(t, site.Spec{RoundTrip: time.Millisecond, SyncTime: time.Millisecond, ApplyTime: time.Second / perSecond}).Start(3)
		direct := site.Arrive(1.25*perSecond, end, site.Submit(nodes[0], engine.Proposal{Data: make([]byte, 1000)}).Timeout(time.Second))
		relayed := site.Arrive(1.6*perSecond, end, relayedWrite(nodes[1], 1000).Timeout(time.Second))
		writes := append(direct.Wait().From(settled), relayed.Wait().From(settled)...)
		used := float64(len(writes)-len(writes.Failed())) / (perSecond * (end - settled).Seconds())
		t.Logf("%.2f of the capacity is answered in time", used)
		if used < 0.8 {
			t.Error("want at least 0.8")
		}
	})
}

// TestDistantLeaderOfLevel4: a path that takes most of the deadline is no queue, so refusals must
// end after pauses of the network.
func TestDistantLeaderOfLevel4(t *testing.T) {
	far := site.Spec{RoundTrip: 140 * time.Millisecond, SyncTime: 2 * time.Millisecond}
	near := site.Spec{RoundTrip: time.Millisecond, SyncTime: far.SyncTime}
	end := testenv.Sample(24*time.Second, 35*time.Second)
	for name, first := range map[string]site.Spec{"always": far, "after a change": near} {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				s := siteOfLevel4(t, first)
				load := site.Arrive(150, end, relayedWrite(s.Start(3)[1], 2000).Timeout(500*time.Millisecond))
				<-time.After(3 * time.Second)
				s.Change(far)
				for range 2 {
					<-time.After(2 * time.Second)
					for _, m := range s.Machines() {
						m.Link.Pause(800 * time.Millisecond)
					}
				}
				writes := load.Wait().From(20 * time.Second)
				if failed := writes.Failed(); len(failed) > 0 {
					t.Errorf("%d of %d writes fail, the first with: %v", len(failed), len(writes), failed[0].Err)
				}
			})
		})
	}
}
