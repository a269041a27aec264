package report

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// settings returns for each group the settings by which it differs from the others, in words.
func settings(groups []result.Group) (all []string) {
	byRow := map[string]naming{"": newNaming(groups)}
	for i := range groups {
		row := rowOf(&groups[i])
		if _, known := byRow[row]; !known {
			// The row's name replaces its settings, except those that vary within the row.
			byRow[row] = newNaming(only(groups, func(g result.Group) bool { return rowOf(&g) == row }))
		}
		all = append(all, byRow[row].name(row, &groups[i].Key))
	}
	return all
}

// naming has the settings that tell some scenarios apart.
type naming struct {
	differ []setting.Dimension
	// swept has those of differ that are named even where they are off, as in "no map".
	swept []setting.Dimension
}

func newNaming(groups []result.Group) naming {
	_, differ := common(groups)
	return naming{differ, only(differ, func(d setting.Dimension) bool { return canBeOff(&d) && isSwept(&d, groups) })}
}

func (n naming) name(row string, key *result.Key) string {
	var words, off []string
	for _, d := range n.differ {
		if d.Of(key) != "" || slices.Contains(n.swept, d) {
			words = append(words, d.Say(key))
		} else if canBeOff(&d) {
			off = append(off, d.Say(key))
		}
	}
	if row == "" && len(words) == 0 {
		words = off
	}
	return join(row, join(words...))
}

// canBeOff is false for settings that lack a value only because of another setting or the target.
func canBeOff(d *setting.Dimension) bool {
	return !slices.Contains([]string{setting.TitleWALBackend, "arrivals", "attempts"}, d.Title)
}

// isSwept reports whether each scenario without a setting was also measured with it. One extra
// scenario with an event thus doesn't put "no event" into the names of all others.
func isSwept(d *setting.Dimension, groups []result.Group) bool {
	rest := func(key result.Key) result.Key {
		d.Clear(&key)
		key.Target, key.WALBackend = "", ""
		if !key.CountsLate() {
			key.Attempts = 0
		}
		return key
	}
	measuredWith := map[result.Key]bool{}
	for _, g := range groups {
		if d.Of(&g.Key) != "" {
			measuredWith[rest(g.Key)] = true
		}
	}
	return !slices.ContainsFunc(groups, func(g result.Group) bool { return !measuredWith[rest(g.Key)] })
}

// isNamedBy reports whether the run's name includes a setting.
func (r *run) isNamedBy(d *setting.Dimension) bool {
	return strings.Contains(", "+r.Settings+", ", ", "+d.Say(&r.group.Key)+", ")
}
