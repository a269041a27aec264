package report

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestCompare(t *testing.T) {
	before := []result.Result{sample("millrace", 256, 100_000), sample("millrace", 1, 900)}
	after := []result.Result{sample("millrace", 256, 150_000), sample("millrace", 256, 250_000), sample("millrace", 64, 900)}
	after[1].Round, after[0].Latency.P99, after[1].Latency.P99 = 2, 617, 617
	after[0].Machine.Cores, after[1].Machine.Cores, after[2].Machine.Cores = 4, 4, 4
	after[0].GOGC, after[2].GOGC, after[0].GOMAXPROCS = 100, 100, 4
	for i := range after {
		after[i].WALPrepared, after[i].SnapshotInterval = 64<<20, 32<<20
	}
	after[0].Duration, after[1].Interrupted, after[1].Duration = 5, true, 3.21
	after[0].Run, after[1].Run, after[2].Run = "new", "new", "new"
	after[1].Safety = &result.Safety{Reasons: []string{"node 2: lost"}}
	var out bytes.Buffer
	if err := Compare(&out, []Source{{Name: "old.jsonl", Results: before}, {Name: "new.jsonl", Results: after}}); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	for first, want := range map[string]string{
		"A":         "A old.jsonl",
		"put/s":     "put/s 100,000 200,000 ±25 % 2.00x",
		"p99":       "p99 1.23 ms 617 µs ±0 % 0.50x",
		"rounds":    "rounds 1 2",
		"millrace,": "millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B",
	} {
		if got := fields(t, text, first); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	for _, want := range []string{
		"B  new.jsonl", "B differs in cores: 4, A 2.", "B differs in GOGC: 100, 400, A 400.", "B differs in wal prepared: 64 MiB, A –.",
		"B differs in snapshot interval: 32 MiB, A –.", "B differs in GOMAXPROCS: 4, A –.", "B differs in duration: 5 s, 10 s, A 10 s.",
		"    B: millrace, 256 clients, round 2: interrupted after 3.2 s\n",
		"No verdict: too few rounds to tell a difference from noise: 1, want at least 6.",
		"B can't be used: SAFETY CHECK FAILED: millrace, 3 nodes, store wal, net tcp, 256 clients, 1 in flight each, batch 1, payload 128 B, round 2: node 2: lost.",
		"Only in A: millrace, 3 nodes, store wal, net tcp, 1 client", "Only in B: millrace, 3 nodes, store wal, net tcp, 64 clients",
	} {
		if strings.Count(text, want) != 1 {
			t.Errorf("%d times %q in\n%s", strings.Count(text, want), want, text)
		}
	}
	for _, unwanted := range []string{"Intervals", "better", "worse"} {
		if strings.Contains(text, unwanted) {
			t.Errorf("%q without enough rounds in\n%s", unwanted, text)
		}
	}
	out.Reset()
	same := []Source{{Name: "a", Results: before}, {Name: "b", Results: before}}
	if err := Compare(&out, same); err != nil || strings.Contains(out.String(), "differs") || strings.Contains(out.String(), "early") {
		t.Errorf("a result differs from itself: %v\n%s", err, out.String())
	}
	after[0].Net = "tls" // which makes two settings that differ
	apart := []Source{{Name: "a", Results: before[1:]}, {Name: "b", Results: after[:1]}}
	if err := Compare(&out, apart); !errors.Is(err, ErrNothingShared) {
		t.Errorf("nothing shared: %v", err)
	}
}

// TestCompareGOMAXPROCS: results that differ in it are compared, whether it was set or is the
// machine's, and the difference is named once.
func TestCompareGOMAXPROCS(t *testing.T) {
	old, set := sample("millrace", 64, 1000), sample("millrace", 64, 2000)
	old.GOMAXPROCS, set.GOMAXPROCS, set.Procs = 2, 1, 1
	nodes := set
	nodes.GOMAXPROCS, old.Processes, nodes.Processes = 2, true, true
	for _, new := range []result.Result{set, nodes} {
		old.Processes = new.Processes
		var out bytes.Buffer
		if err := Compare(&out, []Source{{Name: "old", Results: []result.Result{old}}, {Name: "new", Results: []result.Result{new}}}); err != nil {
			t.Fatal(err)
		}
		_, belowAnswer, _ := strings.Cut(out.String(), "\n")
		if strings.Count(belowAnswer, "GOMAXPROCS") != 1 || !strings.Contains(out.String(), "B differs in GOMAXPROCS: 1, A 2.\n") || !strings.Contains(out.String(), "2.00x") {
			t.Errorf("the comparison is\n%s", out.String())
		}
	}
	both := Parts([]result.Result{old, nodes})
	if len(both) != 2 || both[1].Name != "GOMAXPROCS 1" || both[0].Name != "GOMAXPROCS by default" {
		t.Errorf("the parts of a file are %+v", both)
	}
}

// TestCompareGroups: results with different numbers of groups are compared. A single group is named
// only beside others.
func TestCompareGroups(t *testing.T) {
	one, many := sample("millrace", 64, 1000), sample("millrace", 64, 2000)
	one.Groups, many.Groups = 1, 16
	for _, c := range []struct {
		new  result.Result
		want string
	}{{one, ""}, {many, "B differs in groups: 16, A 1.\n"}} {
		var out bytes.Buffer
		if err := Compare(&out, []Source{{Name: "old", Results: []result.Result{one}}, {Name: "new", Results: []result.Result{c.new}}}); err != nil {
			t.Fatal(err)
		}
		if named := strings.Contains(out.String(), "group"); named != (c.want != "") || !strings.Contains(out.String(), c.want) {
			t.Errorf("want %q, the comparison is\n%s", c.want, out.String())
		}
	}
	both := Parts([]result.Result{one, many})
	if len(both) != 2 || both[0].Name != "1 group" || both[1].Name != "16 groups" {
		t.Errorf("the parts of a file are %+v", both)
	}
}

// TestCompareWhereNodesRan: a file with both ways is compared by them, for each number of clients.
func TestCompareWhereNodesRan(t *testing.T) {
	var results []result.Result
	for _, clients := range []int{1, 64} {
		one, apart := sample("millrace", clients, 1000), sample("millrace", clients, 500)
		apart.Processes = true
		results = append(results, one, apart)
	}
	parts := Parts(results)
	var out bytes.Buffer
	const head = "\n\nA  one process\nB  a process per node, clients on 1 connection\n"
	if err := Compare(&out, parts); err != nil || !strings.Contains(out.String(), head) || strings.Count(out.String(), "0.50x") != 2 {
		t.Errorf("%v\n%s", err, out.String())
	}
}

// sixRounds makes rounds whose figures are scaled by a factor, with histograms.
func sixRounds(target string, by float64) []result.Result {
	var list []result.Result
	for i := range 6 {
		r := sample(target, 256, by*100_000*(1+0.01*float64(i)))
		r.Round = i + 1
		r.Latency.P99 /= by * (1 + 0.01*float64(i))
		h := hdrhistogram.New(1, 3_600_000_000_000, 3)
		for v := range 10_000 {
			_ = h.RecordValue(int64(float64(100_000+v*v/100) / by))
		}
		r.Histogram = result.Encode(h)
		list = append(list, r)
	}
	return list
}

func TestCompareJudges(t *testing.T) {
	var out bytes.Buffer
	sources := []Source{{Name: "old", Results: sixRounds("millrace", 1)}, {Name: "new", Results: sixRounds("millrace", 2)}}
	if err := Compare(&out, sources); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	for first, want := range map[string]string{
		"put/s":   "put/s 103,000 ±2 % 205,000 ±2 % 2.00x 2.00–2.00 better",
		"p99":     "p99 1.20 ms ±2 % 602 µs ±2 % 0.50x 0.50–0.50 better",
		"p50":     "p50 200 µs ±0 % 200 µs ±0 % 1.00x 1.00–1.00 noise",
		"syncs/s": "syncs/s 2,000 ±0 % 2,000 ±0 % 1.00x 1.00–1.00 noise",
		"99":      "99 % pooled 1.08 ms 540 µs 0.50x",
	} {
		if got := fields(t, text, first); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	_, belowAnswer, _ := strings.Cut(text, "\n")
	for line := range strings.Lines(belowAnswer) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 && !strings.HasPrefix(line, "   ") &&
			!strings.HasPrefix(line, "millrace,") && !strings.HasPrefix(line, "Intervals") && !strings.HasPrefix(line, "A ratio") {
			t.Errorf("%d columns, want 80 at most: %s", n, line)
		}
	}
	out.Reset()
	slow := sixRounds("millrace", 0.5)
	if err := Compare(&out, append(sources, Source{Name: "slow", Results: slow})); err != nil {
		t.Fatal(err)
	}
	if got := fields(t, out.String(), "put/s"); got != "put/s 103,000 ±2 % 205,000 ±2 % 2.00x 2.00–2.00 better 51,300 ±2 % 0.50x 0.50–0.50 worse" {
		t.Errorf("three results: %s", got)
	}
	if !strings.Contains(out.String(), "24 figures were judged separately, so about 1 would show a difference by chance alone.") {
		t.Errorf("nothing of chance in\n%s", out.String())
	}
}

func TestCompareWithin(t *testing.T) {
	peer := sixRounds("etcd", 0.5)
	for i := range peer {
		peer[i].WALBackend, peer[i].Library = "etcd", "go.etcd.io/raft/v3 v3.6.0"
	}
	alone := sample("etcd", 1, 10)
	sources := Targets(append(append(sixRounds("millrace", 1), peer...), alone))
	var out bytes.Buffer
	if err := Compare(&out, sources); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"A  millrace\nB  etcd\n   0001-01-01 00:00, v1, 0123456789ab, go1, cpu",
		"\n3 nodes, store wal, net tcp, 256 clients,", "\nOnly in B: 3 nodes, store wal, net tcp, 1 client,", "\nOther libraries:\n    B: etcd: go.etcd.io/raft/v3 v3.6.0\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	if got := fields(t, out.String(), "put/s"); !strings.HasSuffix(got, "0.50x 0.50–0.50 worse") {
		t.Errorf("targets of a file: %s", got)
	}
}

// recorded makes a group with a histogram of microseconds.
func recorded(us ...int64) result.Group {
	h := hdrhistogram.New(1, 3_600_000_000_000, 3)
	for _, v := range us {
		_ = h.RecordValue(v * 1000)
	}
	return result.Group{Rounds: []result.Result{{Histogram: result.Encode(h)}}}
}

// TestPercentiles: each source has its latency in the row of each percentile that it can tell.
func TestPercentiles(t *testing.T) {
	var a, b []int64
	for i := range 1000 {
		latency := int64(100)
		if i >= 900 {
			latency = 1000
		}
		a, b = append(a, latency), append(b, 100_000)
	}
	var out bytes.Buffer
	percentiles(&out, &Case{In: []int{0, 1, 3}, Groups: []result.Group{recorded(a...), recorded(b...), recorded()}})
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"latency by percentile A B B / A ", " 95 % 1.00 ms 100 ms 99.96x ", " 99.9 % 1.00 ms 100 ms", "100 ms ┤BBBB", "100 µs ┤AAAA"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	if strings.Contains(text, "99.95") {
		t.Errorf("a percentile that 1000 writes don't have:\n%s", out.String())
	}
}

// TestDisturbedMachine: rounds that were measured on one are named.
func TestDisturbedMachine(t *testing.T) {
	old, busy := sixRounds("millrace", 1), sixRounds("millrace", 1)
	busy[1].Disturbed, busy[3].Disturbed = "other programs used 1.0 of 2 cores", "x"
	var out bytes.Buffer
	want := "\n    B: millrace, rounds 2, 4: in round 2, other programs used 1.0 of 2 cores\n"
	if err := Compare(&out, []Source{{Name: "a", Results: old}, {Name: "b", Results: busy}}); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v, no %q in\n%s", err, want, out.String())
	}
	if got := fields(t, out.String(), "put/s"); !strings.Contains(got, "1.00x 1.00–1.00 noise") ||
		!strings.Contains(out.String(), "\nB / A includes 2 disturbed rounds, ") {
		t.Errorf("got %s in\n%s", got, out.String())
	}
}

// TestRatiosNameTheirBase: a scenario that the first source lacks is compared with the first that
// has it.
func TestRatiosNameTheirBase(t *testing.T) {
	var out bytes.Buffer
	if err := Compare(&out, []Source{{"a", steady("y", 2, 100)}, {"b", steady("x", 1, 100)}, {"c", another(steady("x", 1, 50))}}); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.Contains(text, "  C / B  ") || !strings.Contains(text, "\nC / B is between separate runs") || strings.Contains(text, "/ A") {
		t.Errorf("the comparison is\n%s", text)
	}
}

// TestPlaces: tables and comparisons name the machine and build of each node that ran elsewhere.
func TestPlaces(t *testing.T) {
	at := func(host string) []result.Result {
		r := sample("millrace", 1, 1000)
		r.Connect, r.Places = true, []string{"node 1 at " + host, "node 2 at " + host}
		return []result.Result{r, r}
	}
	var table, compared bytes.Buffer
	Print(&table, at("a"), false)
	if want := "\nclients: v1, 0123456789ab, go1, cpu, 2 cores, 6, ext4\nnode 1 at a\nnode 2 at a\n\n"; !strings.Contains(table.String(), want) ||
		strings.Contains(table.String(), "leader's process") {
		t.Errorf("no %q in\n%s", want, table.String())
	}
	err := Compare(&compared, []Source{{"old", at("a")}, {"new", at("b")}})
	if text := compared.String(); err != nil || !strings.Contains(text, "   node 2 at a\nB  new\n") || !strings.Contains(text, "   node 1 at b\n") {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestMaxIsTheHighestRound(t *testing.T) {
	even := func(r *result.Result) { r.Latency.Max = 2e5 }
	old, stalled := edited(judgeable("millrace", 1, 2000, 500), even), edited(judgeable("millrace", 1, 2000, 500), even)
	stalled[2].Latency.Max = 5e6
	text := comparisonText(t, Source{Name: "old", Results: old}, Source{Name: "new", Results: stalled})
	inOrder(t, strings.Join(strings.Fields(text), " "), "median max 200 ms ±0 % 200 ms", "noise max 200 ms 5.00 s 25.00x")
}
