package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func run(names []string) error {
	if _, err := os.Stat("bench.sh"); err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	if slices.Equal(names, []string{"-check"}) {
		return check()
	}
	chosen, err := choose(names)
	if err != nil {
		return err
	}
	now, err := here()
	if err != nil {
		return err
	}
	d, err := dataFor(now, len(names) == 0)
	if err != nil {
		return err
	}
	for attempt := range attemptsMax {
		for i := range chosen {
			s := &chosen[i]
			anew := d.Commits[s.name] != now.commit || (attempt == 0 && len(names) > 0)
			if anew || !d.finished(s) {
				if err := d.extend(s, now, anew); err != nil {
					return fmt.Errorf("set %s: %w", s.name, err)
				}
			}
		}
	}
	_, err = writePages(d)
	return err
}

// attemptsMax is how often one run measures a set that stays disturbed.
const attemptsMax = 3

// extend measures a set, and saves its rounds after those that it has, or in their place.
func (d *data) extend(s *set, at origin, anew bool) error {
	begun := time.Now()
	more, err := s.measure()
	if err != nil {
		return err
	}
	if now, err := here(); err != nil || now != at {
		return errors.Join(errors.New("the code has changed during the run"), err)
	}
	if anew {
		delete(d.Sets, s.name)
	}
	d.add(s.name, more)
	d.Commits[s.name] = at.commit
	fmt.Printf("%s: took %v; CPU steal: %s; finished: %v\n", s.name, time.Since(begun).Round(time.Second), d.steal(s.name), d.finished(s))
	return d.save()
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

// choose returns the sets with these names, or all without any.
func choose(names []string) (chosen []set, err error) {
	var known []string
	for _, s := range sets {
		known = append(known, s.name)
		if len(names) == 0 || slices.Contains(names, s.name) {
			chosen = append(chosen, s)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no set %q, want -check or some of %s", name, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}

// dataFor returns the saved data, which must be of this machine unless all sets are measured.
func dataFor(now origin, all bool) (*data, error) {
	d, err := load()
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && d.platform != now.platform && all:
		return &data{platform: now.platform, Commits: map[string]string{}, Sets: map[string]map[string]series{}}, nil
	case err == nil && d.platform != now.platform:
		return nil, fmt.Errorf("the saved figures are of %v, and this is %v: measure all sets", d.platform, now.platform)
	}
	return d, err
}

// here returns the newest commit of the measured code, and this machine. Documents, tests and the tools in .ci are no part of that code.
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
