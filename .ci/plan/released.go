package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const releasedList = ".ci/released"

var fullHash = regexp.MustCompile(`^[0-9a-f]{40}$`)

// released returns the released commits, oldest first. It checks that the list has only grown:
// every version of it in the history must be a prefix of the present one.
func (r repository) released() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(string(r), releasedList))
	if err != nil {
		return nil, err
	}
	commits := parseReleased(string(text))
	if len(commits) == 0 {
		return nil, fmt.Errorf("%s lists no commit", releasedList)
	}
	for _, commit := range commits {
		if !fullHash.MatchString(commit) {
			return nil, fmt.Errorf("%s: %q, want a commit hash of 40 digits", releasedList, commit)
		}
	}
	if !r.hasHistory() {
		return commits, nil
	}

	versions, err := r.git("log", "--full-history", "--diff-filter=AM", "--format=%H", "--", releasedList)
	if err != nil {
		return nil, err
	}
	for _, version := range strings.Fields(versions) {
		text, err := r.git("show", version+":"+releasedList)
		if err != nil {
			return nil, err
		}
		for i, commit := range parseReleased(text) {
			if slices.Index(commits, commit) != i {
				return nil, fmt.Errorf("%s: release %d was %s in commit %.8s; restore it, and add new releases at the end",
					releasedList, i+1, commit, version)
			}
		}
	}

	for i, commit := range commits {
		next := "HEAD"
		if i+1 < len(commits) {
			next = commits[i+1]
		}
		_, err := r.git("merge-base", "--is-ancestor", commit, next)
		if err != nil {
			return nil, fmt.Errorf("%s: %s is not an ancestor of %s; want commits of this branch, oldest first",
				releasedList, commit, next)
		}
	}
	return commits, nil
}

func parseReleased(text string) (commits []string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") {
			commits = append(commits, strings.Fields(line)...)
		}
	}
	return commits
}

// hasHistory reports whether the checkout is a complete clone.
func (r repository) hasHistory() bool {
	shallow, err := r.git("rev-parse", "--is-shallow-repository")
	return err == nil && shallow == "false"
}
