package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// Imported reports whether the source is a distribution from a histogram file (.hgrm or .hlog).
// It then has a single result with latencies, rate and failures only: see [result.Result.Imported].
func (s Source) Imported() bool { return s.Results[0].Imported() }

// statedFailures describes the failures recorded in a histogram file, which it refers to as name.
// It returns "" if there are none, or if r is not from a histogram file.
func statedFailures(name string, r *result.Result) string {
	if !r.Imported() || r.Errors == 0 {
		return ""
	}
	return fmt.Sprintf("%s of the operations of %s failed: %s", percentText(r.Value("failed_share")), name, r.FirstError)
}

// whyNoVerdict returns the reason why two sides get no verdict if one is a histogram file, or "".
func whyNoVerdict(sides ...*result.Group) (why string) {
	for _, g := range sides {
		if !g.Rounds[0].Imported() {
			continue
		}
		if share := g.Value("failed_share"); share >= failedMany {
			return "a histogram file has no rounds, and one states that " + percentText(share) + " of its operations failed"
		}
		why = "a histogram file has no rounds, which would show how much its figures vary"
	}
	return why
}

// rateTitle names the rate of a histogram file, whose operations need not be writes.
const rateTitle = "op/s"

// rateOf returns the operations per second behind a group's latencies, or 0 if that is unknown.
func rateOf(g *result.Group) float64 {
	return cmp.Or(g.Rounds[0].ImportedPerS, g.Value("put_per_s"))
}

func hasImportedRate(g result.Group) bool { return g.Rounds[0].ImportedPerS > 0 }

// importedRateText formats [rateOf].
func importedRateText(g *result.Group) string {
	switch rate := rateOf(g); {
	case rate == 0:
		return "–"
	case rate < 10:
		return fmt.Sprintf("%.2g", rate)
	default:
		return rateText(rate)
	}
}

// rateRatioText returns the ratio of two rates, or "" if one is unknown.
func rateRatioText(base, g *result.Group) string {
	if rateOf(base) == 0 || rateOf(g) == 0 {
		return ""
	}
	return ratioText(rateOf(g) / rateOf(base))
}

// addImportedRates adds a row with the rates if a histogram file has one.
func (b *block) addImportedRates(c *Case) {
	if !slices.ContainsFunc(c.Groups, hasImportedRate) {
		return
	}
	texts := []string{importedRateText(c.counted(0))}
	for i := 1; i < len(c.Groups); i++ {
		texts = append(texts, importedRateText(c.counted(i)), rateRatioText(c.counted(0), c.counted(i)), "", "")
	}
	b.table.Add(rateTitle, texts...)
}

// addImportedRates adds a column with the ratios of the rates if a histogram file has one. The
// table has a row for each pair.
func (t *Table) addImportedRates(pairs []pair) {
	if !slices.ContainsFunc(pairs, func(c pair) bool { return hasImportedRate(*c.base.group) || hasImportedRate(*c.run.group) }) {
		return
	}
	t.Columns = slices.Insert(t.Columns, 0, Column{Title: rateTitle})
	for i, c := range pairs {
		cell := Cell{Text: "–"}
		if text := rateRatioText(c.base.group, c.run.group); text != "" && c.base.Problem == "" && c.run.Problem == "" {
			cell = Cell{Text: text, Strong: true}
		}
		t.Rows[i].Cells = slices.Insert(t.Rows[i].Cells, 0, cell)
	}
}

// atRate returns words such as " at 2,000 op/s" if the run has a rate, and so does a histogram
// file.
func (p *page) atRate(r *run) string {
	if rateOf(r.group) == 0 || !slices.ContainsFunc(groupsOf(p.Runs), hasImportedRate) {
		return ""
	}
	return " at " + importedRateText(r.group) + " " + rateTitle
}
