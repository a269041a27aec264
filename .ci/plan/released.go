package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

const releasedFile = ".ci/released"

var hashLine = regexp.MustCompile(`(?m)^[0-9a-f]{40}$`)

// released returns the commit of the last release.
func (r repository) released() (string, error) {
	text, err := os.ReadFile(filepath.Join(string(r), releasedFile))
	if err != nil {
		return "", err
	}
	commits := hashLine.FindAllString(string(text), -1)
	if len(commits) != 1 {
		return "", fmt.Errorf("%s has %d commit hashes of 40 digits, want one", releasedFile, len(commits))
	}
	if r.hasHistory() {
		if _, err := r.git("merge-base", "--is-ancestor", commits[0], "HEAD"); err != nil {
			return "", fmt.Errorf("%s: %s is not an ancestor of HEAD; want a commit of this branch", releasedFile, commits[0])
		}
	}
	return commits[0], nil
}

// hasHistory reports whether the checkout is a complete clone.
func (r repository) hasHistory() bool {
	shallow, err := r.git("rev-parse", "--is-shallow-repository")
	return err == nil && shallow == "false"
}
