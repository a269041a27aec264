package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// options come from the command line.
type options struct {
	check    bool
	rounds   int
	duration time.Duration
}

func main() {
	var o options
	flag.BoolVar(&o.check, "check", false, "measure nothing; fail if the pages differ from the saved figures, and write them again")
	flag.IntVar(&o.rounds, "rounds", roundsDefault, "number of rounds")
	flag.DurationVar(&o.duration, "duration", 0, "measured time of a round, after a warm-up of half of it; 0: as each set says")
	flag.Parse()
	if err := run(o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func run(o options, sets []string) error {
	if _, err := os.Stat("bench.sh"); err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	if o.rounds < 1 || o.duration < 0 {
		return errors.New("want -rounds of 1 or more, and a -duration of 0 or more")
	}
	chosen, err := choose(sets)
	if err != nil {
		return err
	}
	d, err := load()
	if err != nil {
		return err
	}
	if o.check {
		return d.check()
	}

	// A command that fails doesn't keep the others from being measured.
	var failures []error
	for _, c := range chosen {
		if err := d.renew(c, o); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", c.profile, err))
			fmt.Printf("%s: %v\n", c.profile, err)
		}
	}
	return errors.Join(failures...)
}

// renew runs a command, saves its figures and writes the pages. It does so even if only a part of
// the measurements succeeded, and then returns the error about the others.
func (d data) renew(c command, o options) error {
	begun := time.Now()
	m, failure := c.measure(o)
	if m == nil {
		return failure
	}
	d[c.profile] = m
	if err := d.save(); err != nil {
		return errors.Join(failure, err)
	}
	fmt.Printf("%s: saved after %v; CPU steal was %s\n", c.profile, time.Since(begun).Round(time.Second), percent(m.Steal))
	_, err := d.writePages()
	return errors.Join(failure, err)
}

func (d data) check() error {
	changed, err := d.writePages()
	if err == nil && len(changed) > 0 {
		err = fmt.Errorf("%s differed from %s, and was written again", strings.Join(changed, " and "), dataFile)
	}
	return err
}

// choose returns the commands of the named sets, or without a name those of all.
func choose(sets []string) (chosen []command, err error) {
	var known []string
	for _, c := range commands {
		known = append(known, c.set)
		if len(sets) == 0 || slices.Contains(sets, c.set) {
			chosen = append(chosen, c)
		}
	}
	for _, name := range sets {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no set %q, want flags first, then some of %s", name, strings.Join(slices.Compact(known), ", "))
		}
	}
	return chosen, nil
}
