package hosts

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func TestOtherProgramsAreNotTheRunsNodes(t *testing.T) {
	replies := []reply{{Load: load{Seconds: 2, Busy: 3, Own: 2}}, {Load: load{Seconds: 2, Busy: 3, Own: 1}}, {}}
	for _, c := range []struct {
		first, second string
		want          float64
	}{{"x", "y", 1}, {"", "", 1}, {"x", "x", 0}} {
		cluster := Cluster{hosts: []*host{{coresID: c.first}, {coresID: c.second}, {}}}
		if got := *cluster.others(1, replies); got != c.want || cluster.others(2, replies) != nil {
			t.Errorf("kernels %q and %q: %v cores, want %v, and none without a reading", c.first, c.second, got, c.want)
		}
	}
}

func TestRoundsAreLengthenedForAP99(t *testing.T) {
	const planned = 2 * time.Second
	single := setting.Scenario{Clients: 1, Inflight: 1, Batch: 1, Embedded: true}
	open := single
	open.Rate = 10
	for name, c := range map[string]struct {
		scenario setting.Scenario
		keeps    bool
		floor    time.Duration
		rates    []float64
		want     []float64 // the seconds of each measurement, negative if it is replaced
	}{
		"fast writes":          {single, false, 100 * time.Microsecond, []float64{5000, 5000}, []float64{2, 2}},
		"a high floor":         {single, false, 4 * time.Millisecond, []float64{240, 240}, []float64{6, 6}},
		"far above the floor":  {single, false, 100 * time.Microsecond, []float64{100, 100, 100}, []float64{-2, 15, 15}},
		"a later stall counts": {single, false, 100 * time.Microsecond, []float64{5000, 300, 5000}, []float64{2, 2, 5}},
		"very slow writes":     {single, false, time.Second, []float64{1, 1}, []float64{120, 120}},
		"a given duration":     {single, true, time.Second, []float64{1, 1}, []float64{2, 2}},
		"an open loop":         {open, false, time.Second, []float64{10, 10}, []float64{2, 2}},
	} {
		cluster := Cluster{Config: Config{KeepsDuration: c.keeps, Tell: func(string) {}}, hosts: []*host{{}, {roundTrip: c.floor}}}
		cluster.lengths = map[setting.Scenario]time.Duration{}
		var got []float64
		for _, rate := range c.rates {
			q := measure.Request{Scenario: c.scenario, Duration: cluster.Duration(c.scenario, planned).Seconds()}
			if cluster.learnLength(&q, &result.Result{Ops: uint64(rate * q.Duration), PutPerS: rate}, planned) {
				q.Duration = -q.Duration
			}
			got = append(got, q.Duration)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestAnOutageExcusesNoLostWrite(t *testing.T) {
	for name, c := range map[string]struct {
		one  *result.Result
		err  error
		want bool
	}{
		"finished":      {&result.Result{Safety: &result.Safety{OK: true}}, nil, false},
		"did not start": {nil, context.DeadlineExceeded, true},
		"did not stop":  {&result.Result{Safety: &result.Safety{Unproven: []string{"did not finish"}}}, nil, true},
		"lost a write":  {&result.Result{Safety: &result.Safety{Reasons: []string{"lost"}}}, context.DeadlineExceeded, false},
	} {
		if got := suffersFromOutage(c.one, c.err); got != c.want {
			t.Errorf("%s: repeated is %v", name, got)
		}
	}
}

func TestSlowCopyIsToldWithoutATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told []string
		cluster := Cluster{Config: Config{Show: func(string) {}, Tell: func(text string) { told = append(told, text) }}}
		uploads := make([]upload, 2)
		uploads[0].size.Store(4e6)
		uploads[1].size.Store(4e6)
		uploads[1].sent.Store(2e6)
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		cluster.showUploads(ctx, "etcd", uploads)
		if want := []string{"copying etcd to the hosts: 2.0 of 8.0 MB, 25 %"}; !slices.Equal(told, want) {
			t.Errorf("told %q, want %q", told, want)
		}
	})
}
