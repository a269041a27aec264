package sites

import (
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/release"
	"github.com/millrace/millrace/internal/site"
)

var playFlag = flag.String("sites.play", "", "the scenario, as JSON, that this process plays for TestAgainstReleases")

// TestPlay is the process of one run.
func TestPlay(t *testing.T) {
	if *playFlag == "" {
		t.Skip("only TestAgainstReleases runs it")
	}
	var c scenario
	if err := json.Unmarshal([]byte(*playFlag), &c); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		// Heartbeats keep virtual time going, so synctest would not notice a call that never
		// returns.
		time.AfterFunc(10*time.Minute, func() { panic("the site has not ended after ten virtual minutes") })
		s := c.newSite(t, nil)
		release.Exit(t, c.figuresOf(c.load(t, s, c.start(t, s))))
	})
}

// tally counts calls by their outcome. Unknown matters only for writes.
type tally struct{ Calls, Done, Unknown int }

func tallyOf(results site.Results) (n tally) {
	for _, r := range results {
		n = n.with(r.Err)
	}
	return n
}

func (n tally) with(err error) tally {
	n.Calls++
	if err == nil {
		n.Done++
	} else if engine.FateOf(err) == engine.FateUnknown {
		n.Unknown++
	}
	return n
}

func (n tally) done() float64    { return float64(n.Done) / float64(max(1, n.Calls)) }
func (n tally) unknown() float64 { return float64(n.Unknown) / float64(max(1, n.Calls)) }

// figures are the numbers by which two runs of a scenario are compared.
type figures struct {
	Writes, Reads     tally
	WritesAt          map[engine.NodeID]tally
	WriteP50, ReadP90 time.Duration
	BulkBytes         int64
}

func (c scenario) figuresOf(o outcome) figures {
	return figures{
		Writes: tallyOf(o.writes), Reads: tallyOf(o.reads), WritesAt: o.writesAt, BulkBytes: o.bulkBytes,
		WriteP50: timeToSucceed(o.writes, 0.5, c.Deadline), ReadP90: timeToSucceed(o.reads, 0.9, c.ReadDeadline),
	}
}

// timeToSucceed returns a quantile of the calls' times. A failed call counts as the whole deadline,
// or a version would look fast for refusing calls.
func timeToSucceed(results site.Results, quantile float64, deadline time.Duration) time.Duration {
	results = slices.Clone(results)
	for i, r := range results {
		if r.Err != nil {
			results[i].Took = deadline
		}
	}
	return results.Quantile(quantile).Round(time.Millisecond)
}

// findings has the figures that are worse than those of a base, by name.
type findings map[string]finding

type finding struct {
	// values has the figure and that of the base.
	values string
	// isClear is set if the difference exceeds the figure's margin.
	isClear bool
}

// worseThan compares the figures of one run, or the means of several, with those of a base.
func (f figures) worseThan(base figures) findings {
	found := findings{}
	found.compareDone("successful writes", f.Writes, base.Writes, 0.15)
	found.compareDone("successful reads", f.Reads, base.Reads, 0.15)
	found.compareUnknown("unknown writes", f.Writes, base.Writes)
	if len(f.WritesAt) > 1 {
		for id, n := range f.WritesAt {
			// One node's gain is another's loss, so the shares may shift more than their sum.
			found.compareDone(successesAt(id), n, base.WritesAt[id], 0.5)
			found.compareUnknown(fmt.Sprint("unknown writes at node ", id), n, base.WritesAt[id])
		}
	}
	found.compareTime("p90 of reads", f.ReadP90, base.ReadP90)
	// If about half of the writes are refused, the median jumps between their time and the
	// deadline.
	if base.Writes.done() > 0.9 {
		found.compareTime("p50 of writes", f.WriteP50, base.WriteP50)
	}
	if margin := float64(base.BulkBytes) / 5; margin > 0 {
		found.note("bulk bytes", float64(base.BulkBytes-f.BulkBytes)/margin, "%d against %d", f.BulkBytes, base.BulkBytes)
	}
	return found
}

// successesAt names the share of a node's writes that succeed.
func successesAt(id engine.NodeID) string { return fmt.Sprint("successful writes at node ", id) }

// noiseShare is the share of the calls up to which a difference is never clear.
const noiseShare = 0.02

// compareDone allows the loss of the share lossMax of the base's successes, but at most twice its
// failures. The first limit decides above capacity, and the second below.
func (found findings) compareDone(name string, now, base tally, lossMax float64) {
	margin := max(noiseShare, min(lossMax*base.done(), 1-base.done()))
	found.note(name, (base.done()-now.done())/margin, "%.1f against %.1f %%", 100*now.done(), 100*base.done())
}

func (found findings) compareUnknown(name string, now, base tally) {
	margin := max(noiseShare, base.unknown())
	found.note(name, (now.unknown()-base.unknown())/margin, "%.1f against %.1f %%", 100*now.unknown(), 100*base.unknown())
}

func (found findings) compareTime(name string, now, base time.Duration) {
	margin := max(10*ms, base/4)
	found.note(name, float64(now-base)/float64(margin), "%v against %v", now, base)
}

// note records a figure that is worse by more than a third of its margin. The loss is in margins.
func (found findings) note(name string, loss float64, format string, values ...any) {
	if loss > 1.0/3 {
		found[name] = finding{values: fmt.Sprintf(format, values...), isClear: loss > 1}
	}
}
