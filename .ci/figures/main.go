package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// options come from the command line.
type options struct {
	check, try, awake bool
	attempts, rounds  int
	within            time.Duration
	// anew is set if sets were named. They are then measured even if this commit has finished them.
	anew bool
}

func main() {
	var o options
	flag.BoolVar(&o.check, "check", false, "measure nothing; fail if the pages differ from the saved figures, and write them again")
	flag.BoolVar(&o.try, "try", false, "build the programs, run one very short round, and print its tables; save nothing")
	flag.BoolVar(&o.awake, "awake", false, "keep the cores from halting; for a host whose CPU steal is well above 10 % otherwise")
	flag.IntVar(&o.attempts, "attempts", 3, "how often a set that stays disturbed is measured")
	flag.IntVar(&o.rounds, "rounds", 0, "the most rounds of an attempt; 0: as each set says")
	flag.DurationVar(&o.within, "within", 0, "start no set after this time, and no repetition that would end later; 0: no limit")
	flag.Parse()
	if err := run(o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func run(o options, names []string) error {
	if _, err := os.Stat("bench.sh"); err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	if o.attempts < 1 || o.rounds < 0 || o.within < 0 {
		return errors.New("want -attempts of 1 or more, and -rounds and -within of 0 or more")
	}
	if o.check {
		return check()
	}
	chosen, err := choose(names, o.rounds)
	if err != nil {
		return err
	}
	if o.awake {
		for i := range chosen {
			chosen[i] = chosen[i].keptAwake()
		}
	}
	if o.try {
		return try(chosen)
	}
	now, err := here()
	if err != nil {
		return err
	}
	d, err := load()
	if errors.Is(err, fs.ErrNotExist) {
		d = newData()
	} else if err != nil {
		return err
	}
	o.anew = len(names) > 0
	failure := d.measureAll(chosen, now, o, func(s *set, anew bool) error { return d.extend(s, now, anew) })
	_, err = writePages(d)
	return errors.Join(failure, err)
}

var errCodeChanged = errors.New("the code has changed during the run")

// measureAll calls extend for each set that is due, and then again for those that were disturbed. A
// set that fails does not keep the others from being measured.
func (d *data) measureAll(chosen []set, now origin, o options, extend func(s *set, anew bool) error) (failure error) {
	begun, took, failed := time.Now(), map[string]time.Duration{}, map[string]bool{}
	for attempt := range o.attempts {
		for i := range chosen {
			s := &chosen[i]
			anew := !d.Methods[s.name].equal(s.method(now)) || (attempt == 0 && o.anew)
			if failed[s.name] || (!anew && d.finished(s)) {
				continue
			}
			if o.within > 0 && time.Since(begun)+took[s.name] > o.within {
				fmt.Printf("%s: no time for attempt %d\n", s.name, attempt+1)
				continue
			}
			start := time.Now()
			err := extend(s, anew)
			took[s.name] = time.Since(start)
			if err != nil {
				failed[s.name], failure = true, errors.Join(failure, fmt.Errorf("set %s: %w", s.name, err))
				fmt.Printf("%s: %v\n", s.name, err)
			}
			if errors.Is(err, errCodeChanged) {
				return failure
			}
		}
	}
	return failure
}

// extend measures a set, and saves its rounds after those that it has, or in their place.
func (d *data) extend(s *set, at origin, anew bool) error {
	begun := time.Now()
	more, err := s.measure()
	if err != nil {
		return err
	}
	if now, err := here(); err != nil || now != at {
		return errors.Join(errCodeChanged, err)
	}
	if anew {
		delete(d.Sets, s.name)
	}
	d.add(s.name, more)
	d.Methods[s.name] = s.method(at)
	fmt.Printf("%s: took %v; CPU steal: %s; pauses: %s; finished: %v\n",
		s.name, time.Since(begun).Round(time.Second), d.steal(s.name), d.pausedShare(s.name), d.finished(s))
	return d.save()
}

// try shows that the commands of sets work, and prints the tables that need no other set.
func try(chosen []set) error {
	d := newData()
	for _, s := range chosen {
		begun, short := time.Now(), s.trial()
		more, err := short.measure()
		if err != nil {
			return fmt.Errorf("set %s: %w", s.name, err)
		}
		fmt.Printf("%s: took %v\n", s.name, time.Since(begun).Round(time.Second))
		d.add(s.name, more)
		d.Methods[s.name] = setNamed(s.name).method(origin{}) // so that a missing series is an error
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if text := d.render(name); len(d.used) > 0 && len(d.due) == 0 {
			fmt.Printf("\n%s\n%s", name, text)
		}
	}
	if picture, complete := d.picture(); complete {
		name := filepath.Join(os.TempDir(), "millrace-"+filepath.Base(pictureFile))
		fmt.Printf("\nThe picture is in %s.\n", name)
		return errors.Join(d.missing, os.WriteFile(name, []byte(picture), 0o644))
	}
	return d.missing
}

func check() error {
	d, err := load()
	if err != nil {
		return err
	}
	changed, err := writePages(d)
	if err == nil && len(changed) > 0 {
		err = fmt.Errorf("%s differed from %s, and was written again", strings.Join(changed, " and "), dataFile)
	}
	return err
}

// choose returns the sets with these names in this order, or all without any. They have at most
// roundsMax rounds, unless that is 0.
func choose(names []string, roundsMax int) (chosen []set, err error) {
	var known, wanted []string
	for _, s := range sets {
		known = append(known, s.name)
	}
	if len(names) == 0 {
		names = known
	}
	for _, name := range names {
		members, isBundle := bundles[name]
		if !isBundle {
			members = []string{name}
		}
		for _, member := range members {
			wanted = including(wanted, member)
		}
	}
	for _, name := range wanted {
		if setNamed(name) == nil {
			return nil, fmt.Errorf("there is no set %q, want flags first, then some of %s",
				name, strings.Join(append(slices.Sorted(maps.Keys(bundles)), known...), ", "))
		}
		s := *setNamed(name)
		if roundsMax > 0 {
			s.rounds = min(s.rounds, roundsMax)
		}
		chosen = append(chosen, s)
	}
	return chosen, nil
}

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
	machine := fmt.Sprintf("%s, %s %s, %s", report.Machine(&m), m.OS, release, m.Filesystem)
	return origin{strings.TrimSpace(string(commit)), platform{machine, runtime.Version()}}, nil
}
