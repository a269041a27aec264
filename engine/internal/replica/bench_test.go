package replica

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// counting counts what a member does.
type counting struct{ rounds, steps int }

func (c *counting) Stepped(*consensus.Input, *consensus.Output) { c.steps++ }
func (*counting) Proposed(codec.FrameMeta, pipeline.Traces)     {}
func (*counting) Committed(codec.Index)                         {}
func (*counting) Forwarded(contract.TraceParent, string, int) (func(contract.StageTime), func(codec.LogID, error)) {
	return nil, nil
}

// count counts the rounds and steps of all members from now on.
func (g *group) count() *counting {
	c := &counting{}
	for _, m := range g.members {
		m.observer = c
	}
	return c
}

// write makes one write, and gives each member a round only while it has something to do, as the
// engine does. Time stands still.
func (g *group) write(leader *member, data []byte, c *counting) {
	done := false
	if err := leader.Propose(&pipeline.Proposal{Data: data, Kind: codec.EntryNormal}, func(_ contract.Result, err error) {
		if done = true; err != nil {
			g.t.Fatal(err)
		}
	}); err != nil {
		g.t.Fatal(err)
	}
	leader.round()
	c.rounds++
	for busy := true; busy; {
		busy = false
		for id := codec.NodeID(1); id <= codec.NodeID(len(g.members)); id++ {
			if m := g.members[id]; len(m.inbox.Packets) > 0 || m.told {
				m.told, busy = false, true
				m.round()
				c.rounds++
			}
		}
	}
	if !done {
		g.t.Fatal("the write was not answered")
	}
}

// TestCostOfALoneWrite: what three members do for one write. More rounds or steps would cost every
// write of a program with few clients.
func TestCostOfALoneWrite(t *testing.T) {
	g, leader, _ := led(t, 3)
	g.pass(2 * timeout)
	c := g.count()
	const writes = 100
	for range writes {
		g.write(leader, []byte("x"), c)
	}
	if rounds, steps := c.rounds/writes, c.steps/writes; rounds > roundsPerWrite || steps > stepsPerWrite {
		t.Errorf("a write takes %d rounds and %d steps, want at most %d and %d", rounds, steps, roundsPerWrite, stepsPerWrite)
	}
}

const (
	roundsPerWrite = 5
	stepsPerWrite  = 7
)

// BenchmarkLoneWrite is a write that waits for nothing, on three members in one goroutine.
func BenchmarkLoneWrite(b *testing.B) {
	g, leader, _ := led(b, 3)
	g.pass(2 * timeout)
	for _, m := range g.members {
		m.forgetful = true
	}
	c, data := &counting{}, []byte("x")
	b.ReportAllocs()
	for b.Loop() {
		g.write(leader, data, c)
	}
	b.ReportMetric(float64(c.rounds)/float64(b.N), "rounds/op")
}

// BenchmarkRound is a round in which nothing is due.
func BenchmarkRound(b *testing.B) {
	g, leader, _ := led(b, 3)
	g.pass(2 * timeout)
	b.ReportAllocs()
	for b.Loop() {
		leader.round()
	}
}

// BenchmarkIdleHeartbeat is a heartbeat interval of three members without any write.
func BenchmarkIdleHeartbeat(b *testing.B) {
	g, _, _ := led(b, 3)
	g.pass(2 * timeout)
	b.ReportAllocs()
	for b.Loop() {
		g.now = g.now.Add(timeout / 10)
		for range 2 {
			for id := codec.NodeID(1); id <= 3; id++ {
				if m := g.members[id]; len(m.inbox.Packets) > 0 || g.now >= m.work.Deadline {
					m.round()
				}
			}
		}
	}
}
