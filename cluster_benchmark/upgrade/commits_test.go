package upgrade

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/release"
)

// firstOfLevels has the first release of each protocol level after level 1, which the oldest
// release has.
var firstOfLevels = []string{
	"f2e63b2a4451afb0a6fd2cc14950f7c8b883da1c",
	"7310e123d97510630e1d26e0a68160be68d9cbff",
	"5f002f6d26b2cc7a42540b0fca87419175b7248c",
	"9efe6f7fcae303e8e3e1bd0e10b103e0e8f52ad6",
}

// previous is version 0.18, from which a rolling upgrade is promised.
const previous = "0f15e299"

// commits returns the commits that a value of -upgrade.from stands for.
func commits(t *testing.T, checkout, value string) []string {
	t.Helper()
	switch value {
	case "released":
		return append(release.List(t, checkout), previous)
	case "sample":
		turn, err := strconv.ParseUint(release.Command(t, checkout, nil, "git", "rev-parse", "HEAD^{tree}")[:7], 16, 32)
		must(t, err)
		return append(sample(release.List(t, checkout), int(turn)), previous)
	}
	return strings.Split(value, ",")
}

// sample returns the oldest release, the first of each protocol level, the newest, and the one of
// the others whose turn it is.
func sample(all []string, turn int) (chosen []string) {
	var others []string
	for i, commit := range all {
		if i == 0 || i == len(all)-1 || slices.Contains(firstOfLevels, commit) {
			chosen = append(chosen, commit)
		} else {
			others = append(others, commit)
		}
	}
	return append(chosen, others[turn%len(others)])
}

// TestSample: each sample has both ends of the list and each level, and every release gets its
// turn.
func TestSample(t *testing.T) {
	all := release.List(t, "../..")
	always := append([]string{all[0], all[len(all)-1]}, firstOfLevels...)
	slices.Sort(always)
	always = slices.Compact(always) // the newest release may be the first of its level
	seen := map[string]bool{}
	for turn := range all {
		chosen := sample(all, turn)
		for _, commit := range chosen {
			seen[commit] = true
		}
		more := slices.DeleteFunc(slices.Clone(chosen), func(commit string) bool { return slices.Contains(always, commit) })
		if len(chosen) != len(always)+1 || len(more) != 1 {
			t.Errorf("turn %d has %.8s, want %.8s and one more", turn, chosen, always)
		}
	}
	if len(seen) != len(all) {
		t.Errorf("%d of %d releases had a turn", len(seen), len(all))
	}
}
