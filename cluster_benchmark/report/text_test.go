package report

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func sample(target string, clients int, puts float64) result.Result {
	r := result.Result{
		Schema: 1, Profile: "quick", Build: result.Build{Version: "v1", Commit: "0123456789abcdef", Go: "go1"},
		Machine: result.Machine{CPU: "cpu", Cores: 2, Kernel: "6", Filesystem: "ext4"}, Round: 1,
		Key:      result.Key{Target: target, Nodes: 3, Clients: clients, Inflight: 1, Batch: 1, Payload: 128, Store: "wal", Net: "tcp"},
		Duration: 10, Ops: uint64(puts) * 10, PutPerS: puts, GOGC: 400,
		Latency: result.Latency{Mean: 250, P50: 200.4, P90: 999.6, P99: 1234, P999: 54321, P9999: 999_900, Max: 1_500_000},
		CPU:     15, WALSyncs: 20_000, EntriesPerFrame: 61.25,
	}
	if target == "millrace" {
		r.Safety = &result.Safety{Acknowledged: r.Ops, OK: true}
		r.Ratios = map[string]float64{"ceiling-disk": 0.456, "ceiling-handoff": 0.1}
	}
	return r
}

// fields returns the words of the line that starts with a word.
func fields(t *testing.T, text, first string) string {
	t.Helper()
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 0 && f[0] == first {
			return strings.Join(f, " ")
		}
	}
	t.Fatalf("no line starts with %q in\n%s", first, text)
	return ""
}

func TestTable(t *testing.T) {
	results := []result.Result{sample("millrace", 256, 412_345.6), sample("ceiling-disk", 256, 1_000_000)}
	var out bytes.Buffer
	Print(&out, results, true)
	text := out.String()
	for first, want := range map[string]string{
		"put/s":        "put/s mean p50 p90 p99 p99.9 p99.99 max cpu/put",
		"millrace":     "millrace 412,000 250 µs 200 µs 1.00 ms 1.23 ms 54.3 ms 1.00 s 1.50 s 3.64 µs",
		"ceiling-disk": "ceiling-disk 1,000,000 250 µs 200 µs 1.00 ms 1.23 ms 54.3 ms 1.00 s 1.50 s 1.50 µs",
		"quick:":       "quick: millrace, ceiling-disk, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B",
		"Safety:":      "Safety: 4,123,450 acknowledged writes, warm-up included: every node has applied each of them once, in the same order (1 check).",
	} {
		if got := fields(t, text, first); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	for _, want := range []string{"\n              vs handoff  vs disk  entries/frame  syncs/s  cpu cores  cpu/put\n", "\nmillrace            0.10     0.46           61.2    2,000       1.50  3.64 µs\n", "v1, 0123456789ab, go1, cpu, 2 cores, 6, ext4"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// TestFirstTable: without the flag for more, it is short enough for a newcomer, and says what a
// ceiling is.
func TestFirstTable(t *testing.T) {
	var out bytes.Buffer
	results := []result.Result{sample("millrace", 256, 1000), sample("ceiling-disk", 256, 1000)}
	results[0].Absent = []string{"openraft: no cargo", "etcd: panic"}
	Print(&out, results, false)
	if got := fields(t, out.String(), "put/s"); got != "put/s p50 p99 p99.9 max cpu/put" {
		t.Errorf("the columns are %s", got)
	}
	for _, want := range []string{"\nCeilings have no Raft: ", "\nClients ran in the leader's process", "\nNot measured:\n    openraft: no cargo\n    etcd: panic\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "entries/frame") {
		t.Errorf("more tables in\n%s", out.String())
	}
}

func TestTableSaysWhatIsWrong(t *testing.T) {
	bad, invalid := sample("millrace", 256, 1000), sample("millrace", 1, 1000)
	bad.Safety = &result.Safety{Reasons: []string{"node 2: put 7 of client 3 was acknowledged and is not applied"}}
	bad.Errors, bad.FirstError, bad.Interrupted = 3, "busy", true
	invalid.Invalid, invalid.Round = "above its ceiling", 2
	var out bytes.Buffer
	Print(&out, []result.Result{bad, invalid}, true)
	for _, want := range []string{
		"SAFETY CHECK FAILED: millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B, round 1\n    node 2: put 7 of client 3",
		"INVALID: millrace, 3 nodes, store wal, net tcp, 1 client, 1 in flight each, batch 1, payload 128 B, round 2\n    above its ceiling",
		"3 writes failed, first error: busy", "interrupted after 10.0 s", "Medians over 2 rounds; max is the highest of any round.",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "Safety:") {
		t.Errorf("claims safety in\n%s", out.String())
	}
}

// TestWhatTheLatencyLeavesOut: puts that failed are counted, and their clients' wait for a leader
// is said not to be measured.
func TestWhatTheLatencyLeavesOut(t *testing.T) {
	var results []result.Result
	for round, failed := range []uint64{0, 300, 1200} {
		closed := sample("millrace", 256, 1000)
		closed.Round, closed.Errors, closed.FirstError = round+1, failed, fmt.Sprint("lost ", failed)
		open := closed
		open.Rate = 5000
		results = append(results, closed, open)
	}
	var got []string
	notes := Notes(Source{Results: results})
	for _, one := range notes[0].Of {
		got = append(got, one.Text)
	}
	want := []string{"millrace, no fixed rate, rounds 2–3: in round 3, 1,200 writes failed, first error: lost 1200",
		"millrace, 5,000 put/s due, rounds 2–3: in round 3, 1,200 writes failed, first error: lost 1200"}
	if len(notes) != 1 || !strings.HasPrefix(notes[0].Text, "Not included in the latency: ") || !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %q", notes, want)
	}
}

// TestSafetyThatIsNotProven: what did not finish is not shown as what was lost, nor as safe.
func TestSafetyThatIsNotProven(t *testing.T) {
	r := sample("millrace", 256, 1000)
	r.Safety = &result.Safety{Unproven: []string{"did not finish: node 1: disk full", "node 2 applied up to index 7, node 1 up to 9"}}
	var out bytes.Buffer
	Print(&out, []result.Result{r, sample("millrace", 1, 1000)}, true)
	want := "SAFETY NOT PROVEN: millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B, round 1\n" +
		"    did not finish: node 1: disk full\n    node 2 applied up to index 7, node 1 up to 9\n"
	if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "FAILED") || strings.Contains(text, "Safety:") {
		t.Errorf("no %q, or more than that, in\n%s", want, text)
	}
	if got := r.Problem(); got != strings.Replace(want[:strings.Index(want, "\n    node 2")], "\n    ", ": ", 1) {
		t.Errorf("in one line: %q", got)
	}
	if fine := sample("millrace", 1, 1000); fine.Problem() != "" {
		t.Errorf("a problem where there is none: %q", fine.Problem())
	}
}

// TestOpenLoop: the rate stands among the conditions, how late the generator was among the figures;
// and what kept puts waiting is said.
func TestOpenLoop(t *testing.T) {
	at := func(rate float64, g result.Generator) result.Result {
		r := sample("millrace", 256, 900)
		r.Rate, r.Arrivals, r.Generator = rate, "poisson", &g
		return r
	}
	closed := sample("millrace", 256, 1000)
	var out bytes.Buffer
	Print(&out, []result.Result{at(1000, result.Generator{Offered: 10_000, Late99: 80, Waited: 99}), at(2000, result.Generator{Offered: 20_000, Late99: 310, Waited: 6000, Unissued: 1500})}, true)
	text := out.String()
	for first, want := range map[string]string{
		"quick:": "quick: millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B, poisson arrivals",
		"put/s":  "put/s mean p50 p90 p99 p99.9 p99.99 max",
		"1,000":  "1,000 put/s due 900 250 µs 200 µs 1.00 ms 1.23 ms 54.3 ms – 1.50 s",
	} {
		if got := fields(t, text, first); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	for _, want := range []string{
		"  vs handoff  vs disk  late p99  entries/frame  syncs/s  cpu cores  cpu/put\n", "\n1,000 put/s due        0.10     0.46   80.0 µs           61.2    2,000       1.50  1.67 ms\n",
		"\nWrites that had to wait for a free client: the target was saturated, or there were too few clients:\n    millrace, 2,000 put/s due: 30 %\n",
		"\nWrites never issued; their latency counts only the time that they had waited by the end:\n    millrace, 2,000 put/s due: 1,500\n",
		"kept this machine busy:\n    millrace, 2,000 put/s due: 310 µs of 1.23 ms\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if strings.Contains(text, "    millrace, 1,000 put/s due") {
		t.Errorf("something is said of the lower rate in\n%s", text)
	}
	out.Reset()
	Print(&out, []result.Result{closed}, true)
	if strings.Contains(out.String(), "due") || strings.Contains(out.String(), "arrivals") || strings.Contains(out.String(), "late") {
		t.Errorf("a closed loop speaks of rates:\n%s", out.String())
	}
}

func TestFigures(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 999: "999", 1000: "1,000", 1234567.8: "1,234,568"} {
		if got := setting.Count(v); got != want {
			t.Errorf("count(%v) is %q, want %q", v, got, want)
		}
	}
	for v, want := range map[float64]string{0: "0 µs", 9.876: "9.88 µs", 98.76: "98.8 µs", 2e6: "2.00 s", 3.6e9: "3,600 s"} {
		if got := latency(v); got != want {
			t.Errorf("latency(%v) is %q, want %q", v, got, want)
		}
	}
}

// TestNumbers: thousands are told apart wherever a number stands, and a unit is that of the rounded
// number.
func TestNumbers(t *testing.T) {
	for _, c := range [][2]string{
		{significant(0.123), "0.12"}, {significant(45.67), "45.7"}, {significant(1002), "1,002"}, {significant(14671.6), "14,672"},
		{latency(999.4), "999 µs"}, {latency(999.6), "1.00 ms"}, {latency(999_600), "1.00 s"}, {latency(4.5e9), "4,500 s"},
		{setting.Plural(1, "client"), "1 client"}, {setting.Plural(2000, "client"), "2,000 clients"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
	for clients, want := range map[int]string{1: "millrace, 1 node, store wal, net tcp, 1 client, ", 64: "millrace, 1 node, store wal, net tcp, 64 clients, "} {
		r := sample("millrace", clients, 1)
		r.Nodes = 1
		if got := r.Key.String(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q at its beginning", got, want)
		}
	}
}

// TestLongRemarks: a terminal shows the beginning of what is true of many scenarios.
func TestLongRemarks(t *testing.T) {
	var all []result.Result
	for clients := range distinctMax + 2 {
		r := sample("millrace", clients+1, 1000)
		r.Disturbed = "other programs used 1.7 of 2 cores"
		all = append(all, r)
	}
	var out bytes.Buffer
	notes(&out, all, tails())
	if text := out.String(); strings.Count(text, "other programs") != distinctMax || !strings.Contains(text, "\n    and 2 more\n") {
		t.Errorf("of ten scenarios it is said\n%s", text)
	}
}

// TestRatiosBetweenTargets: each target is compared with the engine in the same scenario and round,
// whichever came first. A p99 that five of 500 writes decide has no ratio.
func TestRatiosBetweenTargets(t *testing.T) {
	etcd := changed(sixRounds("etcd", 0.5), func(r *result.Result) { r.WALBackend = "etcd" })
	results := append(slices.Concat(etcd, sixRounds("millrace", 1)), sample("millrace", 1, 100), sample("etcd", 1, 50), sample("etcd", 64, 900))
	var out bytes.Buffer
	Print(&out, results, false)
	text := strings.Join(strings.Fields(strings.ReplaceAll(out.String(), "─", "")), " ")
	for _, want := range []string{
		"put/s spread p50 p99 p99.9 max cpu/put etcd, 256 clients 51,300 ±2 % 200 µs 2.41 ms 54.3 ms 1.50 s 29.3 µs ",
		"ratio to millrace put/s p50 p99 etcd, 256 clients 0.50x 0.50–0.50 worse 1.00x 1.00–1.00 noise 2.00x 2.00–2.00 worse " +
			"etcd, 1 client 0.50x 1.00x – A ratio above 1 means ",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

// A ratio to a ceiling that is said to be left out must not appear as its inverse.
func TestRatioLeftOutIsNotPrinted(t *testing.T) {
	results := []result.Result{sample("millrace", 256, 2000), sample("ceiling-disk", 256, 1000), sample("ceiling-handoff", 256, 8000)}
	result.SetCeilings(results)
	results[0].Recheck("ceiling-disk", 1.9)
	var out bytes.Buffer
	Print(&out, results, false)
	_, ratios, _ := strings.Cut(out.String(), "ratio to millrace")
	for first, want := range map[string]string{"ceiling-disk": " – 1.00x 1.00x", "ceiling-handoff": " 4.00x 1.00x 1.00x"} {
		if got := fields(t, ratios, first); got != first+want {
			t.Errorf("got %q, want %q", got, first+want)
		}
	}
}

func TestHeadingDoesNotMislead(t *testing.T) {
	for _, c := range []struct{ backend, writeAt, want, unwanted string }{
		{"direct", "", "store wal", "direct"},
		{"tidwall", "", "wal-backend tidwall", "direct"},
		{"direct", "follower", "Clients ran in one process with all nodes.", "leader's"},
	} {
		var out bytes.Buffer
		r := sample("millrace", 256, 1000)
		r.Store, r.WALBackend, r.WriteAt = "wal", c.backend, c.writeAt
		Print(&out, []result.Result{r}, false)
		if !strings.Contains(out.String(), c.want) || strings.Contains(out.String(), c.unwanted) {
			t.Errorf("want %q and no %q in\n%s", c.want, c.unwanted, &out)
		}
	}
}

func TestCompressionOfRepeatedPayloadsHasAWarning(t *testing.T) {
	for settings, want := range map[[2]string]bool{{"s2", ""}: true, {"s2", "json"}: false, {"", ""}: false} {
		r := sample("millrace", 1, 1000)
		r.Compression, r.Content = settings[0], settings[1]
		s := Source{Results: []result.Result{r}}
		for _, text := range []string{printedText(s.Results), written(t, s), comparisonText(t, s, s)} {
			if strings.Contains(text, "--content json") != want {
				t.Errorf("with %q, want a warning: %v", settings, want)
			}
		}
	}
}
