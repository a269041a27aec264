package report

import (
	"fmt"
	"io"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// causes returns the notes that belong directly below a terminal's short table of rates: what limited
// them, and what a user's Apply answered.
func causes(sources ...Source) []Note {
	return collect(sources, noteBottleneck, noteTraffic, noteLags, noteAnswers)
}

// PrintCauses prints what limited the rates of results, and what a user's Apply answered.
func PrintCauses(w io.Writer, results []result.Result) {
	source, limits := Source{Results: results}, limitsOf(results)
	if len(limits) <= explainedMax {
		printBriefly(w, causes(source))
		return
	}
	t := limitsTable(limits, result.Groups(results))
	t.Head = strings.ToLower(t.Title)
	fmt.Fprintln(w)
	t.Print(w, true)
	fmt.Fprintln(w, t.About)
	printBriefly(w, collect([]Source{source}, noteLags, noteAnswers))
}

// causes returns the [causes] of one scenario, with the letters of its sources.
func (c *Case) causes() []Note {
	sources := make([]Source, c.In[len(c.In)-1]+1)
	for i, at := range c.In {
		sources[at].Results = c.counted(i).Rounds
	}
	return causes(sources...)
}

// printBriefly puts a note with a single item on one line. Unlike [printNotes], it omits no item,
// since each belongs to a row.
func printBriefly(w io.Writer, all []Note) {
	for _, n := range all {
		if len(n.Of) == 1 {
			fmt.Fprintf(w, "%s: %s\n", n.Text, inRow(n.Of[0].Letter, n.Of[0].Text))
			continue
		}
		fmt.Fprintf(w, "%s:\n", n.Text)
		for _, one := range n.Of {
			fmt.Fprintf(w, "    %s\n", inRow(one.Letter, one.Text))
		}
	}
}
