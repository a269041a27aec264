package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// memory is the folder that records which checks have passed. It has a file for each key, which
// names a list of [programs] in the same folder.
//
// The programs are not part of the key, because checks install programs. A record holds while all
// of its programs are unchanged, however many were added.
type memory string

// keptFor is the age at which a record is deleted.
const keptFor = 30 * 24 * time.Hour

// start is the state in which a run began. The plan saves it, and reads it again for each check
// that has passed.
type start struct {
	Keys     map[string]string // by the name of the check
	Stamp    string
	Programs []string
}

// start computes the keys of some checks.
func (r repository) start(t *tree, checks []check) (start, error) {
	// The stamp comes before the contents, so that it shows any change after those were read.
	files, err := r.files()
	if err != nil {
		return start{}, err
	}
	environment, err := r.environment()
	if err != nil {
		return start{}, err
	}
	contents, err := r.contents(files)
	if err != nil {
		return start{}, err
	}
	committed, err := r.git("rev-parse", "HEAD^{tree}")
	if err != nil {
		return start{}, err
	}
	s := start{Keys: map[string]string{}, Stamp: stampOf(files), Programs: programs()}
	for _, c := range checks {
		parts := []string{environment, c.command}
		if c.usesCommit {
			parts = append(parts, committed)
		}
		isInput := t.inputsOf(c)
		for i, f := range files {
			if isInput(f.name) {
				parts = append(parts, contents[i])
			}
		}
		s.Keys[c.name] = digest(parts...)
	}
	return s, nil
}

func (s start) save(name string) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o600)
}

func loadStart(name string) (s start, err error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return s, err
	}
	err = json.Unmarshal(text, &s)
	return s, err
}

// has reports whether a check has passed before with the same inputs and programs.
func (m memory) has(s start, name string) bool {
	if s.Keys[name] == "" {
		return false
	}
	listName, err := os.ReadFile(m.path(s.Keys[name]))
	if err != nil {
		return false
	}
	// The digest also rejects a file that another run is writing, or that a crash has cut short.
	list, err := os.ReadFile(m.path(string(listName)))
	if err != nil || digest(string(list)) != string(listName) {
		return false
	}
	installed := map[string]bool{}
	for _, line := range s.Programs {
		installed[line] = true
	}
	for line := range strings.SplitSeq(string(list), "\n") {
		if !installed[line] {
			return false
		}
	}
	return true
}

// add records that a check has passed, unless it may have run on other files than its key says.
func (m memory) add(r repository, s start, name string) error {
	if s.Keys[name] == "" {
		return fmt.Errorf("%q has no key", name)
	}
	files, err := r.files()
	if err != nil {
		return err
	}
	if stampOf(files) != s.Stamp {
		return errors.New("files have changed during the run")
	}
	// A program that was replaced during the run has two lines, so the record never holds.
	lines := slices.Concat(s.Programs, programs())
	slices.Sort(lines)
	list := strings.Join(slices.Compact(lines), "\n")
	if err := os.MkdirAll(string(m), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(m.path(digest(list)), []byte(list), 0o600); err != nil {
		return err
	}
	return os.WriteFile(m.path(s.Keys[name]), []byte(digest(list)), 0o600)
}

// prune deletes old records. It ignores errors, since a record that stays is still true.
func (m memory) prune() {
	entries, _ := os.ReadDir(string(m))
	for _, entry := range entries {
		isRecord := len(entry.Name()) == len(digest())
		if info, err := entry.Info(); err == nil && isRecord && time.Since(info.ModTime()) > keptFor {
			_ = os.Remove(m.path(entry.Name()))
		}
	}
}

func (m memory) path(name string) string { return filepath.Join(string(m), name) }
