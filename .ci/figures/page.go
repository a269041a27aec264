package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

var pages = []string{"README.md", "docs/performance.md"}

// block matches a table of a page, between two comments. The first one names it.
var block = regexp.MustCompile(`(?s)(<!-- figures: ([a-z-]+) -->\n).*?(<!-- end -->\n)`)

// writePages writes the tables of all pages, and returns the pages that had others.
func writePages(d *data) (changed []string, err error) {
	for _, page := range pages {
		old, err := os.ReadFile(page)
		if err != nil {
			return nil, err
		}
		now, err := fill(string(old), d)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", page, err)
		}
		if now == string(old) {
			continue
		}
		if err := os.WriteFile(page, []byte(now), 0o644); err != nil {
			return nil, err
		}
		changed = append(changed, page)
	}
	return changed, nil
}

// fill returns a page with its tables made from the data.
func fill(page string, d *data) (filled string, err error) {
	filled = block.ReplaceAllStringFunc(page, func(old string) string {
		parts := block.FindStringSubmatch(old)
		if tables[parts[2]] == nil {
			err = fmt.Errorf("there is no table %q", parts[2])
			return old
		}
		return parts[1] + d.render(parts[2]) + parts[3]
	})
	if err != nil {
		return "", err
	}
	return filled, d.missing
}

// render returns a table with its footnotes or, while it lacks figures, the command that measures them.
func (d *data) render(name string) string {
	d.used, d.due = nil, nil
	text := tables[name](d)
	if len(d.due) > 0 {
		return "Not measured yet: `go run ./.ci/figures " + strings.Join(d.due, " ") + "` adds this table.\n"
	}
	own, all := strings.Join(d.machines(d.used), machinesJoint), d.machines(slices.Collect(maps.Keys(d.Methods)))
	if len(all) > 1 && !strings.Contains(text, own) {
		text += "\nMeasured on " + own + ".\n"
	}
	if strings.Contains(text, disturbedMark) {
		text += "\n" + disturbedMark + " Too few rounds were quiet, so this figure includes rounds with CPU steal or other load.\n"
	}
	return text
}

// machinesJoint stands between the machines of a table whose sets were measured on several.
const machinesJoint = "; in part on "
