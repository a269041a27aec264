package report

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestParseLimit(t *testing.T) {
	for text, value := range map[string]float64{
		"p99<20ms": 20_000, "p99 < 1.5s": 1.5e6, "p99.99<800us": 800, "max<800µs": 800, "read-p99<5ms": 5000, "put/s>100k": 100_000, "read/s>1_500": 1500, "put/s > 0.5M": 500_000,
	} {
		if l, err := ParseLimit(text); err != nil || l.value != value {
			t.Errorf("%s: %v, %v, want %v", text, l.value, err, value)
		}
	}
	for _, text := range []string{"", "p99", "p99<20", "p99>20ms", "put/s<5", "put/s>5ms", "p98<1ms", "p99<-1ms", "p99<0ms", "cpu-cores<1", "put/s>1.2.3", "put/s>100.000", "read/s>1.000.000", "p99<1ms,p50<1ms", "p99<1kms"} {
		if l, err := ParseLimit(text); err == nil {
			t.Errorf("%q: %+v, want that it is refused", text, l)
		}
	}
}

func TestLimitCheck(t *testing.T) {
	engine := func(puts ...float64) []result.Result { return rounds("millrace", 1, puts...) }
	// p99 is 1e6 / put/s: medians of 100 and 10,000 µs for one client, 1000 and 1000 for two.
	few := slices.Concat(engine(95, 100, 105), rounds("millrace", 2, 1000), rounds("ceiling-handoff", 1, 1), rounds("etcd", 1, 1))
	unsafe := changed(engine(100), func(r *result.Result) { r.Safety = &result.Safety{Reasons: []string{"lost"}} })
	idle := changed(rounds("millrace", 2, 1), func(r *result.Result) { r.PutPerS, r.Latency = 0, result.Latency{} })
	killed := changed(engine(100), func(r *result.Result) { r.Event, r.Events = "leader-kill", []result.Event{{Kind: "leader-kill"}} })
	for _, c := range []struct {
		limit   string
		results []result.Result
		outcome Outcome
		lines   []string
	}{
		{"put/s>94", few, Passed, nil},
		{"put/s>99", few, Undecided, []string{"B: put/s 100 (rounds from 95 to 105), want put/s>99; needs about "}},
		{"put/s>105", few, Failed, []string{"B: put/s 100, want put/s>105: millrace, 1 client, payload 0 B"}},
		{"p99<11ms", few, Passed, nil},
		{"p99<9ms", few, Failed, []string{"B: p99 10.0 ms, want p99<9ms: millrace, 1 client, payload 0 B"}},
		{"read-p99<1ms", few, Undecided, []string{"B: no result of millrace has a read p99"}},
		{"p99<1s", rounds("ceiling-disk", 1, 5), Undecided, []string{"B: no result of millrace has a p99"}},
		{"put/s>97", steady("millrace", 1, 100), Passed, nil},
		{"put/s>103", steady("millrace", 1, 100), Failed, []string{"B: put/s 100 (interval 98 to 102), want put/s>103: "}},
		{"put/s>98.5", steady("millrace", 1, 100), Undecided, []string{"B: put/s 100 (interval 98 to 102), want put/s>98.5; needs about 18 rounds: "}},
		{"put/s>99", disturb(engine(10, 10, 100, 100, 100, 100, 100, 100), 1, 2), Passed, nil},
		{"put/s>1", unsafe, Failed, []string{"B: SAFETY CHECK FAILED"}},
		{"put/s>1", append(engine(100), idle...), Failed, []string{"B: 0 put/s in round 1: millrace, 2 clients"}},
		{"p99<1s", append(engine(100), idle...), Failed, []string{"B: 0 put/s in round 1: millrace, 2 clients"}},
		{"recovery<5s", killed, Failed, []string{"B: recovery never, want recovery<5s"}},
	} {
		l, err := ParseLimit(c.limit)
		if err != nil {
			t.Fatal(err)
		}
		wantGate(t, c.limit, Gate{Checks: l.Check(Source{"B", c.results})}, c.outcome, c.lines...)
	}
	l, _ := ParseLimit("put/s>1")
	wantGate(t, "missing", Gate{Checks: l.Missing([]Source{{"a", few}, {"b", engine(100)}})}, Undecided, "b: lacks this scenario of A: millrace, 2 clients")
}
