package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// measure runs the command. If some of its measurements failed, it returns the others and an error.
func (c command) measure(o options) (*measurement, error) {
	at, err := here()
	if err != nil {
		return nil, err
	}
	line := c.line(o)
	results, failure := c.bench(line)
	if len(results) == 0 {
		return nil, errors.Join(errors.New("nothing was measured"), failure)
	}
	m := &measurement{origin: at, Commands: []string{line}, Rounds: o.rounds}
	if err := m.record(results); err != nil {
		return nil, err
	}

	// The suite leaves out a library that could not be built, and doesn't fail for that.
	for _, l := range others {
		if c.set == libraries && !slices.ContainsFunc(results, func(r result.Result) bool { return r.Target == l.target }) {
			failure = errors.Join(failure, fmt.Errorf("%s was left out", l.title))
		}
	}
	return m, failure
}

// bench runs a command line of the suite, and returns its results even if it failed.
func (c command) bench(line string) ([]result.Result, error) {
	const out = "results" // on the disk that the suite would use
	if err := os.MkdirAll(out, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(out, "figures-"+c.profile+"-")
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "all.jsonl")
	fmt.Printf("%s\n\tresults: %s\n", line, file)
	words := append(strings.Fields(line), "--quiet", "--out", dir, "--json", file)
	suite := exec.Command(words[0], words[1:]...)
	suite.Stdout, suite.Stderr = os.Stdout, os.Stderr
	failure := suite.Run()
	results, err := result.ReadFile(file)
	return results, errors.Join(failure, err)
}

// record adds the figures of all valid results. It refuses a run that has violated safety.
func (m *measurement) record(results []result.Result) error {
	m.Rows = map[string]map[string]*series{}
	var stolen []float64
	for i := range results {
		r := &results[i]
		if r.Safety != nil && len(r.Safety.Reasons) > 0 {
			return errors.New(r.Problem())
		}
		if r.Disturbance != nil {
			stolen = append(stolen, r.Disturbance.Stolen)
		}
		if !r.OK() {
			fmt.Println("\tleft out:", r.Problem())
			continue
		}
		if m.Rows[r.Row] == nil {
			m.Rows[r.Row] = map[string]*series{}
		}
		if m.Rows[r.Row][r.Target] == nil {
			m.Rows[r.Row][r.Target] = &series{Values: map[figure][]float64{}}
		}
		m.Rows[r.Row][r.Target].add(r, m.Rounds)
	}
	if len(stolen) > 0 {
		m.Steal = hundredths(result.Median(stolen))
	}
	return nil
}

// add records the result of one of so many rounds.
func (s *series) add(r *result.Result, rounds int) {
	for f, value := range map[figure]float64{
		rate: math.Round(r.PutPerS),
		p50:  math.Round(r.Latency.P50),
		p99:  math.Round(r.Latency.P99),
		cpu:  hundredths(r.Value(string(cpu))),
	} {
		if s.Values[f] == nil {
			s.Values[f] = make([]float64, rounds)
		}
		s.Values[f][r.Round-1] = value
	}
	if !slices.ContainsFunc(pictured, func(p row) bool { return p.name == r.Row }) {
		return
	}
	if s.Bins == nil {
		s.Bins = new(report.Bins)
	}
	for bin, count := range report.NewBins(result.Decode(r.Histogram)) {
		s.Bins[bin] += count
	}
}

func hundredths(v float64) float64 { return math.Round(100*v) / 100 }

// here returns the newest commit of the measured code, and this machine. Documents, tests and the
// tools in .ci are no part of that code.
func here() (origin, error) {
	code := []string{"--", ".", ":!.ci", ":!docs", ":!*.md", ":!*_test.go"}
	changes, err := exec.Command("git", append([]string{"status", "--porcelain"}, code...)...).Output()
	if err != nil {
		return origin{}, fmt.Errorf("git status: %w", err)
	}
	if len(changes) > 0 {
		return origin{}, fmt.Errorf("figures are for a commit; commit or stash these files first:\n%s", changes)
	}
	commit, err := exec.Command("git", append([]string{"log", "-1", "--format=%h"}, code...)...).Output()
	if err != nil {
		return origin{}, fmt.Errorf("git log: %w", err)
	}
	m := result.ThisMachine(".")
	release, _, _ := strings.Cut(m.Kernel, "-")
	return origin{
		Commit:  strings.TrimSpace(string(commit)),
		Machine: fmt.Sprintf("%s, %s %s, %s", report.Machine(&m), m.OS, release, m.Filesystem),
		Go:      runtime.Version(),
	}, nil
}
