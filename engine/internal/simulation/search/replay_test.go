package search

import (
	"strings"
	"testing"
)

func TestStepsSurviveTheirText(t *testing.T) {
	for kind := range stepKinds {
		want := step{kind: stepKind(kind)}
		nodes, hasArg := want.kind.operands()
		if nodes > 0 {
			want.i = 2
		}
		if nodes > 1 {
			want.j = 1
		}
		if hasArg {
			want.arg = 2
		}
		got, err := parseSteps(want.String(), &shrinking)
		if err != nil || len(got) != 1 || got[0] != want {
			t.Errorf("%v is read as %v, %v", want, got, err)
		}
		if words := want.words(&shrinking); strings.Contains(words, "$") {
			t.Errorf("%v is described as %q", want, words)
		}
	}
}

func TestReplayRefusesImpossibleSteps(t *testing.T) {
	s := Scenario{cluster: three}
	for steps, want := range map[string]string{
		"dance1":         "not a step",
		"write":          "not a step",
		"write12":        "not a step",
		"split12":        "not a step",
		"split12.300":    "not a step",
		"write4":         "from 1 to 3",
		"talk11":         "different nodes",
		"change2.0":      "has 0 changes",
		"copy1 restore2": "was not copied",
	} {
		if _, err := s.Replay(steps, WithoutPackets); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", steps, err, want)
		}
	}
}

func TestTraceDescribesStepsAndNodes(t *testing.T) {
	s := Scenario{cluster: three}
	outcome, err := s.Replay("write2 talk12", WithPackets)
	if err != nil || outcome.Fault != "" || outcome.Length != 2 {
		t.Fatalf("%+v, %v", outcome, err)
	}
	for _, want := range []string{
		"1. a client writes at node 2\n",
		"2. node 1 and node 2 exchange all that they have to say\n",
		"2 to 1: append, vote T1-N2+, log T1-N2-3, commit 3, entry T1-N2-4\n",
		"node 2: leader, vote T1-N2+, log up to T1-N2-4, commit 4\n",
	} {
		if !strings.Contains(outcome.Trace, want) {
			t.Errorf("no %q in\n%s", want, outcome.Trace)
		}
	}
}
