package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	folder = ".ci/evidence"
	page   = "docs/evidence.md"
	// detailsPage has the tables that are too long for the manual.
	detailsPage = folder + "/README.md"
	// plantedFolder has a file for each planted bug.
	plantedFolder = "engine/internal/simulation/testdata/planted"
	// failedMark follows the output of a command that has failed.
	failedMark = "\nthe command failed: "
)

// step is a command whose output is evidence.
type step struct {
	name, title string
	command     string
	figures     func(*output) []string // nil for a step with a section of its own; see [sections]
}

var steps = []step{
	{"simulator", "simulator, one Raft group", "go test -count 1 -timeout 0 ./engine/internal/simulation -run TestSeeds$ -v", simulated},
	{"groups", "simulator, 2 to 4 groups on the same hosts", "go test -count 1 -timeout 0 ./engine/internal/simulation -run TestSeeds$ -groups -1 -v", simulated},
	{"ondisk", "simulator, state machines on disk", "go test -count 1 -timeout 0 ./engine/internal/simulation -run TestSeeds$ -ondisk -v", simulated},
	{"lasting", "simulator, lasting faults", "go test -count 1 -timeout 0 ./engine/internal/simulation -run TestSeeds$ -lasting -v", simulated},
	{"lasting-groups", "simulator, lasting faults with 2 to 4 groups",
		"go test -count 1 -timeout 0 ./engine/internal/simulation -run TestSeeds$ -lasting -groups -1 -v", simulated},
	{"log", "power cuts of a log", "env MILLRACE_LONG=1 go test -count 1 -timeout 0 ./wal -run TestCrash -v", cutLogs},
	{"log-disks", "power cuts of a busy log on ext4 and XFS", "go test -count 1 -timeout 0 -tags root ./wal -run PowerCutOfABusyLog -v", cutLogs},
	{"nodes", "power cuts of whole nodes", "go test -count 1 -timeout 0 ./engine/tests/crash -run TestPowerCut -v", cutNodes},
	{"chaos", "fault injection, a process per node", "./bench.sh chaos", injected},
	{"chaos-groups", "fault injection, 16 groups", "./bench.sh chaos --groups 16", injected},
	{"chaos-direct", "fault injection, direct writes on all nodes", "./bench.sh chaos --wal-writes direct", injected},
	{"chaos-loops", "fault injection, event loops with TLS, tidwall/wal and S2",
		"./bench.sh chaos --net gnet-tls --wal-backend tidwall --compression s2", injected},
	{"planted", "planted bugs", "go test -count 1 -timeout 0 ./engine/internal/simulation -run TestPlantedAreFound -v", nil},
	{"search", "search", "go test -count 1 -timeout 0 ./engine/internal/simulation/search -run TestSearch$ -v -scenario all", nil},
	{"search-planted", "search, planted bugs", "go test -count 1 -timeout 0 ./engine/internal/simulation/search -run TestPlantedAreFound -v -planted all", nil},
}

// sections has the text of the steps that are no line in the first table. Its first paragraph goes
// into the summary.
var sections = map[string]func(*output) string{
	"planted": (*output).bugs, "search": (*output).scenarios, "search-planted": (*output).searchedBugs,
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "evidence:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if _, err := os.Stat(folder); err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	if len(args) == 0 {
		for _, s := range steps {
			fmt.Printf("%-14s %s\n", s.name, s.command)
		}
		return update(false)
	}
	for _, s := range steps {
		if s.name == args[0] {
			if err := s.run(args[1:]); err != nil {
				return err
			}
			o, err := s.output()
			if err == nil && o.failed() {
				err = fmt.Errorf("the step %s has failed, and the page now says so", s.name)
			}
			return errors.Join(err, update(true))
		}
	}
	return fmt.Errorf("there is no step %q; go run ./%s lists them", args[0], folder)
}

// run saves the output of the command. It does so after a failure too, or the page would keep
// showing an older run that passed.
func (s *step) run(more []string) error {
	commit, err := tested()
	if err != nil {
		return err
	}
	command := strings.Join(append([]string{s.command}, more...), " ")
	words := strings.Fields(command)
	c := exec.Command(words[0], words[1:]...)
	var out bytes.Buffer
	c.Stdout, c.Stderr = io.MultiWriter(os.Stdout, &out), os.Stderr
	err = c.Run()
	exit, ran := errors.AsType[*exec.ExitError](err)
	switch {
	case err != nil && (!ran || !exit.Exited()):
		return fmt.Errorf("%s: %w; the page stays as it is", command, err)
	case err != nil && s.name != "planted": // its section names the bugs that were missed
		fmt.Fprintf(&out, "%s%v\n", failedMark, err)
	}
	if now, err := tested(); err != nil || now != commit {
		return fmt.Errorf("the code changed from commit %s to %s during the run: %w", commit, now, err)
	}
	o := &output{command: command, commit: commit, text: squeeze(out.String())}
	// The search can be run in parts, a few scenarios at a time.
	if before, err := s.output(); s.name == "search" && err == nil && before.commit == commit && before.command != command {
		o.command, o.text = before.command+" && "+o.command, before.text+o.text
	}
	if _, err := s.show(o); err != nil {
		return err
	}
	return os.WriteFile(s.file(), fmt.Appendf(nil, "%s\ncommit %s\n%s", o.command, o.commit, o.text), 0o644)
}

func (s *step) file() string { return filepath.Join(folder, s.name+".txt") }

// tested returns the newest commit of the code. What a step writes is no part of that.
func tested() (string, error) {
	code := []string{"--", ".", ":!" + folder + "/*.txt", ":!" + page, ":!" + detailsPage}
	git := func(args ...string) (string, error) {
		out, err := exec.Command("git", append(args, code...)...).Output()
		if err != nil {
			return "", fmt.Errorf("git %s: %w", args[0], err)
		}
		return strings.TrimSpace(string(out)), nil
	}
	if changes, err := git("status", "--porcelain"); err != nil {
		return "", err
	} else if changes != "" {
		return "", fmt.Errorf("evidence is for a commit; commit or stash these files first:\n%s", changes)
	}
	return git("log", "-1", "--format=%h %cs")
}

var digits = regexp.MustCompile(`[0-9.]+`)

// squeeze keeps the last of consecutive lines that differ only in numbers, which show progress.
func squeeze(text string) string {
	var kept []string
	shape := ""
	for line := range strings.Lines(text) {
		if now := digits.ReplaceAllString(line, "0"); now == shape {
			kept = kept[:len(kept)-1]
		} else {
			shape = now
		}
		kept = append(kept, line)
	}
	return strings.Join(kept, "")
}
