package snapshots

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/slots"
)

func TestClosedGroupGivesBackOnlyItsOwnShares(t *testing.T) {
	t.Parallel()
	l := NewLimits(&Config{SnapshotChunkBytes: 1 << 10})
	busyGroup := func(bytes int64) *Group {
		g := &Group{limits: l, outgrown: true}
		g.keep.g, g.skip.g = g, g
		l.outgrown.Add(1)
		for _, n := range []int64{3 * bytes, bytes} {
			g.keep.share(n)
			g.skip.shareBacklog(n)
		}
		return g
	}
	busyGroup(7)
	if err := busyGroup(100).Close(); err != nil {
		t.Fatal(err)
	}
	if kept, backlog := l.keptBytes.Load(), l.backlogBytes.Load(); kept != 7 || backlog != 7 {
		t.Errorf("the host counts %d kept bytes and a backlog of %d, want 7 each", kept, backlog)
	}
	if outgrown, backlogs := l.outgrown.Load(), l.backlogs.Load(); outgrown != 1 || backlogs != 1 {
		t.Errorf("the host counts %d outgrown snapshots and %d backlogs, want one each", outgrown, backlogs)
	}
}

func TestClosedGroupGivesBackEachSlot(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(*Group, *slots.Ticket){
		"about to write": func(g *Group, ticket *slots.Ticket) { g.create.ticket = ticket },
		"writing":        func(g *Group, ticket *slots.Ticket) { g.create.running = &attempt{ticket: ticket} },
		"sending":        func(g *Group, ticket *slots.Ticket) { g.send.sends = []*send{{}, {ticket: ticket}} },
		"receiving":      func(g *Group, ticket *slots.Ticket) { g.receive.ticket = ticket },
	} {
		g := &Group{limits: &Limits{}}
		g.keep.g, g.skip.g = g, g
		one := slots.New(1, time.Minute, func() time.Time { return time.Time{} })
		hold(g, one.Ask(func() {}))
		next := one.Ask(func() {})
		if next.TryHold() {
			t.Fatalf("%s: two groups have the only slot", name)
		}
		if err := g.Close(); err != nil || !next.TryHold() {
			t.Errorf("%s: the next group still waits; Close returned %v", name, err)
		}
	}
}
