package replica

import (
	"errors"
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

// TestLostMessagesAboutStates: a member that differs repeats that until it has its answer.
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
	if odd.Failure() != nil || odd.CheckAgrees() == nil {
		t.Fatalf("without an answer, the member stops with %v, and agrees: %v", odd.Failure(), odd.CheckAgrees() == nil)
	}
	g.lost = nil
	g.pass(5 * timeout)
	if told := noticesOf[contract.StatesDiverged](leader); !errors.As(odd.Failure(), new(*contract.DivergedError)) || len(told) != 1 {
		t.Errorf("the member stops with %v, and the leader tells %+v", odd.Failure(), told)
	}
}
