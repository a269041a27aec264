package report

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Note is a remark that doesn't invalidate the results, with the runs or details that it applies
// to.
type Note struct {
	Text string
	Of   []Saying
}

// notes prints all remarks about results, problems first. shown has the [tails] in the tables.
func notes(w io.Writer, results []result.Result, shown []Figure) {
	printFindings(w, results)
	printNotes(w, notesOn(shown, Source{Results: results}))
	printRoundsAndSafety(w, results)
}

// printFindings prints the reasons why results can't be used.
func printFindings(w io.Writer, results []result.Result) {
	for i := range results {
		for _, f := range results[i].Findings() {
			fmt.Fprintf(w, "%s: %s\n", f.Title, results[i].Measurement())
			for _, line := range f.Lines {
				fmt.Fprintf(w, "    %s\n", line)
			}
		}
	}
}

// printRoundsAndSafety says which rounds the figures cover, and what the safety checks proved.
func printRoundsAndSafety(w io.Writer, results []result.Result) {
	rounds := 0
	for i := range results {
		rounds = max(rounds, results[i].Round)
	}
	if rounds > 1 {
		fmt.Fprintf(w, "Medians over %d rounds; max is the highest of any round.\n", rounds)
	}
	if rounds > RoundsMin && len(quiet(results)) < len(results) {
		fmt.Fprintf(w, "Disturbed rounds are left out if at least %d others remain.\n", RoundsMin)
	}
	title := "Safety:"
	for _, line := range Safe(results) {
		fmt.Fprintf(w, "%-7s %s\n", title, line)
		title = ""
	}
}

// remarks prints the notes about sources.
func remarks(w io.Writer, sources ...Source) { printNotes(w, Notes(sources...)) }

func printNotes(w io.Writer, all []Note) {
	for _, n := range all {
		fmt.Fprintf(w, "%s:\n", n.Text)
		for i, one := range n.Of {
			if i == distinctMax { // the HTML report lists them all
				fmt.Fprintf(w, "    and %d more\n", len(n.Of)-i)
				break
			}
			fmt.Fprintf(w, "    %s\n", strings.TrimPrefix(one.Letter+": "+one.Text, ": "))
		}
	}
}

// Thresholds for warnings. errorNoted applies to the relative error of a simulated time,
// waitedNoted to the fraction of operations that had to wait for a free client, and lateNoted to
// the load generator's delay as a fraction of p99.
const (
	errorNoted  = 0.25
	waitedNoted = 0.01
	lateNoted   = 0.25
)

// Notes returns remarks on missing, incomplete and disturbed measurements, events, the setup of
// other libraries, and the highest open-loop rates. A remark that applies to several sources
// appears once.
func Notes(sources ...Source) []Note { return notesOn(comparedTails(), sources...) }

func notesOn(shown []Figure, sources ...Source) []Note {
	return collect(sources, noteMergedWarnings, noteHosts, noteAbsent, notePauses(shown), noteEvents, noteLeaders, noteLibraries, noteHighestRates)
}

// A noter examines the results of one source and calls say for each remark. text is the general
// remark, and of names the run or detail that it applies to.
type noter func(results []result.Result, say func(text, of string))

// collect runs the noters on each source, and merges remarks with the same text.
func collect(sources []Source, noters ...noter) (all []Note) {
	places, said := map[string]int{}, map[[3]string]bool{}
	for _, note := range noters {
		for i := range sources {
			note(sources[i].Results, func(text, of string) {
				at, known := places[text]
				if !known {
					at, places[text] = len(all), len(all)
					all = append(all, Note{Text: text})
				}
				one := Saying{Letter: letterOf(sources, i), Text: of}
				if id := [3]string{text, one.Letter, of}; !said[id] {
					said[id] = true
					all[at].Of = append(all[at].Of, one)
				}
			})
		}
	}
	return all
}

// eachRound calls visit for each result, with a label that distinguishes its run from the others.
func eachRound(results []result.Result, visit func(r *result.Result, run string)) {
	groups := result.Groups(results)
	for i, words := range settings(groups) {
		for j := range groups[i].Rounds {
			visit(&groups[i].Rounds[j], join(groups[i].Key.Subject(), words))
		}
	}
}

func roundOf(run string, r *result.Result) string { return fmt.Sprintf("%s, round %d: ", run, r.Round) }

const disturbedWarning = "Warning: other work on the machine disturbed these runs, and another run may differ"

// roundWarnings returns the conditions that make the figures of a round less reliable or
// incomplete.
func roundWarnings(results []result.Result) (all []roundWarning) {
	eachRound(results, func(r *result.Result, run string) {
		if r.Imported() {
			for _, text := range r.Ignored {
				all = append(all, roundWarning{text: IgnoredWarning, detail: text})
			}
			return // see also [noteStatedFailures]
		}
		round := roundOf(run, r)
		say := func(text, label, detail string, size float64) {
			all = append(all, roundWarning{text: text, run: run, round: r.Round, label: label, detail: detail, size: size})
		}
		if r.Disturbed != "" {
			say(disturbedWarning, round, r.Disturbed, coresLost(r))
		}
		if r.LoadUnknown {
			say("Warning: the system does not report its load, so other work may have disturbed these runs", "", run, 0)
		}
		if r.Store == setting.StoreWAL && r.SyncTime == 0 && !r.Hosts && !r.Connect && r.Machine.IsInMemory() {
			say("Warning: the logs were in tmpfs or ramfs, where a sync reaches no disk, so no write was durable",
				"", "use --out with a directory on the disk to be measured", 0)
		}
		if r.Compression != "" && r.Content == "" && r.Workload == "" && r.Payload > 0 {
			say("Warning: each client repeats its random payload, which compresses far better than real data, or not at all",
				"", "use --content json to measure --compression", 0)
		}
		for _, c := range []struct {
			asked    setting.Seconds
			measured float64
			text     string
		}{
			{r.Delay, r.RelayRoundTrip, "The round trip that the relay added differs from the requested delay"},
			{r.SyncTime, r.SimulatedSync, "The time of a simulated sync differs from the requested one"},
		} {
			if Misses(c.measured, c.asked) {
				asked := float64(time.Duration(c.asked).Microseconds())
				say(c.text, round, latency(c.measured)+" instead of "+latency(asked), math.Abs(c.measured-asked))
			}
		}
		for _, line := range r.AboveCeiling {
			say("A target exceeded a ceiling, so that ceiling was disturbed or is too low; all other figures are valid", round, line, float64(len(r.AboveCeiling)))
		}
		if o := r.Overload; o != nil && o.Refused > 0 && o.FirstRefused != "" {
			say("Refused writes, and the first error", round, fmt.Sprintf("p50 after %s: %s", latency(o.RefusedAfter.P50), o.FirstRefused), float64(o.Refused))
		}
		reads := cmp.Or(r.Reads, &result.Reads{})
		for _, f := range []struct {
			errors      uint64
			noun, first string
		}{{r.Errors, "write", r.FirstError}, {reads.Errors, "read", reads.FirstError}} {
			if f.errors > 0 {
				say("Not included in the latency: failed operations and, in a closed loop, the time that their clients then waited for a node that answers",
					round, fmt.Sprintf("%s failed, first error: %s", setting.Plural(f.errors, f.noun), f.first), float64(f.errors))
			}
		}
		if g := reads.Generator; g != nil && float64(g.Waited+g.Unissued) > waitedNoted*float64(g.Offered) {
			say("Reads that had to wait for a free client: the target was saturated, or there were too few clients",
				run+": ", fmt.Sprintf("%.0f %%", 100*float64(g.Waited+g.Unissued)/float64(g.Offered)), float64(g.Waited+g.Unissued))
		}
		if r.Leader > 0 && r.LastLeader > 0 && r.Event != setting.EventLeaderKill {
			say("The leader changed in the measured time", round, "from "+nodeName(r, r.Leader)+" to "+nodeName(r, r.LastLeader), 0)
		}
		if r.Interrupted {
			say("Interrupted before the whole duration was measured", round, fmt.Sprintf("interrupted after %.1f s", r.Duration), 0)
		}
		if r.Generator != nil && r.Generator.Offered > 0 {
			noteGenerator(r, func(text, of string, size float64) { say(text, run+": ", of, size) })
		}
	})
	return all
}

// noteAbsent lists the targets that were not measured.
func noteAbsent(results []result.Result, say func(text, of string)) {
	for i := range results {
		for _, line := range results[i].Absent {
			say("Not measured", line)
		}
	}
}

// Misses reports whether a simulated time, measured in microseconds, is far from the requested one.
func Misses(measured float64, requested setting.Seconds) bool {
	want := float64(time.Duration(requested).Microseconds())
	return measured > 0 && math.Abs(measured-want) > errorNoted*want
}

// invalidProbe reports whether a result is a probe of a rate search that has no usable figures, but
// did not fail the safety check. Some are expected, since a search raises the rate until the target
// or the load generator can't keep up.
func invalidProbe(r *result.Result) bool {
	return r.Goal != nil && r.Invalid != "" && (r.Safety == nil || r.Safety.OK)
}

// noteInvalidProbes lists the probes for which invalidProbe is true.
func noteInvalidProbes(results []result.Result, say func(text, of string)) {
	eachRound(results, func(r *result.Result, run string) {
		if invalidProbe(r) {
			say("Probes that do not count", roundOf(run, r)+r.Invalid)
		}
	})
}

// noteGenerator says where an open loop did not issue its writes in time.
func noteGenerator(r *result.Result, say func(text, of string, size float64)) {
	gen := r.Generator
	if part := float64(gen.Waited) / float64(gen.Offered); part >= waitedNoted {
		say("Writes that had to wait for a free client: the target was saturated, or there were too few clients", fmt.Sprintf("%.0f %%", 100*part), part)
	}
	if gen.Unissued > 0 && r.Overload != nil {
		say("Writes never issued, because the load generator was later than their deadline", setting.Count(gen.Unissued), float64(gen.Unissued))
	} else if gen.Unissued > 0 && !r.Interrupted {
		say("Writes never issued; their latency counts only the time that they had waited by the end", setting.Count(gen.Unissued), float64(gen.Unissued))
	}
	if wasIssuedLate(*r) {
		say("Much of p99 is the load generator's own delay: other work, or the target, kept this machine busy", latency(gen.Late99)+" of "+latency(r.Latency.P99), gen.Late99)
	}
}

// noteEvents describes each event. A page has a table instead.
func noteEvents(results []result.Result, say func(text, of string)) {
	eachRound(results, func(r *result.Result, run string) {
		about := "Events under load; recovery ends with the next acknowledged write after the leader is killed, and otherwise when the node has caught up"
		if r.Event == setting.EventStall {
			about = "Stalls of all state machines; the recovery lasts from the end of the stall until 90 % of the full rate is sustained"
		}
		for i := range r.Events {
			say(about, roundOf(run, r)+describeEvent(r, &r.Events[i]))
		}
	})
}

// noteLibraries says how other libraries were set up.
func noteLibraries(results []result.Result, say func(text, of string)) {
	for i := range results {
		if r := &results[i]; r.Library != "" {
			say("Other libraries", strings.TrimSuffix(r.Target+": "+r.Library+"; "+r.Configuration, "; "))
		}
	}
}

// noteNodes gives the machine and build of nodes that the clients connected to.
func noteNodes(results []result.Result, say func(text, of string)) {
	for _, place := range hostPlaces(results) { // all targets share the hosts
		say("Nodes", place)
	}
	for i := range results {
		for _, place := range results[i].Places {
			if !results[i].Hosts {
				say("Nodes", results[i].Target+", "+place)
			}
		}
	}
}

// noteHistograms says how a histogram file was read.
func noteHistograms(results []result.Result, say func(text, of string)) {
	if r := &results[0]; r.Imported() {
		say("Histogram files, which have no scenario, rounds or safety check", r.Configuration)
	}
}

// noteStatedFailures gives the failures of a histogram file. A comparison has them below its table.
func noteStatedFailures(results []result.Result, say func(text, of string)) {
	if text := statedFailures("this file", &results[0]); text != "" {
		say("Failures that histogram files state", text)
	}
}

// IgnoredWarning introduces a comment of a histogram file that could not be read or placed.
const IgnoredWarning = "Warning: a comment is ignored"

// describeEvent describes an event, with the throughput before, during and after it.
func describeEvent(r *result.Result, e *result.Event) string {
	text := fmt.Sprintf("%s at %.1f s%s", e.Kind, e.At, eventDetails(e))
	for i, s := range []*result.Stretch{e.Before, e.During, e.After} {
		if s != nil {
			text += fmt.Sprintf(", %s put/s %s", rateText(s.PutPerS), []string{"before", "during", "after"}[i])
			if hasP99(*r) {
				text += " (p99 " + latency(s.P99) + ")"
			}
		}
	}
	return text
}

// eventDetails returns the facts of an event, each after a comma.
func eventDetails(e *result.Event) (text string) {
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

// Safe returns sentences that describe what the safety checks proved, or nil if any check did not
// pass.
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

// rowOf returns the name that the profile gave to a group, or "".
func rowOf(g *result.Group) string {
	if len(g.Rounds) == 0 {
		return ""
	}
	return g.Rounds[0].Row
}
