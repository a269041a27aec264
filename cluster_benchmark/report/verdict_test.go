package report

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// rounds makes results of one scenario, with p99 falling as puts rise.
func rounds(target string, clients int, puts ...float64) []result.Result {
	var list []result.Result
	for i, p := range puts {
		list = append(list, result.Result{
			Key: result.Key{Target: target, Clients: clients}, Round: i + 1, PutPerS: p, Latency: result.Latency{P99: 1e6 / p},
		})
	}
	return list
}

// another makes results those of another run.
func another(results []result.Result) []result.Result {
	for i := range results {
		results[i].Run = "another"
	}
	return results
}

// disturb marks rounds, counted from 1.
func disturb(results []result.Result, rounds ...int) []result.Result {
	for _, round := range rounds {
		results[round-1].Disturbed = "stolen"
	}
	return results
}

func TestJudge(t *testing.T) {
	x := func(puts ...float64) []result.Result { return rounds("x", 1, puts...) }
	for _, c := range []struct {
		name     string
		old, new []result.Result
		want     string // ratio, interval and word, or why there is none
		leftOut  int
	}{
		{"a drifting machine", x(10, 20, 30, 40, 50, 60), x(8, 16, 24, 32, 40, 48), "0.80x 0.80–0.80 worse", 0},
		{"the same in separate runs", x(10, 20, 30, 40, 50, 60), another(x(8, 16, 24, 32, 40, 48)), "0.80x 0.32–2.00 noise", 0},
		{"separate runs", x(1, 2, 3, 4, 5, 6), another(x(7, 8, 9, 10, 11, 12)), "2.71x 1.67–7.00 better", 0},
		// The critical value of the U test for six and six at 5 % is 5.
		{"U is 5", x(1, 2, 3, 4, 5, 11.5), another(x(7, 8, 9, 10, 11, 12)), "2.71x 1.04–7.00 better", 0},
		{"U is 6", x(1, 2, 3, 4, 5, 13), another(x(7, 8, 9, 10, 11, 12)), "2.71x 0.92–7.00 noise", 0},
		{"equal", x(5, 5, 5, 5, 5, 5), x(5, 5, 5, 5, 5, 5), "1.00x 1.00–1.00 noise", 0},
		{"slight", x(500, 500, 500, 500, 500, 500), x(501, 501, 501, 501, 501, 501), "1.00x 1.002–1.002 better", 0},
		{"five rounds", x(1, 1, 1, 1, 1), x(2, 2, 2, 2, 2, 2), "2.00x too few rounds to tell a difference from noise: 5, want at least 6", 0},
		{"a disturbed baseline", disturb(x(5, 5, 10, 10, 10, 10), 1, 2), another(x(8, 8, 8, 8, 8, 8)), "0.80x 0.80–0.80 worse", 2},
		{"half of it", disturb(x(5, 5, 5, 10, 10, 10), 1, 2, 3), another(x(8, 8, 8, 8, 8, 8)),
			"1.07x the machine was disturbed in 3 of 6 rounds, want at least 4 undisturbed rounds", 0},
		{"disturbed pairs", disturb(x(5, 10, 10, 10, 10, 10, 10, 10), 1), disturb(x(8, 4, 8, 8, 8, 8, 8, 8), 2), "0.80x 0.80–0.80 worse", 2},
		{"too few to leave one out", disturb(x(5, 10, 10, 10, 10, 10), 1), x(8, 8, 8, 8, 8, 8), "0.80x 0.80–1.25 noise", 0},
		{"a busy machine", disturb(x(9, 5, 9, 5, 9, 5), 1, 2, 3, 4, 5, 6), disturb(x(18, 10, 18, 10, 18, 10), 1, 2, 3, 4, 5, 6), "2.00x 2.00–2.00 better", 0},
		{"one side disturbed", disturb(x(8, 8, 8, 8, 8, 8), 1, 2, 3, 4, 5, 6), x(8, 8, 8, 8, 8, 8),
			"1.00x one side alone was disturbed in 6 of 6 rounds, want at least 6 undisturbed rounds", 0},
	} {
		v := Judge(&Figures()[0], &result.Groups(c.old)[0], &result.Groups(c.new)[0])
		got := strings.Join(strings.Fields(ratioText(v.Ratio)+" "+v.Range()+" "+v.Word+v.Why), " ")
		if got != c.want || v.LeftOut != c.leftOut || v.Paired != (c.new[0].Run == "") {
			t.Errorf("%s: %s, %d left out, paired %t; want %s, %d", c.name, got, v.LeftOut, v.Paired, c.want, c.leftOut)
		}
	}
	if s := side([]float64{3, 1, 2}); s != (Side{2, 1, 3, 3}) || s.spread() != "±50 %" || side([]float64{0, 0}).spread() != "" {
		t.Errorf("the side is %+v", s)
	}
}

// TestHostWithQuota: a host that throttles the busier side in every round must not prevent a
// verdict for good.
func TestHostWithQuota(t *testing.T) {
	using := func(putPerS, cores float64, d result.Disturbance) []result.Result {
		all := changed(steady("x", 1, putPerS), func(r *result.Result) {
			r.CPU, r.Counted, r.Machine.Cores, r.Disturbance = cores, 1, 2, &d
		})
		result.FindDisturbed(all)
		return all
	}
	gate := func(new []result.Result) Gate {
		return FailAbove([]Source{{"a", using(100, 0.8, result.Disturbance{})}, {"b", new}}, 5, false)
	}
	stolen, shared := result.Disturbance{Stolen: 0.06}, result.Disturbance{Stolen: 0.06, Others: new(1.0)}
	wantGate(t, "the busier side", gate(using(50, 1.1, stolen)), Failed, "B: put/s 50, ", "B: p99 ")
	oneSided := []string{"B: put/s: one side alone", "B: p99: one side alone"}
	wantGate(t, "no busier", gate(using(50, 0.8, stolen)), Undecided, oneSided...)
	wantGate(t, "other programs too", gate(using(50, 1.1, shared)), Undecided, oneSided...)
}

// TestWords: fewer writes are worse, a shorter latency is better, and neither is good where a
// figure tells how something works.
func TestWords(t *testing.T) {
	for better, want := range map[Better][2]string{More: {"worse", "better"}, Less: {"better", "worse"}, Neither: {"lower", "higher"}} {
		if got := better.labels(); got != want {
			t.Errorf("%d: %q, want %q", better, got, want)
		}
	}
}

func TestShare(t *testing.T) {
	a := Source{"a", slices.Concat(rounds("x", 1, 10, 11), rounds("x", 2, 20), rounds("y", 1, 5))}
	b := Source{"b", slices.Concat(rounds("x", 2, 22), rounds("x", 1, 12), rounds("z", 1, 1))}
	c := Source{"c", rounds("z", 1, 2)}
	all := share([]Source{a, b, c}, nil)
	if len(all) != 4 || !slices.Equal(all[0].In, []int{0, 1}) || all[0].Groups[0].Key.Clients != 1 || len(all[0].Groups[0].Rounds) != 2 ||
		all[0].Groups[1].Rounds[0].PutPerS != 12 || all[1].Groups[1].Rounds[0].PutPerS != 22 {
		t.Errorf("shared: %+v", all)
	}
	if !slices.Equal(all[2].In, []int{0}) || all[2].Groups[0].Key.Target != "y" || !slices.Equal(all[3].In, []int{1, 2}) || all[3].Groups[1].Rounds[0].PutPerS != 2 {
		t.Errorf("shared by some: %+v", all)
	}
	within := Targets(a.Results)
	if len(within) != 2 || within[0].Name != "x" || len(within[0].Results) != 3 || within[1].Name != "y" {
		t.Fatalf("targets: %+v", within)
	}
	all, _ = Cases(within)
	if len(all) != 2 || all[0].Groups[1].Key.Target != "y" || !slices.Equal(all[1].In, []int{0}) {
		t.Errorf("within: %+v", all)
	}
}

// What writes the log is compared like a version, unless a file has the same scenario with both.
func TestShareOfBackends(t *testing.T) {
	with := func(backend string, perS float64) result.Result {
		r := rounds("x", 1, perS)[0]
		r.WALBackend = backend
		return r
	}
	old := Source{"old", []result.Result{with("tidwall", 10)}}
	if all := share([]Source{old, {"new", []result.Result{with("direct", 20)}}}, nil); len(all) != 1 || all[0].Groups[1].Rounds[0].PutPerS != 20 {
		t.Errorf("one backend each: %+v", all)
	}
	all := share([]Source{old, {"both", []result.Result{with("direct", 20), with("tidwall", 11)}}}, nil)
	if len(all) != 2 || all[0].Groups[1].Rounds[0].PutPerS != 11 || all[1].Groups[0].Key.WALBackend != "direct" {
		t.Errorf("both in one file: %+v", all)
	}
}

// steady returns six rounds that vary a little around a rate.
func steady(target string, clients int, puts float64) []result.Result {
	return rounds(target, clients, puts, 1.01*puts, 0.99*puts, 1.02*puts, 0.98*puts, puts)
}

// changed changes each result.
func changed(results []result.Result, change func(*result.Result)) []result.Result {
	for i := range results {
		change(&results[i])
	}
	return results
}

// wantGate checks the outcome of a gate, and the lines of the checks that have it.
func wantGate(t *testing.T, name string, g Gate, outcome Outcome, begins ...string) {
	t.Helper()
	lines := g.Lines(outcome)
	if g.Outcome() != outcome || outcome != Passed && !slices.EqualFunc(lines, begins, strings.HasPrefix) {
		t.Errorf("%s: %s, %q, want %v and %q", name, g.Tally(), g.Lines(g.Outcome()), outcome, begins)
	}
}

func TestFailAbove(t *testing.T) {
	x := func(puts float64) []result.Result { return steady("x", 1, puts) }
	reading := func(perS, p99 float64) []result.Result {
		return changed(x(100), func(r *result.Result) {
			r.ReadRatio, r.Reads = 0.5, &result.Reads{PerS: perS, Latency: result.Latency{P99: p99}}
		})
	}
	nothing := func(r *result.Result) { r.PutPerS, r.Latency = 0, result.Latency{} }
	deadline := func(r *result.Result) { r.Deadline, r.Rate = 1e9, 1000 }
	unsafe := disturb(x(100), 2)
	unsafe[1].Safety = &result.Safety{Reasons: []string{"lost"}}
	for _, c := range []struct {
		name     string
		percent  float64
		old, new []result.Result
		outcome  Outcome
		lines    []string
	}{
		{"slower", 5, x(100), x(90), Failed, []string{
			"B: put/s 90, A 100 (-10.0 %, interval -10.0 % to -10.0 %): x, 1 client, payload 0 B", "B: p99 11.1 ms, A 10.0 ms (+11.1 %, "}},
		{"each figure by itself", 10.5, x(100), x(90), Failed, []string{"B: p99 "}},
		{"allowed", 11.5, x(100), x(90), Passed, nil},
		{"faster", 0, x(100), x(150), Passed, nil},
		{"noisy", 5, x(100), rounds("x", 1, 80, 140, 120, 139, 100, 138), Undecided, []string{
			"B: put/s 129, A 100 (+28.7 %, interval -12.7 % to +38.4 %); needs about 18 rounds: x, ", "B: p99 "}},
		{"three rounds", 5, x(100), x(100)[:3], Undecided, []string{"B: put/s: too few rounds", "B: p99: too few rounds"}},
		{"few operations", 5, x(100), changed(x(100), func(r *result.Result) { r.Ops = 999 }), Undecided, []string{"B: p99: fewer than 10 operations"}},
		{"reads", 5, reading(1000, 10), reading(500, 30), Failed, []string{"B: read/s ", "B: read p99 "}},
		{"no read was answered", 5, reading(1000, 10), reading(0, 0), Failed, []string{"B: read/s 0, ", "B: read p99 never, "}},
		{"a missing scenario", 5, append(x(100), steady("x", 2, 100)...), x(100), Undecided, []string{"B: lacks this scenario of A: x, 2 clients"}},
		{"another in its place", 5, x(100), steady("x", 2, 100), Undecided, []string{"B: lacks this scenario of A (to gate one setting"}},
		{"a new scenario", 5, x(100), append(x(100), steady("x", 2, 1)...), Passed, nil},
		{"unsafe in a disturbed round", 5, x(100), unsafe, Failed, []string{"B: SAFETY CHECK FAILED: x, 1 client, payload 0 B, round 2: lost"}},
		{"an unsafe baseline", 5, unsafe, x(100), Failed, []string{"A: SAFETY CHECK FAILED"}},
		{"unsafe and new", 5, steady("x", 2, 1), append(steady("x", 2, 1), unsafe...), Failed, []string{"B: SAFETY CHECK FAILED"}},
		{"0 put/s", 1000, x(100), changed(x(100), nothing), Failed, []string{"B: 0 put/s in round 1: x, "}},
		{"a baseline of 0 put/s", 5, changed(x(100), nothing), x(100), Failed, []string{"A: 0 put/s in round 1"}},
		{"all too late", 5, changed(x(100), deadline), changed(changed(x(100), nothing), deadline), Failed, []string{"B: put/s 0, ", "B: p99 never, "}},
		{"no longer too late", 5, changed(changed(x(100), nothing), deadline), changed(x(100), deadline), Passed, nil},
		{"both too late", 5, changed(changed(x(1), nothing), deadline), changed(changed(x(1), nothing), deadline), Undecided, []string{"B: put/s: 0 on both sides"}},
	} {
		wantGate(t, c.name, FailAbove([]Source{{"a", c.old}, {"b", c.new}}, c.percent, false), c.outcome, c.lines...)
	}
	wantGate(t, "parts of a file", FailAbove(Parts(append(x(100), steady("x", 2, 100)...)), 5, true), Passed)
	// Scenarios that only later sources share have no baseline.
	three := []Source{{"a", steady("y", 1, 100)}, {"b", x(100)}, {"c", x(50)}}
	wantGate(t, "three sources", FailAbove(three, 5, false), Undecided, "B: lacks ", "C: lacks ")
}

// TestOneSettingDiffers: it is compared, between files and within one, and named.
func TestOneSettingDiffers(t *testing.T) {
	with := func(change func(*result.Key), perS float64) []result.Result {
		list := rounds("x", 4, perS, perS)
		for i := range list {
			list[i].Net, list[i].Inflight, list[i].Store, list[i].WALBackend = "tcp", 1, "wal", "direct"
			change(&list[i].Key)
		}
		return list
	}
	plain := with(func(*result.Key) {}, 100)
	for name, c := range map[string]struct {
		change    func(*result.Key)
		told, one string
	}{
		"net":      {func(k *result.Key) { k.Net = "tls" }, "B differs in net: tls, A tcp.", "net tls"},
		"inflight": {func(k *result.Key) { k.Inflight = 16 }, "B differs in writes in flight: 16, A 1.", "16 in flight each"},
		"store":    {func(k *result.Key) { k.Store, k.WALBackend = "memory", "" }, "B differs in store: memory, A wal.", "store memory"},
		"rate":     {func(k *result.Key) { k.Rate, k.Arrivals = 100, "poisson" }, "B differs in rate: 100, A –.", "100 put/s due"},
	} {
		other := with(c.change, 200)
		var out bytes.Buffer
		if err := Compare(&out, []Source{{"a", plain}, {"b", other}}); err != nil || !strings.Contains(out.String(), c.told+"\n") || !strings.Contains(out.String(), "2.00x") {
			t.Errorf("%s: %v\n%s", name, err, out.String())
		}
		parts := Parts(slices.Concat(plain, other))
		if len(parts) != 2 || parts[1].Name != c.one {
			t.Fatalf("%s within a file: %+v", name, parts)
		}
		out.Reset()
		if err := Compare(&out, parts); err != nil || !strings.Contains(out.String(), "B  "+c.one+"\n") || !strings.Contains(out.String(), "2.00x") {
			t.Errorf("%s within a file: %v\n%s", name, err, out.String())
		}
	}
	two := with(func(k *result.Key) { k.Net, k.Inflight = "tls", 16 }, 100)
	if err := Compare(io.Discard, []Source{{"a", plain}, {"b", two}}); !errors.Is(err, ErrNothingShared) {
		t.Errorf("two settings: %v", err)
	}
	if parts := Parts(slices.Concat(plain, two)); len(parts) != 1 {
		t.Errorf("two settings within a file: %+v", parts)
	}
}
