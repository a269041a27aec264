package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"

	"github.com/millrace/millrace/cluster_benchmark/report"
)

const dataFile = ".ci/figures/figures.json"

// data has the last measurement of each profile.
type data map[string]*measurement

// measurement has the figures of one profile, and says how they were measured.
type measurement struct {
	origin
	Commands []string `json:"commands"`
	Rounds   int      `json:"rounds"`
	// Steal is the median CPU steal, as a part of all processor time.
	Steal float64 `json:"steal"`
	// Rows has the figures by the name of the row and by target.
	Rows map[string]map[string]*series `json:"rows"`
}

// origin says what was measured, and where.
type origin struct {
	Commit  string `json:"commit"`
	Machine string `json:"machine"`
	Go      string `json:"go"`
}

// series has the results of one row on one target.
type series struct {
	// Values has a value of each figure for each round. It is 0 if the round has no valid result.
	Values map[figure][]float64 `json:"values"`
	// Bins counts the latencies of all rounds, for the rows of the picture.
	Bins *report.Bins `json:"bins,omitempty"`
}

// figure names something that each round measures.
type figure string

const (
	rate figure = "put_per_s"
	p50  figure = "p50_us"
	p99  figure = "p99_us"
	cpu  figure = "cpu_us_per_put"
)

// values returns a figure's value in each round, or nil if it was not measured.
func (m *measurement) values(row, target string, f figure) []float64 {
	if s := m.Rows[row][target]; s != nil {
		return s.Values[f]
	}
	return nil
}

func load() (d data, err error) {
	text, err := os.ReadFile(dataFile)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("%s: %w", dataFile, err)
	}
	for _, c := range commands {
		if d[c.profile] == nil {
			return nil, fmt.Errorf("%s has no profile %s; add an empty object for it, and measure its set", dataFile, c.profile)
		}
	}
	return d, nil
}

// numberOnItsLine matches the line break before a number or the end of a list.
var numberOnItsLine = regexp.MustCompile(`\n\t*([0-9\]])`)

func (d data) save() error {
	text, err := json.MarshalIndent(d, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(dataFile, append(numberOnItsLine.ReplaceAll(text, []byte("$1")), '\n'), 0o644)
}
