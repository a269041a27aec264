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
	d, err := dataFor(len(chosen) == len(sets))
	if err != nil {
		return err
	}
	for _, s := range chosen {
		begun := time.Now()
		if d.Sets[s.name], err = s.measure(); err != nil {
			return fmt.Errorf("set %s: %w", s.name, err)
		}
		if now, err := here(); err != nil || now != d.origin {
			return errors.Join(errors.New("the code has changed during the run"), err)
		}
		if err := d.save(); err != nil {
			return err
		}
		fmt.Printf("%s: took %v; withheld by the host: %s\n", s.name, time.Since(begun).Round(time.Second), d.withheld(s.name))
	}
	_, err = writePages(d)
	return err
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

// dataFor returns the data to add to: none if all sets are measured, or else the saved ones, which must be of this commit and machine.
func dataFor(all bool) (*data, error) {
	now, err := here()
	if err != nil {
		return nil, err
	}
	d, err := load()
	switch {
	case all || errors.Is(err, fs.ErrNotExist):
		return &data{origin: now, Sets: map[string]map[string]series{}}, nil
	case err == nil && d.origin != now:
		return nil, fmt.Errorf("the saved figures are of %v, and this is %v: measure all sets", d.origin, now)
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
	commit, err := exec.Command("git", append([]string{"log", "-1", "--format=%h of %cs"}, code...)...).Output()
	if err != nil {
		return origin{}, fmt.Errorf("git log: %w", err)
	}
	m := result.ThisMachine(".")
	release, _, _ := strings.Cut(m.Kernel, "-")
	machine := fmt.Sprintf("%s, %s %s, %s", report.Machine(&m), m.OS, release, m.Filesystem)
	return origin{strings.TrimSpace(string(commit)), machine, runtime.Version()}, nil
}
