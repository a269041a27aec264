package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

const dataFile = ".ci/figures/figures.json"

// origin says what is measured, and where.
type origin struct {
	Commit string `json:"commit"`
	platform
}

type platform struct {
	Machine string `json:"machine"`
	Go      string `json:"go"`
}

// method says how the saved figures of a set were measured. The set may have other commands by now.
type method struct {
	origin
	Commands []string `json:"commands"`
	// Turns is how often the commands ran in turn, or 0 if each has its own rounds.
	Turns int `json:"turns,omitempty"`
	// Remark is added by hand when a library's driver changes. The set's tables show it until the
	// set is measured again.
	Remark string `json:"remark,omitempty"`
}

func (m method) equal(other method) bool {
	return m.origin == other.origin && m.Turns == other.Turns && slices.Equal(m.Commands, other.Commands)
}

// data has the figures of all sets.
type data struct {
	Methods map[string]method            `json:"methods"` // by set
	Sets    map[string]map[string]series `json:"sets"`    // by set and label

	missing error // what the tables asked for in vain
	// used has the sets that the current table has read, and due those of them that lack a series
	// until they are measured again.
	used, due []string
}

func newData() *data {
	return &data{Methods: map[string]method{}, Sets: map[string]map[string]series{}}
}

// series has the values of each figure, one for each round.
type series map[string][]float64

// absent is the value of a round without a valid measurement.
const absent = -1

// Names of figures. Times are in microseconds.
const (
	rate      = "put_per_s"
	p50       = "p50"
	p99       = "p99"
	cpu       = "cpu"        // processor time per write, of all processes
	diskBytes = "disk_bytes" // per write, of all nodes
	wireBytes = "wire_bytes"
	stolen    = "stolen"    // CPU steal, as a part of all processor time
	disturbed = "disturbed" // 1 for a round that the suite calls so, or whose simulation missed its time
	behind    = "behind"    // 1 for a round that is invalid because writes with a deadline began too late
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
	d := newData()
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

// length returns the number of rounds.
func (s series) length() (rounds int) {
	for _, values := range s {
		rounds = max(rounds, len(values))
	}
	return rounds
}

// isQuiet reports whether a round, counted from 0, was not disturbed.
func (s series) isQuiet(round int) bool {
	return round >= len(s[disturbed]) || s[disturbed][round] != 1
}

// add appends rounds to a set. They get the same numbers in all its series, so that ratios stay
// within rounds.
func (d *data) add(set string, more map[string]series) {
	if d.Sets[set] == nil {
		d.Sets[set] = map[string]series{}
	}
	before := 0
	for _, s := range d.Sets[set] {
		before = max(before, s.length())
	}
	for label, s := range more {
		if d.Sets[set][label] == nil {
			d.Sets[set][label] = series{}
		}
		for figure, values := range s {
			for i, v := range values {
				d.Sets[set][label].put(figure, before+i+1, v)
			}
		}
	}
}

// quietMin returns how many quiet rounds a figure of a set needs.
func quietMin(name string) int {
	if s := setNamed(name); s != nil {
		return min(s.rounds, report.RoundsMin)
	}
	return report.RoundsMin
}

// finished reports whether four fifths of a set's rounds were quiet in each series. That leaves
// enough in which both sides of a ratio were.
func (d *data) finished(of *set) bool {
	for _, s := range d.Sets[of.name] {
		if of.name == largeState && s[rate] == nil {
			continue // an event, which is measured once
		}
		quiet := 0
		for round := range s.length() {
			if s.isQuiet(round) {
				quiet++
			}
		}
		if quiet < max(quietMin(of.name), of.rounds*4/5) {
			return false
		}
	}
	return len(d.Sets[of.name]) > 0
}

// series returns a series. If it is missing although its set was measured with its present
// commands, that is an error, which is kept in d.missing.
func (d *data) series(set, label string) series {
	d.used = including(d.used, set)
	s, measured := d.Sets[set][label]
	switch now := setNamed(set); {
	case measured:
	case now != nil && !now.measuredBy(d.Methods[set]):
		d.due = including(d.due, set)
	default:
		d.missing = errors.Join(d.missing, fmt.Errorf("set %s has no series %q", set, label))
	}
	return s
}

// awaits reports whether a series is missing because its set has new commands. A table can then
// keep its other figures, which asking for the series would hide. Without any figures there is
// nothing to keep, and tables name the sets that they need.
func (d *data) awaits(set, label string) bool {
	_, measured := d.Sets[set][label]
	return len(d.Sets) > 0 && !measured && !setNamed(set).measuredBy(d.Methods[set])
}

// including returns a list that has a value.
func including[T comparable](list []T, value T) []T {
	if slices.Contains(list, value) {
		return list
	}
	return append(list, value)
}

// machines returns the different machines on which these sets were measured.
func (d *data) machines(sets []string) (all []string) {
	for _, name := range sets {
		if m, measured := d.Methods[name]; measured {
			all = including(all, m.Machine)
		}
	}
	return all
}

// sample has the values of the valid rounds that count for a figure, in ascending order.
type sample struct {
	values []float64
	// mark is disturbedMark if there were too few quiet rounds, so that the others count too. It
	// ends with pausedMark if pauses could explain at least half of the values, and so their
	// median.
	mark string
}

const disturbedMark = "†"

// reading is the value of a figure in one round.
type reading struct {
	value            float64
	quiet, explained bool
}

// newSample returns the quiet values if there are enough, and otherwise all.
func newSample(set string, all []reading) (s sample) {
	counted := slices.DeleteFunc(slices.Clone(all), func(r reading) bool { return !r.quiet })
	if len(counted) < min(quietMin(set), len(all)) {
		counted, s.mark = all, disturbedMark
	}
	byPauses := 0
	for _, r := range counted {
		s.values = append(s.values, r.value)
		if r.explained {
			byPauses++
		}
	}
	if byPauses > 0 && 2*byPauses >= len(counted) {
		s.mark += pausedMark
	}
	slices.Sort(s.values)
	return s
}

// median returns absent if there are no values.
func (s sample) median() float64 {
	if len(s.values) == 0 {
		return absent
	}
	return result.Median(s.values)
}

// sample returns the values of a figure.
func (d *data) sample(set, label, figure string) sample {
	var all []reading
	s := d.series(set, label)
	for round, v := range s[figure] {
		if v == absent {
			continue
		}
		all = append(all, reading{v, s.isQuiet(round), s.isExplained(figure, round)})
	}
	return newSample(set, all)
}

func (d *data) median(set, label, figure string) float64 {
	return d.sample(set, label, figure).median()
}

// ratios returns the ratios of two series within each round that has both.
func (d *data) ratios(set, of, to, figure string) sample {
	var all []reading
	above, below := d.series(set, of), d.series(set, to)
	for round := range min(len(above[figure]), len(below[figure])) {
		a, b := above[figure][round], below[figure][round]
		if a == absent || b <= 0 {
			continue
		}
		all = append(all, reading{
			value:     a / b,
			quiet:     above.isQuiet(round) && below.isQuiet(round),
			explained: above.isExplained(figure, round) || below.isExplained(figure, round),
		})
	}
	return newSample(set, all)
}
