package main

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// measure returns the series of a set.
func (s *set) measure() (map[string]series, error) {
	switch {
	case s.name == idleGroups:
		return measureIdleGroups(s.rounds)
	case s.name == largeState:
		return measureLargeState(s.commands()[0])
	case s.name == ledgerFaults:
		return measureFaults(s.commands()[0])
	case s.takesTurns():
		return s.measureInTurn()
	}
	all := map[string]series{}
	for _, command := range s.commands() {
		results, err := bench(command)
		if err != nil {
			return nil, err
		}
		for i := range results {
			r := &results[i]
			own := s.label(r)
			record(all, own, r.Round, r)
			if s.name == sustained && r.Invalid == "" {
				all[own].putMinutes(r.Round, r)
			}
			if isPictured(s.name, own) && r.Invalid == "" {
				all[own].putHistogram(r.Round, result.Decode(r.Histogram))
			}
		}
	}
	return all, nil
}

// measureInTurn interleaves calls that no single sweep of the suite can express.
func (s *set) measureInTurn() (map[string]series, error) {
	all, commands := map[string]series{}, s.commands()
	for round := range s.rounds {
		for i := range s.calls {
			next := (round + i) % len(s.calls)
			results, err := oneRound(commands[next])
			if err != nil {
				return nil, err
			}
			record(all, s.calls[next].name, round+1, &results[0])
		}
	}
	return all, nil
}

func oneRound(command string) ([]result.Result, error) {
	if isLedger(command) {
		return runLedger(command)
	}
	return bench(command + " --target millrace --rounds 1")
}

// bench runs a command of the suite. It may have invalid results, which are left out later, but no
// unsafe one.
func bench(command string) ([]result.Result, error) {
	out := "results" // on the disk that the suite would use
	if _, rest, named := strings.Cut(command, " --out "); named {
		out = strings.Fields(rest)[0]
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return nil, err
	}
	defer os.Remove(out) // which fails unless it is empty
	dir, err := os.MkdirTemp(out, "figures-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "all.jsonl")
	words := append(strings.Fields(command), "--quiet", "--out", dir, "--json", file)
	said, failure := exec.Command(words[0], words[1:]...).CombinedOutput()
	results, err := result.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %v: %s", command, failure, said)
	}
	if failure != nil {
		fmt.Printf("%s: %v: %s\n", command, failure, said)
	} else if len(said) > 0 { // such as a library that was left out
		fmt.Printf("%s: %s", command, said)
	}
	for i := range results {
		if r := &results[i]; r.Safety != nil && len(r.Safety.Reasons) > 0 {
			return nil, fmt.Errorf("%s: the safety check failed: %s", r.Measurement(), r.Safety.Reasons[0])
		}
		if on := results[i].Machine.Filesystem; strings.Contains(command, inTmpfs) && on != "tmpfs" {
			return nil, fmt.Errorf("%s: the logs were on %s, want tmpfs", command, on)
		}
	}
	result.FindDisturbed(results)
	return results, nil
}

// record adds the figures of a result to its series.
func record(all map[string]series, label string, round int, r *result.Result) {
	if all[label] == nil {
		all[label] = series{}
	}
	put := func(figure string, value float64) { all[label].put(figure, round, value) }
	if r.Disturbed != "" || report.Misses(r.RelayRoundTrip, r.Delay) || report.Misses(r.SimulatedSync, r.SyncTime) {
		put(disturbed, 1)
	}
	if r.Overload != nil && r.Generator.Behind {
		put(behind, 1)
	}
	if r.Invalid != "" {
		return
	}
	put(rate, math.Round(r.PutPerS))
	put(p50, math.Round(r.Latency.P50))
	put(p99, math.Round(r.Latency.P99))
	all[label].putPauses(round, r)
	if r.CPU > 0 {
		put(cpu, hundredths(r.Value("cpu_us_per_put")))
	}
	if r.DiskPerPut > 0 {
		put(diskBytes, math.Round(r.DiskPerPut))
		put(wireBytes, math.Round(r.WirePerPut))
	}
	if r.Disturbance != nil {
		put(stolen, hundredths(r.Disturbance.Stolen))
	}
	if r.Reads != nil {
		put("read_per_s", math.Round(r.Reads.PerS))
	}
	if r.Capacity > 0 {
		put("of_capacity", hundredths(r.PutPerS/float64(r.Capacity)))
		put("recovery", math.Round(1e3*r.Recovery()))
	}
	for _, e := range r.Events {
		calm := r.Events[0].Before // the nodes' own snapshots may last until the learner joins
		if e.Kind == result.Learner && e.Installed > 0 && e.During != nil && calm != nil && calm.PutPerS > 0 {
			put("installed", math.Round(1e3*e.Installed))
			put("kept", hundredths(e.During.PutPerS/calm.PutPerS))
		}
	}
}

func hundredths(v float64) float64 { return math.Round(100*v) / 100 }

// idleFigures has the patterns of the figures in the output of idleCommand.
var idleFigures = map[string]string{
	"opening": `groups each in (\S+)`, "cores": `uses (\S+) cores`, "kib": `a group (\S+) KiB`,
	"alone": `one group: (\S+) alone`, "beside": `alone, (\S+) beside`, "leaders": `leader again (\S+) after`,
}

func measureIdleGroups(rounds int) (map[string]series, error) {
	s := series{}
	for round := 1; round <= rounds; round++ {
		if err := addIdleRound(s, round); err != nil {
			return nil, err
		}
	}
	return map[string]series{millrace: s}, nil
}

func addIdleRound(s series, round int) error {
	words := strings.Fields(idleCommand)
	said, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", idleCommand, err, said)
	}
	for figure, pattern := range idleFigures {
		found := regexp.MustCompile(pattern).FindSubmatch(said)
		if found == nil {
			return fmt.Errorf("the output of %s has nothing like %s", idleCommand, pattern)
		}
		value, err := strconv.ParseFloat(string(found[1]), 64)
		if took, notTime := time.ParseDuration(string(found[1])); notTime == nil {
			value, err = float64(took.Microseconds()), nil
		}
		if err != nil {
			return err
		}
		s.put(figure, round, value)
	}
	s.put("kept", round, hundredths(s["beside"][round-1]/s["alone"][round-1]))
	return nil
}
