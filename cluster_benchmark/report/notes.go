package report

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Note is a remark about usable figures, and what it is true of.
type Note struct {
	Text string
	Of   []Saying
}

// notes prints all remarks about results, problems first.
func notes(w io.Writer, results []result.Result) {
	rounds := 0
	for i := range results {
		rounds = max(rounds, results[i].Round)
		for _, f := range results[i].Findings() {
			fmt.Fprintf(w, "%s: %s\n", f.Title, results[i].Measurement())
			for _, line := range f.Lines {
				fmt.Fprintf(w, "    %s\n", line)
			}
		}
	}
	remarks(w, Source{Results: results})
	if rounds > 1 {
		fmt.Fprintf(w, "Medians over %d rounds; a maximum is the greatest of all.\n", rounds)
	}
	title := "Safety:"
	for _, line := range Safe(results) {
		fmt.Fprintf(w, "%-7s %s\n", title, line)
		title = ""
	}
}

// remarks prints the notes about sources.
func remarks(w io.Writer, sources ...Source) {
	for _, n := range Notes(sources...) {
		fmt.Fprintf(w, "%s:\n", n.Text)
		for i, one := range n.Of {
			if i == distinctMax { // a report has them all
				fmt.Fprintf(w, "    and %d more\n", len(n.Of)-i)
				break
			}
			fmt.Fprintf(w, "    %s\n", strings.TrimPrefix(one.Letter+": "+one.Text, ": "))
		}
	}
}

// A remark is made from these parts on: of the writes that found no client, and of the generator's delay in the p99.
const (
	waitedNoted = 0.01
	lateNoted   = 0.25
)

// Notes returns missing, incomplete and disturbed measurements, how other libraries are set up, and the knee of an open loop. What is true of several
// sources is said once.
func Notes(sources ...Source) (all []Note) {
	for i := range sources {
		remark(sources[i].Results, func(text, of string) {
			at := slices.IndexFunc(all, func(n Note) bool { return n.Text == text })
			if at < 0 {
				at = len(all)
				all = append(all, Note{Text: text})
			}
			one := Saying{Letter: letterOf(sources, i), Text: of}
			if !slices.ContainsFunc(all[at].Of, func(other Saying) bool { return other.Letter == one.Letter && other.Text == one.Text }) {
				all[at].Of = append(all[at].Of, one)
			}
		})
	}
	return all
}

// remark says what must be known beside the figures of one source, each time with what it is true of.
func remark(results []result.Result, say func(text, of string)) {
	groups := result.Groups(results)
	names := settings(groups)
	for i, g := range groups {
		name := join(g.Key.Target, names[i])
		for j := range g.Rounds {
			r, round := &g.Rounds[j], fmt.Sprintf("%s, round %d: ", name, g.Rounds[j].Round)
			if r.Disturbed != "" {
				say("Warning: other work on the machine disturbed these runs, and another run may give different figures", round+r.Disturbed)
			}
			for k := range r.Events {
				about := "Events under load; a leader's kill is over with the next acknowledged write, other events once the node has caught up"
				if r.Event == setting.EventStall {
					about = "Stalls of all state machines; the recovery lasts from the end of the stall until 90 % of the full rate is answered for good"
				}
				say(about, round+describeEvent(&r.Events[k]))
			}
			if o := r.Overload; o != nil && o.Refused > 0 && o.FirstRefused != "" {
				say("Refused writes, and the first error", fmt.Sprintf("%sp50 after %s: %s", round, latency(o.RefusedAfter.P50), o.FirstRefused))
			}
			reads := cmp.Or(r.Reads, &result.Reads{})
			for _, f := range []struct {
				errors      uint64
				noun, first string
			}{{r.Errors, "write", r.FirstError}, {reads.Errors, "read", reads.FirstError}} {
				if f.errors > 0 {
					say("Not included in the latency: failed operations and, in a closed loop, the time that their clients then waited for a node that answers",
						fmt.Sprintf("%s%s failed, first error: %s", round, setting.Plural(f.errors, f.noun), f.first))
				}
			}
			if r.Interrupted {
				say("Interrupted before the whole duration was measured", fmt.Sprintf("%sinterrupted after %.1f s", round, r.Duration))
			}
			gen := r.Generator
			if gen == nil || gen.Offered == 0 {
				continue
			}
			if part := float64(gen.Waited) / float64(gen.Offered); part >= waitedNoted {
				say("Writes that had to wait for a free client: the target was saturated, or there were too few clients", fmt.Sprintf("%s: %.0f %%", name, 100*part))
			}
			if gen.Unissued > 0 && r.Overload != nil {
				say("Writes never issued, because the load generator was later than their deadline", name+": "+setting.Count(gen.Unissued))
			} else if gen.Unissued > 0 && !r.Interrupted {
				say("Writes never issued; their latency counts only the time that they had waited by the end", name+": "+setting.Count(gen.Unissued))
			}
			if r.Ops > 0 && gen.Late99 > lateNoted*r.Latency.P99 {
				say("Much of p99 is the load generator's own delay: other work, or the target, kept this machine busy", name+": "+latency(gen.Late99)+" of "+latency(r.Latency.P99))
			}
		}
	}
	for i := range results {
		r := &results[i]
		for _, line := range r.Absent {
			say("Not measured", line)
		}
		if r.Library != "" {
			say("Other libraries", strings.TrimSuffix(r.Target+": "+r.Library+"; "+r.Configuration, "; "))
		}
	}
	knees(groups, say)
}

// describeEvent says what is known of an event.
func describeEvent(e *result.Event) string {
	text := fmt.Sprintf("%s at %.1f s", e.Kind, e.At)
	add := func(known bool, format string, args ...any) {
		if known {
			text += fmt.Sprintf(", "+format, args...)
		}
	}
	ms := func(v float64) string { return latency(1e3 * v) }
	add(e.Node > 0, "node %d", e.Node)
	add(e.Took > 0, "took %s", ms(e.Took))
	add(e.Bytes > 0, "snapshots of %d MiB", e.Bytes>>20)
	add(e.Installed > 0, "installed after %s", ms(e.Installed))
	add(e.Held > 0, "%s delayed", setting.Plural(e.Held, "sync"))
	add(e.Behind > 0, "up to %s log entries behind", setting.Count(e.Behind))
	add(e.Recovery > 0, "recovered after %s", ms(e.Recovery))
	add(e.Recovery == 0 && e.Kind != setting.EventSnapshot, "not recovered when the measurement ended")
	add(e.Rejoined > 0, "restarted and caught up after %s", ms(e.Rejoined))
	for i, s := range []*result.Stretch{e.Before, e.During, e.After} {
		if s != nil {
			add(true, "%s put/s %s (p99 %s)", setting.Count(s.PutPerS), []string{"before", "during", "after"}[i], latency(s.P99))
		}
	}
	return text
}

// common returns the settings that are equal in all groups, in words, and those that differ.
func common(groups []result.Group) (same []string, differ []setting.Dimension) {
	var scenarios []setting.Scenario
	for _, g := range groups {
		scenarios = append(scenarios, g.Key)
	}
	return setting.Common(scenarios)
}

// settings returns for each group the settings by which it differs from the others, in words.
func settings(groups []result.Group) (all []string) {
	_, differ := common(groups)
	for i := range groups {
		var words []string
		for _, d := range differ {
			if d.Of(&groups[i].Key) != "" {
				words = append(words, d.Say(&groups[i].Key))
			}
		}
		all = append(all, strings.Join(words, ", "))
	}
	return all
}

// Safe says what successful safety checks have proven; nothing if one failed.
func Safe(results []result.Result) []string {
	var checks, acknowledged, unknown, read uint64
	refused := false
	for i := range results {
		r := &results[i]
		if r.Safety == nil {
			continue
		}
		if !r.Safety.OK {
			return nil
		}
		checks++
		acknowledged += r.Safety.Acknowledged
		unknown += r.Safety.Unknown
		refused = refused || r.Overload != nil && r.Overload.Refused > 0
		if r.Reads != nil {
			read += r.Reads.Ops
		}
	}
	if checks == 0 {
		return nil
	}
	said := []string{fmt.Sprintf("%s acknowledged writes, warm-up included: every node has applied each of them once, in the same order (%s).",
		setting.Count(acknowledged), setting.Plural(checks, "check"))}
	if unknown > 0 {
		said = append(said, fmt.Sprintf("%s without an answer: each was applied once on every node, or on none.", setting.Plural(unknown, "write")))
	}
	if refused {
		said = append(said, "No refused write was applied on any node.")
	}
	if read > 0 {
		said = append(said, fmt.Sprintf("%s: none missed a write that was acknowledged before the read began.", setting.Plural(read, "read")))
	}
	return said
}

// firstProblem returns the first reason why figures can't be used, "" without any.
func firstProblem(rounds []result.Result) string {
	for i := range rounds {
		if problem := rounds[i].Problem(); problem != "" {
			return problem
		}
	}
	return ""
}

// Conditions that a rate before the knee must meet, and the number of rates that a knee takes.
const (
	// kneeAnswered is the part of the writes due in the measured time that must be answered within it.
	kneeAnswered = 0.99
	// kneeTimes limits a rate's p99, as a multiple of the lowest p99 of all rates. It is well above 1 because batches, and
	// with them latency, grow with the rate long before a queue does.
	kneeTimes = 5
	kneeRates = 3
)

// knees says for each target and scenario that was measured at enough rates where the latency of the open loop runs away.
func knees(groups []result.Group, say func(text, of string)) {
	families := map[result.Key][]result.Group{}
	family := func(g result.Group) result.Key { g.Key.Rate = 0; return g.Key }
	for _, g := range groups {
		if g.Key.Rate > 0 && g.Key.Deadline == 0 { // a deadline keeps the latency from running away
			families[family(g)] = append(families[family(g)], g)
		}
	}
	for _, g := range groups {
		if rates := families[family(g)]; len(rates) >= kneeRates {
			slices.SortFunc(rates, func(a, b result.Group) int { return cmp.Compare(a.Key.Rate, b.Key.Rate) })
			say("Knee, where the latency of an open loop runs away", g.Key.Target+": "+knee(rates))
		}
		delete(families, family(g))
	}
}

// knee names the last rate that meets the conditions, and the first that does not. Higher rates are ignored, even if they happen to meet them.
func knee(rates []result.Group) string {
	lowest := math.Inf(1)
	for _, g := range rates {
		if p99 := g.Value("latency_us.p99"); p99 > 0 {
			lowest = min(lowest, p99)
		}
	}
	last := ""
	for _, g := range rates {
		rate, answered, times := setting.Count(g.Key.Rate), g.Value("answered_ratio"), g.Value("latency_us.p99")/lowest
		switch {
		case answered >= kneeAnswered && times <= kneeTimes && g.OK():
			last = rate
		case last == "":
			return fmt.Sprintf("below %s/s, the lowest rate, at which %.1f %% were answered in time", rate, 100*answered)
		default:
			return fmt.Sprintf("%s/s. At %s/s, %.1f %% were answered in time, and p99 was %s times its lowest", last, rate, 100*answered, significant(times))
		}
	}
	return fmt.Sprintf("not reached at %s/s, the highest rate", last)
}
