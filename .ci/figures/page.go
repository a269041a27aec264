package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

var pages = []string{"README.md", "docs/performance.md", "docs/overload.md", ".ci/figures/README.md"}

// block matches a table of a page, between two comments. The first one names it.
var block = regexp.MustCompile(`(?s)(<!-- figures: ([a-z-]+) -->\n).*?(<!-- end -->\n)`)

// writePages writes the tables of all pages and the picture, and returns the files that differed.
func writePages(d *data) (changed []string, err error) {
	files := map[string]string{}
	for _, page := range pages {
		old, err := os.ReadFile(page)
		if err != nil {
			return nil, err
		}
		if files[page], err = fill(string(old), d); err != nil {
			return nil, fmt.Errorf("%s: %w", page, err)
		}
	}
	if picture, complete := d.picture(); complete {
		files[pictureFile] = picture
	}
	if run := d.Sets[ledgerFaults]; run != nil {
		files[faultsPicture] = drawFaults(run)
		if run[fixedRate] != nil {
			files[waitsPicture] = drawWaits(d)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if old, err := os.ReadFile(name); err == nil && string(old) == files[name] {
			continue
		}
		if err := os.WriteFile(name, []byte(files[name]), 0o644); err != nil {
			return nil, err
		}
		changed = append(changed, name)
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

// render returns a table with its footnotes or, while it lacks figures, the command that measures
// them.
func (d *data) render(name string) string {
	d.used, d.due = nil, nil
	text := tables[name](d)
	if len(d.due) > 0 {
		return "Not measured yet: `go run ./.ci/figures " + strings.Join(d.due, " ") + "` adds this table.\n"
	}
	for _, set := range d.used {
		if remark := d.Methods[set].Remark; remark != "" {
			text += "\n" + remark + "\n"
		}
	}
	if slices.Contains(readmeBlocks, name) {
		return marksInWords.Replace(text)
	}
	usual := d.usualOrigin()
	if slices.ContainsFunc(d.used, func(set string) bool { return d.Methods[set].Commit != usual.Commit }) {
		text += d.commits()
	}
	if slices.ContainsFunc(d.machines(d.used), func(machine string) bool { return machine != usual.Machine }) {
		text += d.measuredOn()
	}
	return text
}

// legend says once what holds for the tables of a page.
func legend(d *data) string {
	usual := d.usualOrigin()
	return fmt.Sprintf("Measured on %s, at commit %s, unless noted.\n%s\n", usual.Machine, usual.Commit, disturbedNote) + d.pausedLegend()
}

const disturbedNote = disturbedMark + " Includes rounds disturbed by other load."

// usualOrigin returns the commit and machine of the most sets.
func (d *data) usualOrigin() (usual origin) {
	counts := map[origin]int{}
	for _, s := range sets {
		if m, measured := d.Methods[s.name]; measured {
			if counts[m.origin]++; counts[m.origin] > counts[usual] {
				usual = m.origin
			}
		}
	}
	return usual
}

// commits returns a paragraph that names the commits of the current table.
func (d *data) commits() string {
	var all []string
	for _, set := range d.used {
		all = including(all, d.Methods[set].Commit)
	}
	if len(all) == 1 {
		return "\nCommit " + all[0] + ".\n"
	}
	return "\nCommits " + strings.Join(all, ", ") + ".\n"
}

// measuredOn returns a paragraph that names the machines of the current table.
func (d *data) measuredOn() string {
	return "\nMeasured on " + strings.Join(d.machines(d.used), machinesJoint) + ".\n"
}

// machinesJoint stands between the machines of a table whose sets were measured on several.
const machinesJoint = "; in part on "
