package netio

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// stalledGroup returns a transport whose group 1 never commits, and has entries for node 2 as long
// as waits is set. The test makes the checks itself.
func stalledGroup(t *testing.T, waits *bool) (a *TCP, p *peer, check func() (withheld bool)) {
	a, p = must[*TCP](t)(NewTCP(pipeConfig(1, newPipeListener(), noRoute))), &peer{}
	t.Cleanup(func() { _ = a.Close() })
	a.link.Uncommitted = func(context.Context, codec.NodeID) map[codec.GroupID]codec.Index {
		if !*waits {
			return nil
		}
		return map[codec.GroupID]codec.Index{1: 0}
	}
	p.stall.noOutgoing.Store(int64(time.Hour))
	return a, p, func() bool {
		a.checkStall(t.Context(), 2, &p.stall)
		packets := []codec.Packet{{Node: 2, Message: codec.Message{Kind: codec.MessageHeartbeat, Group: 1}}}
		before := a.Stats().By[DropNotConnected]
		withheld := len(a.withhold(p, packets)) == 0
		if packets[0].Node != 2 || withheld != (a.Stats().By[DropNotConnected] > before) {
			t.Error("the caller's packet was changed, or the count of drops is wrong")
		}
		return withheld
	}
}

func TestInterruptedStallIsTimedAnew(t *testing.T) {
	for _, by := range []string{"a connection", "an idle group"} {
		for before := range 6 {
			waits := true
			a, p, check := stalledGroup(t, &waits)
			for range before {
				check()
			}
			if waits = by == "a connection"; waits {
				check() // after five checks, this one begins to withhold
				p.stall.noOutgoing.Store(0)
			}
			check()
			waits = true
			p.stall.noIncoming.Store(int64(time.Hour))
			for d := time.Duration(0); d < 5*a.cfg.PeerTimeout; d += a.checkInterval() {
				if got := check(); got != (d >= a.cfg.PeerTimeout) {
					t.Fatalf("interrupted by %s after %d checks: %v later, withheld is %t", by, before, d, got)
				}
			}
		}
	}
}

func TestWithholdingOutlastsThreeElections(t *testing.T) {
	for election, want := range map[time.Duration]time.Duration{time.Second: 15 * time.Second, time.Minute: 3 * time.Minute} {
		waits := true
		a, _, check := stalledGroup(t, &waits)
		a.link.PauseMax = election
		for range 10 {
			check()
		}
		waits = false
		for d := a.checkInterval(); d <= want; d += a.checkInterval() {
			if got := check(); got != (d < want) {
				t.Fatalf("elections of %v: after %v, withheld is %t", election, d, got)
			}
		}
	}
}

func TestPeerThatIsDownIsNotStalled(t *testing.T) {
	a, p, _ := stalledGroup(t, new(true))
	p.stall.noIncoming.Store(int64(time.Hour))
	if a.countMissing(2, &p.stall); p.stall.missingFor() != 0 {
		t.Errorf("%v count as a stall, although no heartbeat gets through", p.stall.missingFor())
	}
}

func TestOnlyAnAppendConnectionEndsAStall(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		var blocked atomic.Bool
		here, there := newPipeListener(), newPipeListener()
		a := start(t, pipeConfig(1, here, dialPipe(there, &blocked)), newSink())
		b := start(t, pipeConfig(2, there, dialPipe(here, &blocked)), newSink())
		connect(t, a, 2, b.Addr())
		connect(t, b, 1, a.Addr())
		synctest.Wait()
		counts := &a.peer(2).stall
		for _, p := range []*peer{a.peer(2), b.peer(1)} {
			for _, id := range []codec.Lane{codec.LaneControl, codec.LaneAppend} {
				counts.noOutgoing.Store(1)
				counts.noIncoming.Store(1)
				s := p.streams[id]
				s.mu.Lock()
				_ = s.conn.to.raw.Close()
				s.mu.Unlock()
				time.Sleep(2 * time.Second)
				appends, outgoing := id == codec.LaneAppend, p == a.peer(2)
				out, in := counts.noOutgoing.Load() == 0, counts.noIncoming.Load() == 0
				if out != (appends && outgoing) || in != (appends && !outgoing) {
					t.Errorf("a new %v connection to node %d resets outgoing: %t, incoming: %t", id, s.peer, out, in)
				}
			}
		}
	})
}
