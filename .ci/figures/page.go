package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

var pages = []string{"README.md", "docs/performance.md"}

// block matches a generated part of a page, between two comments. The first one names it.
var block = regexp.MustCompile(`(?s)(<!-- figures: ([a-z-]+) -->).*?(<!-- end -->)`)

// writePages writes the pages and the picture, and returns the files that differed.
func (d data) writePages() (changed []string, err error) {
	files := map[string]string{}
	for _, page := range pages {
		old, err := os.ReadFile(page)
		if err != nil {
			return nil, err
		}
		if files[page], err = d.fill(string(old)); err != nil {
			return nil, fmt.Errorf("%s: %w", page, err)
		}
	}
	if picture := d.picture(); picture != "" {
		files[pictureFile] = picture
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

// fill returns a page with its blocks made from the data.
func (d data) fill(page string) (filled string, failure error) {
	filled = block.ReplaceAllStringFunc(page, func(old string) string {
		parts := block.FindStringSubmatch(old)
		text, err := d.render(parts[2])
		failure = errors.Join(failure, err)
		return parts[1] + text + parts[3]
	})
	return filled, failure
}

// render returns the text of a block. The table of a whole set ends with its commands.
func (d data) render(name string) (string, error) {
	if t, ok := tables[name]; ok {
		return "\n" + t.markdown(d) + d.commandsOf(name), nil
	}
	switch name {
	case "headline":
		return d.headline(), nil
	case "origin":
		return "\n" + d.origins(), nil
	}
	return "", fmt.Errorf("there is no block %q", name)
}

// commandsOf returns a code block with the commands that measured a set, or "" for another name.
func (d data) commandsOf(set string) (text string) {
	for _, c := range commands {
		if c.set != set {
			continue
		}
		for _, line := range d[c.profile].Commands {
			text += "    " + line + "\n"
		}
	}
	if text == "" {
		return ""
	}
	return "\n" + text + "\n"
}

// headline returns the rate of small batches, for the README's first paragraph. A better host gives
// several millions, but the claim stays one that has held on every host.
func (d data) headline() string {
	s := newSample(d[million].values(smallBatches.name, setting.Millrace, rate))
	switch {
	case len(s) == 0:
		return "many"
	case s.median() > 1e6:
		return "over a million"
	}
	return "about " + setting.Count(report.ThreeDigits(s.median()))
}

// origins returns a sentence with the commit and the machine, or one for each if the profiles differ.
func (d data) origins() (text string) {
	var all []origin
	profiles, steal := map[origin][]string{}, map[origin]float64{}
	for _, c := range commands {
		m := d[c.profile]
		if profiles[m.origin] == nil {
			all = append(all, m.origin)
		}
		profiles[m.origin] = append(profiles[m.origin], "`"+c.profile+"`")
		steal[m.origin] = max(steal[m.origin], m.Steal)
	}
	for _, o := range all {
		if len(all) > 1 {
			text += "For " + strings.Join(profiles[o], ", ") + ": "
		}
		text += fmt.Sprintf("Commit %s was measured with %s on %s. The median CPU steal of each run was at most %s.\n",
			o.Commit, o.Go, o.Machine, percent(steal[o]))
	}
	return text
}
