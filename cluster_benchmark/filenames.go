package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// plannedResults names the files of results that are to be measured.
type plannedResults struct {
	plan      *setting.Plan
	scenarios []setting.Scenario
	// varying has the fields of a scenario that only some file names need: those that vary in the
	// run.
	varying []reflect.StructField
}

func newPlannedResults(plan *setting.Plan, scenarios []setting.Scenario) *plannedResults {
	p := &plannedResults{plan: plan, scenarios: scenarios}
	alwaysNamed := []string{"Target", "Nodes", "Clients", "Inflight", "Batch", "Payload"}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[setting.Scenario]()) {
		differs := func(s setting.Scenario) bool { return fieldOf(s, f) != fieldOf(scenarios[0], f) }
		if !slices.Contains(alwaysNamed, f.Name) && slices.ContainsFunc(scenarios, differs) {
			p.varying = append(p.varying, f)
		}
	}
	return p
}

// outlines returns a stand-in for each scenario's results, with the fields that decide the columns
// of CSV.
func (p *plannedResults) outlines() (all []result.Result) {
	for _, s := range p.scenarios {
		one := result.Result{Key: s}
		if p.plan.HasRows() {
			one.Row = p.plan.PartOf(s).Row()
		}
		if s.Processes {
			one.LeaderCPU = 1 // any value says that it will be measured
		}
		all = append(all, one)
	}
	return all
}

// fieldOf returns a field of a scenario as its flag has it: embedded clients have 0 connections,
// remote ones at least 1.
func fieldOf(s setting.Scenario, f reflect.StructField) any {
	if s.Apart() && !s.Embedded {
		s.Connections = max(1, s.Connections)
	}
	s.Embedded, s.FrontEnd = false, cmp.Or(s.FrontEnd, setting.FrontEndGoroutines)
	s.Content, s.Compression = cmp.Or(s.Content, setting.ContentRandom), cmp.Or(s.Compression, setting.CompressionNone)
	s.GCPercent = s.EffectiveGOGC()
	s.WriteAt = cmp.Or(s.WriteAt, setting.WriteAtLeader)
	return reflect.ValueOf(s).FieldByIndex(f.Index).Interface()
}

// name returns the file of one result: path itself, if there is only one.
func (p *plannedResults) name(path string, s setting.Scenario, round int) string {
	if len(p.scenarios)*p.plan.Rounds*len(p.plan.Targets) == 1 {
		return path
	}
	return p.distinct(path, s, round)
}

// names returns the files of all results.
func (p *plannedResults) names(path string) (all []string) {
	for _, s := range p.scenarios {
		for round := 1; round <= p.plan.Rounds; round++ {
			for _, s.Target = range p.plan.Targets {
				all = append(all, p.name(path, s, round))
			}
		}
	}
	return all
}

// distinct returns path with target, scenario and round in it.
func (p *plannedResults) distinct(path string, s setting.Scenario, round int) string {
	more := ""
	for _, f := range p.varying {
		more += "-" + strings.ToLower(f.Name) + inFileName(fieldOf(s, f))
	}
	ext := filepath.Ext(path)
	return fmt.Sprintf("%s.%s-%dn-%dc-%di-%db-%dB%s-r%d%s", strings.TrimSuffix(path, ext), s.Target,
		s.Nodes, s.Clients, s.Inflight, s.Batch, s.Payload, more, round, ext)
}

// inFileName returns the value of a setting as it is typed in a flag: in ASCII, and without an
// exponent.
func inFileName(value any) string {
	if number, ok := value.(float64); ok {
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	return strings.ReplaceAll(fmt.Sprint(value), "µ", "u")
}
