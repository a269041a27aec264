package main

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// plantedFolder holds the simulator's planted bugs. engine/simulation/internal/planted has the format.
const plantedFolder = "engine/simulation/testdata/planted"

// plantedEvidence is the saved output of the last search for all planted bugs.
const plantedEvidence = ".ci/evidence/planted.txt"

// rareSeeds is the number of seeds above which a planted bug counts as rare. The search for such a bug
// takes minutes.
const rareSeeds = 100

// plantedAtOnce is the number of planted bugs in one check, which then takes about a minute.
const plantedAtOnce = 4

// plantedChecks returns a check of a few planted bugs, which watches all code that the simulator runs,
// and checks of the bugs in changed code. The rare ones among those come last.
func (r repository) plantedChecks(changed changes, simulated watch) ([]check, error) {
	names, err := r.touchedPlanted(changed)
	if err != nil {
		return nil, err
	}
	evidence, err := os.ReadFile(filepath.Join(string(r), plantedEvidence))
	if err != nil {
		return nil, err
	}
	always := func(string) bool { return true }
	checks := []check{{name: "a few planted bugs", command: "planted few", touched: simulated}}
	var common []string
	for _, name := range names {
		if isRare(name, string(evidence)) {
			checks = append(checks, check{name: "planted " + name, command: "planted " + name, affected: always})
		} else {
			common = append(common, name)
		}
	}
	for some := range slices.Chunk(common, plantedAtOnce) {
		list := strings.Join(some, ",")
		checks = append(checks, check{name: "planted " + list, command: "planted " + list, touched: always})
	}
	return checks, nil
}

// isRare reports whether the last search needed many seeds for a bug, or missed it. A new bug is not rare.
func isRare(name, evidence string) bool {
	if strings.Contains(evidence, "--- FAIL: TestPlantedAreFound/"+name+" ") {
		return true
	}
	found := regexp.MustCompile(` ` + regexp.QuoteMeta(name) + ` in \S+: found by seed (\d+)`).FindStringSubmatch(evidence)
	if found == nil {
		return false
	}
	seeds, _ := strconv.Atoi(found[1]) // digits
	return seeds > rareSeeds
}

// touchedPlanted returns the names of the planted bugs that are new, were edited, or are planted in a
// function that has changed. Going by files instead would select most bugs for most changes, and all
// of them take 25 minutes.
func (r repository) touchedPlanted(changed changes) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(string(r), plantedFolder))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		name, isBug := strings.CutSuffix(entry.Name(), ".txt")
		if !isBug {
			continue
		}
		hit, err := r.isTouched(path.Join(plantedFolder, entry.Name()), changed)
		if err != nil {
			return nil, err
		}
		if hit {
			names = append(names, name)
		}
	}
	return names, nil
}

func (r repository) isTouched(bug string, changed changes) (bool, error) {
	if slices.Contains(changed.files, bug) {
		return true, nil
	}
	text, err := os.ReadFile(filepath.Join(string(r), bug))
	if err != nil {
		return false, err
	}
	for _, edit := range strings.Split(string(text), "--- file ")[1:] {
		file, rest, _ := strings.Cut(edit, "\n")
		if !slices.Contains(changed.files, file) {
			continue
		}
		functions, err := r.changedFunctions(changed.base, file)
		if err != nil {
			return false, err
		}
		replaced, _, _ := strings.Cut(rest, "\n--- becomes\n")
		if strings.Contains(functions, replaced) {
			return true, nil
		}
	}
	return false, nil
}

// changedFunctions returns the present text of the declarations in a file that differ from the base.
func (r repository) changedFunctions(base, file string) (string, error) {
	diff, err := r.git("diff", "--no-color", "--no-ext-diff", "--function-context", "--unified=0", base, "--", file)
	var text strings.Builder
	for line := range strings.Lines(diff) {
		if line[0] == ' ' || line[0] == '+' {
			text.WriteString(line[1:])
		}
	}
	return text.String(), err
}
