package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Warnings about a run on hosts. The run also prints them before it starts measuring.
const (
	DroppedWarning  = "Dropped from the profile, since the hosts have their own network and disks"
	InMemoryWarning = "The data is in tmpfs or ramfs, where a sync reaches no disk; --data-dir chooses another place"
)

// noteHosts warns where a run on hosts deviated from the profile: settings were dropped, or the
// data directory was in memory.
func noteHosts(results []result.Result, say func(text, of string)) {
	for i := range results {
		r := &results[i]
		for _, dropped := range r.Dropped {
			say(DroppedWarning, dropped)
		}
		for _, n := range r.NodeDetails {
			if r.Hosts && r.Store == setting.StoreWAL && n.Machine.IsInMemory() {
				say(InMemoryWarning, "host "+n.Host)
			}
		}
	}
}

// probedHost is a host of one run. RoundTrip and Sync of its Node are the medians over the rounds.
type probedHost struct {
	result.Node
	run          string
	trips, syncs []float64 // sorted
}

// probedHosts returns the hosts of all results, in order of first appearance.
func probedHosts(results []result.Result) (all []*probedHost) {
	for i := range results {
		for _, n := range results[i].NodeDetails {
			if n.Host == "" {
				continue
			}
			at := slices.IndexFunc(all, func(h *probedHost) bool { return h.Host == n.Host && h.run == results[i].Run })
			if at < 0 {
				at = len(all)
				all = append(all, &probedHost{Node: n, run: results[i].Run})
			}
			all[at].trips = append(all[at].trips, n.RoundTrip)
			all[at].syncs = append(all[at].syncs, n.Sync)
		}
	}
	for _, h := range all {
		h.RoundTrip, h.Sync = result.Median(h.trips), result.Median(h.syncs)
	}
	return all
}

// hostPlaces returns one line for each host. The results' Places can't be used for this, since they
// differ from round to round.
func hostPlaces(results []result.Result) (places distinct) {
	for _, h := range probedHosts(results) {
		places = places.add(h.Place())
	}
	return places
}

// hostsTable lists each host's measured round-trip and sync times. It is empty if no run used
// hosts.
func hostsTable(sources []Source) *Table {
	t := &Table{ID: "hosts", Title: "Hosts", Head: "host"}
	t.Columns = []Column{{Title: "round trip from the first host"}, {Title: "sync"}, {Title: "machine", Words: true}}
	probes := func(median float64, sorted []float64) Cell {
		c := Cell{Text: latency(median)}
		if least, most := sorted[0], sorted[len(sorted)-1]; least < most {
			c.Small = latency(least) + " to " + latency(most)
		}
		return c
	}
	for i, s := range sources {
		for _, h := range probedHosts(s.Results) {
			t.Rows = append(t.Rows, Row{
				Name:  strings.TrimPrefix(letterOf(sources, i)+": "+h.Host, ": "),
				Cells: []Cell{probes(h.RoundTrip, h.trips), probes(h.Sync, h.syncs), {Text: machine(&h.Machine)}},
			})
		}
	}
	t.About = "Medians and ranges of the probes between the measurements."
	for _, note := range collect(sources, noteHosts) {
		var of []string
		for _, one := range note.Of {
			of = append(of, strings.TrimPrefix(one.Letter+": "+one.Text, ": "))
		}
		t.About += fmt.Sprintf(" %s: %s.", note.Text, strings.Join(of, ", "))
	}
	return t
}
