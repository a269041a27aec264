package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

const dataFile = ".ci/figures/figures.json"

// origin says what was measured, and where.
type origin struct {
	Commit  string `json:"commit"` // and its date
	Machine string `json:"machine"`
	Go      string `json:"go"`
}

// data has the figures of all sets.
type data struct {
	origin
	Sets map[string]map[string]series `json:"sets"` // by set and label

	missing error // what the tables asked for in vain
}

// series has the values of each figure, one for each round.
type series map[string][]float64

// absent is the value of a round without a valid measurement.
const absent = -1

// Names of figures. Times are in microseconds.
const (
	rate   = "put_per_s"
	p50    = "p50"
	p99    = "p99"
	stolen = "stolen" // part of the processor time that the host withheld
)

// put records a value of a round, counted from 1.
func (s series) put(figure string, round int, value float64) {
	for len(s[figure]) < round {
		s[figure] = append(s[figure], absent)
	}
	s[figure][round-1] = value
}

func load() (*data, error) {
	text, err := os.ReadFile(dataFile)
	if err != nil {
		return nil, err
	}
	d := new(data)
	if err := json.Unmarshal(text, d); err != nil {
		return nil, fmt.Errorf("%s: %w", dataFile, err)
	}
	return d, nil
}

// numberOnItsLine matches the line break before a number or the end of a list.
var numberOnItsLine = regexp.MustCompile(`\n\t*([-0-9\]])`)

func (d *data) save() error {
	text, err := json.MarshalIndent(d, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(dataFile, append(numberOnItsLine.ReplaceAll(text, []byte("$1")), '\n'), 0o644)
}

// rounds returns the values of a figure. A series that was never measured is an error, which is kept in d.missing.
func (d *data) rounds(set, label, figure string) []float64 {
	s, measured := d.Sets[set][label]
	if !measured {
		d.missing = errors.Join(d.missing, fmt.Errorf("set %s has no series %q", set, label))
	}
	return s[figure]
}

// median returns the median of the valid rounds, or absent.
func (d *data) median(set, label, figure string) float64 {
	return validMedian(d.rounds(set, label, figure))
}

func validMedian(rounds []float64) float64 {
	values := slices.DeleteFunc(slices.Clone(rounds), func(v float64) bool { return v == absent })
	if len(values) == 0 {
		return absent
	}
	return result.Median(values)
}

// ratios returns the ratios of two series within each round that has both, in ascending order.
func (d *data) ratios(set, of, to, figure string) (all []float64) {
	above, below := d.rounds(set, of, figure), d.rounds(set, to, figure)
	for i := range min(len(above), len(below)) {
		if above[i] != absent && below[i] > 0 {
			all = append(all, above[i]/below[i])
		}
	}
	slices.Sort(all)
	return all
}
