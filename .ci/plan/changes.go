package main

import (
	"fmt"
	"slices"
	"strings"
)

// changes is the difference between the base and the working tree.
type changes struct {
	// base is the commit to compare with. It is empty if none is known, and then every file counts
	// as changed.
	base string
	// origin says how the base was found.
	origin string
	// files lists the added, modified and deleted files, relative to the root. A renamed file
	// appears under both names.
	files []string
}

func (c changes) String() string {
	if c.base == "" {
		return "this clone has no history to compare with, so every file counts as changed"
	}
	return fmt.Sprintf("%d files differ from %.8s, %s", len(c.files), c.base, c.origin)
}

// include reports whether a file for which watched returns true has changed.
func (c changes) include(watched watch) bool {
	return c.base == "" || slices.ContainsFunc(c.files, watched)
}

// changesSince is [repository.changes] with the release in .ci/released.
func (r repository) changesSince(given string) (changes, error) {
	released, err := r.released()
	if err != nil {
		return changes{}, err
	}
	return r.changes(given, released)
}

// changes compares the working tree with the base. The package comment has the rules.
func (r repository) changes(given, release string) (changes, error) {
	c, err := r.findBase(given, release)
	if err != nil || c.base == "" {
		return c, err
	}
	tracked, err := r.git("diff", "--name-only", "--no-renames", "-z", c.base, "--")
	if err != nil {
		return c, err
	}
	untracked, err := r.git("ls-files", "--others", "--exclude-standard", "-z")
	c.files = strings.FieldsFunc(tracked+untracked, func(r rune) bool { return r == 0 })
	return c, err
}

func (r repository) findBase(given, release string) (changes, error) {
	if given != "" {
		base, err := r.git("merge-base", "--end-of-options", given, "HEAD")
		if err != nil {
			return changes{}, fmt.Errorf("base %q: want a commit that shares history with HEAD: %w", given, err)
		}
		return changes{base: base, origin: "the given base"}, nil
	}
	if !r.hasHistory() {
		return changes{}, nil
	}
	head, err := r.git("rev-parse", "HEAD")
	if err != nil {
		return changes{}, err
	}
	fork, err := r.git("merge-base", "origin/main", "HEAD") // fails if there is no such branch
	if err == nil && fork != head {
		return changes{base: fork, origin: "where HEAD left origin/main"}, nil
	}
	return changes{base: release, origin: "the last release"}, nil
}
