package main

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestTailsThatPausesExplainAreMarked(t *testing.T) {
	const set = "fixed-rates"
	for pausedRounds, mark := range map[int]string{0: "", 2: "", 3: pausedMark, 6: pausedMark} {
		d, all := newData(), map[string]series{}
		for round := 1; round <= 6; round++ {
			r := result.Result{Key: result.Key{Rate: 1000}, Duration: 1, PutPerS: 1000, Latency: result.Latency{P50: 1e3, P99: 30e3}}
			record(all, "unmetered", round, &r)
			if round <= pausedRounds {
				r.Pauses = result.NewPauses([]result.Pause{{Length: 40e3}})
			}
			record(all, "metered", round, &r)
		}
		d.add(set, all)
		for _, c := range [][2]string{
			{d.time(set, "metered", p99), "30 ms" + mark}, {d.time(set, "metered", p50), "1 ms"},
			{d.count(set, "metered"), "1,000"}, {d.time(set, "unmetered", p99), "30 ms"},
			{d.ratios(set, "metered", "unmetered", p99).mark, mark}, {d.ratios(set, "unmetered", "metered", p99).mark, mark},
		} {
			if c[0] != c[1] {
				t.Errorf("%d paused rounds: %q, want %q", pausedRounds, c[0], c[1])
			}
		}
		if metered := pausedRounds > 0; strings.Contains(legend(d), pausedNote) != metered || (d.pausedShare(set) == "4.0 %") != metered {
			t.Errorf("%d paused rounds: share %s, legend %q", pausedRounds, d.pausedShare(set), legend(d))
		}
	}
}
