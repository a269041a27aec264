package replica

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

func (g *group) submit(leader *member, data string) {
	g.t.Helper()
	var a answers
	if err := leader.Propose(&pipeline.Proposal{Data: []byte(data)}, a.Answer); err != nil {
		g.t.Fatal(err)
	}
	g.until(fmt.Sprintf("%q is applied", data), func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil {
		g.t.Fatal(a.errs[0])
	}
}

// TestLostMessagesAboutStates: a member that differs withholds its state, and repeats its report.
func TestLostMessagesAboutStates(t *testing.T) {
	t.Parallel()
	g := newComparingGroup(t, 3, contract.CompareResults)
	_, leader, _ := g.lead()
	odd := g.members[3]
	odd.odd = true
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		_, is := control.Decode(p).(control.StateCheck)
		return control.Is(&p.Message) && is
	}
	g.pass(timeout)
	g.submit(leader, "x")
	g.pass(RecordInterval + 5*timeout)
	if odd.Failure() != nil || odd.Withheld() == nil {
		t.Fatalf("the member stops with %v, and withholds its state with %v", odd.Failure(), odd.Withheld())
	}
	g.lost = nil
	g.pass(5 * timeout)
	if told := eventsOf[contract.StatesDiverged](leader); odd.Failure() != nil || len(told) != 1 || told[0].Alone != odd.id {
		t.Errorf("the member stops with %v, and the leader tells %+v", odd.Failure(), told)
	}
}

func TestOnlyChanceCountsAsVarying(t *testing.T) {
	t.Parallel()
	// A member has loaded a state, and first differed at a record with a sum. At record 30 it has another.
	report := func(loaded, record codec.Index, sum, latestSum uint32) control.StateCheck {
		return control.StateCheck{Loaded: loaded, First: record - 2, Record: record, Sum: sum, Latest: 30, LatestSum: latestSum}
	}
	const led = 6
	for _, c := range []struct {
		name string
		a, b control.StateCheck
		want codec.Index
	}{
		{"a duration", report(0, 10, 1, 1), report(0, 10, 2, 2), 10},
		{"a clock that the followers first read alike", report(0, 10, 1, 2), report(0, 10, 1, 3), 10},
		{"a map that differs by turns", report(0, 10, 1, 1), report(0, 20, 2, 2), 10},
		{"the same new rule", report(0, 10, 1, 2), report(0, 10, 1, 2), 0},
		{"a new rule that reached one node later", report(0, 10, 1, 3), report(15, 20, 2, 4), 0},
		{"a leader with another rule than the one before", report(0, 5, 1, 3), report(0, 20, 2, 4), 0},
	} {
		for _, reports := range [][]control.StateCheck{{c.a, c.b}, {c.b, c.a}} {
			if got := variesSince(reports, led); got != c.want {
				t.Errorf("%s: results vary since %d, want %d", c.name, got, c.want)
			}
		}
	}
}
