package report

import (
	"bytes"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// TestEventsAreTold: what was done, what it cost, and what was answered meanwhile.
func TestEventsAreTold(t *testing.T) {
	for _, c := range []struct {
		event result.Event
		want  string
	}{
		{result.Event{Kind: "snapshot", At: 5, Took: 500, Bytes: 192 << 20}, "snapshot at 5.0 s, took 500 ms, snapshots of 192 MiB"},
		{result.Event{Kind: "learner", At: 5, Took: 900, Recovery: 900, Installed: 700, Node: 4, Bytes: 64 << 20},
			"learner at 5.0 s, node 4, took 900 ms, snapshots of 64 MiB, installed after 700 ms, recovered after 900 ms"},
		{result.Event{Kind: "slow-follower", At: 5, Took: 500, Node: 3, Held: 99, Behind: 12_345, Recovery: 7},
			"slow-follower at 5.0 s, node 3, took 500 ms, 99 syncs delayed, up to 12,345 log entries behind, recovered after 7.00 ms"},
		{result.Event{Kind: "leader-kill", At: 5, Node: 1}, "leader-kill at 5.0 s, node 1, not recovered when the measurement ended"},
		{result.Event{Kind: "leader-kill", At: 5, Took: 500, Node: 1, Recovery: 1432, Rejoined: 321},
			"leader-kill at 5.0 s, node 1, took 500 ms, recovered after 1.43 s, restarted and caught up after 321 ms"},
	} {
		r := sample("millrace", 256, 1000)
		r.Event, r.Events = c.event.Kind, []result.Event{c.event}
		e := &r.Events[0]
		e.Before, e.During, e.After = &result.Stretch{PutPerS: 1000, P99: 100}, &result.Stretch{}, &result.Stretch{PutPerS: 900, P99: 2000}
		var out bytes.Buffer
		Print(&out, []result.Result{r}, true)
		for _, want := range []string{
			"    millrace, round 1: " + c.want + ", 1,000 put/s before (p99 100 µs), 0 put/s during (p99 0 µs), 900 put/s after (p99 2.00 ms)\n",
			", event " + c.event.Kind,
		} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("no %q in\n%s", want, out.String())
			}
		}
	}
}

// TestUnknownFatesAreProvenToo: what a killed leader had taken is said to be there everywhere or
// nowhere.
func TestUnknownFatesAreProvenToo(t *testing.T) {
	r := sample("millrace", 256, 1000)
	r.Safety.Unknown = 83
	var out bytes.Buffer
	Print(&out, []result.Result{r, sample("millrace", 64, 1000)}, true)
	if want := "\n        83 writes without an answer: each was applied once on every node, or on none.\n"; !strings.Contains(out.String(), want) {
		t.Errorf("no %q in\n%s", want, out.String())
	}
}

// TestEventsOfSeveralRounds: a line each, and one with the medians.
func TestEventsOfSeveralRounds(t *testing.T) {
	var results []result.Result
	for i, recovery := range []float64{1500, 1100, 1200, 0} {
		r := sample("millrace", 256, 1000)
		r.Round, r.Event = i+1, "leader-kill"
		r.Events = []result.Event{{Kind: "leader-kill", At: 5, Node: 1, Recovery: recovery, Before: &result.Stretch{PutPerS: 1000 + recovery, P99: 100}}}
		results = append(results, r)
	}
	var out bytes.Buffer
	Print(&out, append(results, sample("millrace", 256, 1000)), true)
	for _, want := range []string{
		"round 2: leader-kill at 5.0 s, node 1, recovered after 1.10 s",
		"round 4: leader-kill at 5.0 s, node 1, not recovered",
		" 1.50 s    1.35 s\n",
	} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("not one %q in\n%s", want, out.String())
		}
	}
}
