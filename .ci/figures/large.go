package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// The set of a large state has a program of its own, which leaves CPU profiles in results/large.
const (
	largeState   = "large-state"
	largeCommand = "go run -C cluster_benchmark/peers/events ./large -dir ../../../results -profiles ../../../results/large"
	largeSize    = "-keys 4000000 -missed 1100000"
	largeTrial   = "-keys 20000 -missed 5000 -duration 200ms"
)

func measureLargeState(command string) (map[string]series, error) {
	words := strings.Fields(command)
	var lines bytes.Buffer
	program := exec.Command(words[0], words[1:]...)
	program.Stdout, program.Stderr = io.MultiWriter(&lines, os.Stdout), os.Stderr
	if err := program.Run(); err != nil {
		return nil, fmt.Errorf("%s: %w", command, err)
	}
	return readLargeState(lines.Bytes())
}

// readLargeState returns a series for each row and measurement in the program's output.
func readLargeState(lines []byte) (map[string]series, error) {
	all := map[string]series{}
	for line := range bytes.Lines(lines) {
		var m struct {
			Row, Name   string
			Round       int
			Figures     map[string]float64
			Disturbance *result.Disturbance
		}
		if err := json.Unmarshal(line, &m); err != nil {
			return nil, fmt.Errorf("%q: %w", line, err)
		}
		own := label(m.Row, m.Name)
		if all[own] == nil {
			all[own] = series{}
		}
		for figure, value := range m.Figures {
			all[own].put(figure, m.Round, value)
		}
		if m.Disturbance == nil {
			continue
		}
		all[own].put(stolen, m.Round, hundredths(m.Disturbance.Stolen))
		judged := make([]result.Result, 1)
		judged[0].Disturbance, judged[0].Machine.Cores = m.Disturbance, runtime.NumCPU()
		if result.FindDisturbed(judged); judged[0].Disturbed != "" {
			all[own].put(disturbed, m.Round, 1)
		}
	}
	return all, nil
}

func largeStateTable(d *data) string {
	states := []string{"memory", "pebble", "pebble-reading"}
	t := newTable("4 million keys", "B-tree", "pebble", "pebble, reading old values")
	timeOf := func(event, figure string) func(string) string {
		return func(state string) string { return d.time(largeState, label(state, event), figure) }
	}
	across(t, "256 clients, write/s", states, func(state string) string { return d.count(largeState, label(state, "rate")) })
	across(t, "longest write during a snapshot", states, timeOf("snapshot", "longest"))
	across(t, "restart after a snapshot", states, timeOf("restart", "took"))
	across(t, "reboot, missing 1.1 million writes", states, func(state string) string {
		text := timeOf("reboot", "took")(state)
		if d.median(largeState, label(state, "reboot"), "snapshots") > 0 {
			text += ", by snapshot"
		}
		return text
	})
	across(t, "replacement", states, timeOf("replacement", "took"))
	across(t, "with `SnapshotBytesPerSecond` at 300 MB", states, timeOf("fast-replacement", "took"))
	return t.String()
}
