package storagetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// revisions is a toy that shows log ids.
type revisions struct {
	toyAdopter
	where string
}

var placesOfRevisions = []string{"answers", "answers to the next command", "values", "the state's header"}

func (m revisions) Apply(entries []codec.Entry, results []contract.Result) error {
	for i, e := range entries {
		previous := m.last
		if m.is("indexes of the other log are skipped") && e.ID.Index <= m.foreign.Index {
			m.last = e.ID
			continue
		}
		if m.where == "values" {
			e.Data = fmt.Appendf(nil, "%s at %v", e.Data, e.ID)
		}
		if err := m.toyAdopter.Apply([]codec.Entry{e}, results[i:i+1]); err != nil {
			return err
		}
		switch m.where {
		case "answers":
			results[i].Data = fmt.Append(results[i].Data, e.ID)
		case "answers to the next command":
			results[i].Data = fmt.Append(results[i].Data, previous)
		}
	}
	return nil
}

func revisionsConfig(bug, where string) MachineConfig {
	toy := toyMachineConfig(bug, toyWhole)
	return MachineConfig{
		Command: toy.Command,
		New: func(t testing.TB) MachinePlace {
			place := toy.New(t)
			return MachinePlace{Crash: place.Crash, Open: func() (contract.StateMachine, error) {
				m, err := place.Open()
				return revisions{m.(toyAdopter), where}, err
			}}
		},
		State: func(sm contract.StateMachine) (string, error) {
			m := sm.(revisions)
			if where == "the state's header" {
				return fmt.Sprint(m.last, m.state()), nil
			}
			return m.state(), nil
		},
	}
}

func TestRevisionsAreAccepted(t *testing.T) {
	for _, where := range placesOfRevisions {
		t.Run(where, func(t *testing.T) { StateMachine(t, revisionsConfig("", where)) })
	}
}

func TestRevisionsAreAcceptedInClusters(t *testing.T) {
	Simulate(t, Simulation{
		Storage: revisionsConfig("", "values").New,
		Command: func(r *rand.Rand) []byte { return fmt.Append(nil, r.IntN(100)) },
		Runs:    20,
	})
}

func TestRevisionsHideNoFaultOfAdopt(t *testing.T) {
	bugs := []string{"indexes of the other log are skipped"}
	for _, b := range brokenMachines {
		if strings.HasPrefix(b.found, "adopt") {
			bugs = append(bugs, b.bug)
		}
	}
	for _, where := range placesOfRevisions {
		for _, bug := range bugs {
			c := revisionsConfig(bug, where)
			fails := func(one machineCase) bool {
				problems, _ := attempt(t, func(t testing.TB) string { return c.runMachine(t, needAdopter, one, new(string)) })
				return problems != ""
			}
			if !slices.ContainsFunc(slices.Concat(adoptCases, adoptPowerCases), fails) {
				t.Errorf("with log ids in %s, no case finds %q", where, bug)
			}
		}
	}
}
