package search

import "fmt"

// Outcome is the result of a run without any merging of states.
type Outcome struct {
	// Fault says which rule the run has broken, "" for none.
	Fault string
	// Steps are those after the scenario's start, as [Scenario.Replay] takes them.
	Steps string
	// Length is their number.
	Length int
	// Trace describes the run in words.
	Trace string
}

// Detail says how much a trace shows.
type Detail uint8

// A trace shows the steps and how they change the nodes, and may show the packets too.
const (
	WithoutPackets Detail = iota
	WithPackets
)

// Replay takes steps from the scenario's start, whatever its bounds, and checks that the last state
// heals. It returns an error if the text is not a list of possible steps.
func (s *Scenario) Replay(text string, detail Detail) (Outcome, error) {
	steps, err := parseSteps(text, &s.cluster)
	if err != nil {
		return Outcome{}, err
	}
	if err := checkCopies(append(s.startSteps(), steps...)); err != nil {
		return Outcome{}, err
	}
	healing := *s
	healing.heals = true
	return healing.replay(steps, &trace{showsPackets: detail == WithPackets}), nil
}

func checkCopies(steps []step) error {
	var copied [nodesMax]bool
	for _, s := range steps {
		if s.kind == stepRestore && !copied[s.i] {
			return fmt.Errorf("step %v: that disk was not copied", s)
		}
		copied[s.i] = copied[s.i] || s.kind == stepCopy || s.kind == stepBackup
	}
	return nil
}

// replay describes the run only if t is not nil.
func (s *Scenario) replay(steps []step, t *trace) Outcome {
	r := s.begin(newExactMemo(s), t)
	var o Outcome
	for _, next := range steps {
		if r.fault != "" {
			break
		}
		r.apply(next)
		if o.Length++; o.Length > 1 {
			o.Steps += " "
		}
		o.Steps += next.String()
	}
	if o.Fault = r.fault; o.Fault == "" {
		o.Fault, _ = s.checkFuture(&r, newHealer())
	}
	if t != nil {
		if o.Fault == "" {
			t.dropHealing()
		}
		o.Trace = t.text.String()
	}
	return o
}

// checkFuture checks what follows from a state if nothing more goes wrong.
func (s *Scenario) checkFuture(from *run, h *healer) (fault string, limit limit) {
	if s.heals {
		return h.check(from)
	}
	r := *from
	r.endFaults()
	return r.fault, noLimit
}
