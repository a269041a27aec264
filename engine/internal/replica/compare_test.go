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
	if told := noticesOf[contract.StatesDiverged](leader); odd.Failure() != nil || len(told) != 1 || told[0].Alone != odd.id {
		t.Errorf("the member stops with %v, and the leader tells %+v", odd.Failure(), told)
	}
}

func TestOnlyChanceCountsAsVarying(t *testing.T) {
	t.Parallel()
	report := func(first codec.Index, sum uint64, latest codec.Index, agrees bool) control.StateCheck {
		return control.StateCheck{Record: first, Sum: sum, Latest: latest, LatestAgrees: agrees}
	}
	for _, c := range []struct {
		name string
		a, b control.StateCheck
		want codec.Index
	}{
		{"a duration", report(10, 1, 10, false), report(10, 2, 10, false), 10},
		{"a map that differs by turns", report(10, 1, 20, true), report(20, 2, 20, false), 10},
		{"the same new rule", report(10, 1, 20, false), report(10, 1, 20, false), 0},
		{"a new rule that reached one node later", report(10, 1, 20, false), report(20, 2, 20, false), 0},
		{"an error that only the first node has made", report(10, 1, 30, false), report(20, 2, 30, true), 0},
		{"reports about different records", report(10, 1, 15, true), report(20, 2, 20, false), 0},
	} {
		for _, reports := range [][]control.StateCheck{{c.a, c.b}, {c.b, c.a}} {
			if got := variesSince(reports); got != c.want {
				t.Errorf("%s: results vary since %d, want %d", c.name, got, c.want)
			}
		}
	}
}
