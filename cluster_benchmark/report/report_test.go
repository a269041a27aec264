package report

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// latenciesByUs caches the results of [latenciesFrom], which are expensive and often the same.
var latenciesByUs sync.Map

// latenciesFrom returns a result that has only latencies, from 1 to 1000 times the given
// microseconds. Callers must not change it.
func latenciesFrom(us float64) *result.Result {
	if known, ok := latenciesByUs.Load(us); ok {
		return known.(*result.Result)
	}
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	for i := range 100_000 {
		_ = h.RecordValue(int64(us * 1e3 * math.Pow(1000, float64(i)/100_000)))
	}
	r := &result.Result{Latency: result.NewLatency(h), Histogram: result.Encode(h)}
	stages := map[string]*hdrhistogram.Histogram{}
	for _, name := range []string{"intake", "quorum", "apply", "answer", "wal_sync"} {
		stages[name] = h
	}
	r.SetStages(stages)
	latenciesByUs.Store(us, r)
	return r
}

// measured is a round with so many clients, whose puts took from 1 to 1000 times the given
// microseconds.
func measured(target string, clients, round int, putPerS, us float64) result.Result {
	latencies := latenciesFrom(us)
	r := result.Result{
		Schema: result.Schema, Profile: "a <profile>", Build: result.Build{Version: "v1", Commit: "abc", Go: "go1"},
		Machine: result.Machine{CPU: "a cpu", Cores: 2}, Started: time.Unix(1e9, 0), Round: round,
		Key:     result.Key{Target: target, Nodes: 3, Clients: clients, Inflight: 1, Batch: 1, Payload: 128, Store: "wal", Net: "tcp"},
		PutPerS: putPerS, Ops: 100_000, Duration: 10, Latency: latencies.Latency, Histogram: latencies.Histogram,
		Safety: &result.Safety{OK: true, Acknowledged: 100_000},
	}
	for i := range 10 {
		r.Series = append(r.Series, result.Interval{End: float64(i + 1), Ops: uint64(putPerS) + uint64(i), P50: us, P99: us * 900, Max: us * 1000})
	}
	r.Stages, r.StageHistograms = maps.Clone(latencies.Stages), maps.Clone(latencies.StageHistograms)
	return r
}

func written(t *testing.T, sources ...Source) string {
	t.Helper()
	var out bytes.Buffer
	if err := Write(&out, sources); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestReport(t *testing.T) {
	page := written(t,
		Source{Name: "old.jsonl", Results: []result.Result{measured("millrace", 64, 1, 1000, 10), measured("millrace", 64, 2, 3000, 10), measured("millrace", 256, 1, 123456, 20)}},
		Source{Name: "new.jsonl", Results: []result.Result{measured("millrace", 64, 1, 2000, 10)}})
	for _, want := range []string{
		Mark, "<title>a &lt;profile&gt;: millrace on a cpu, 2 cores</title>", `<b class="letter" data-file="A">A</b> <bdi>millrace</bdi> <small class="settings">64 clients</small>`, `<b class="letter" data-file="B">B</b> <bdi>millrace</bdi> <small class="settings">64 clients</small>`,
		"<b>2,000</b><small>±50 %</small>", "<b>123,000</b>", `style="width:100.0%"`, "add up to the time in the engine", "quorum ends with the first majority", `<b class="letter" data-file="A">A</b> <bdi>old.jsonl</bdi>`, `<b class="letter" data-file="B">B</b> <bdi>new.jsonl</bdi>`,
		`clients</th><td>64, 256</td><td>64</td>`, "400,000 acknowledged writes, warm-up included: every node has applied each of them once, in the same order (4 checks)", "<br>v1, abc, 2001-09-09 01:46 UTC", "Permission is hereby granted, free of charge",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	for _, bad := range []string{"a <profile>", "http://", "<link rel=\"stylesheet", "src=", "ZgotmplZ", "can&#39;t be used"} {
		if strings.Contains(strings.ReplaceAll(page, "github.com/leeoniya/uPlot", ""), bad) {
			t.Errorf("%q is in the page", bad)
		}
	}
}

// inOrder checks that each text is in the page once, behind the previous one.
func inOrder(t *testing.T, page string, texts ...string) {
	t.Helper()
	at := 0
	for _, want := range texts {
		next := strings.Index(page[at:], want)
		if next < 0 || strings.Count(page, want) != 1 {
			t.Fatalf("%s is not there once, behind the section before it", want)
		}
		at += next
	}
}

// TestOrderOfSections: what went wrong comes first, then the answer, its chart and the tables. The
// rest is folded.
func TestOrderOfSections(t *testing.T) {
	good, bad := measured("millrace", 64, 1, 1000, 10), measured("millrace", 64, 1, 1000, 10)
	bad.Invalid, bad.Commit, bad.CPU, bad.Errors = "disturbed", "def", 5, 1
	good.Library, good.Places = "a library", []string{"node 1 at a:1: its cpu"}
	inOrder(t, written(t, Source{"a", []result.Result{good}}, Source{"b", []result.Result{bad}}),
		`role="alert"`, `id="answer"`, `id="curves"`, `id="summary"`, `id="compared"`, `id="time"`, `id="stages"`, `id="work"`,
		`<details><summary id="warnings">`, `<details><summary id="safety">`, `<details><summary id="differences">`,
		"<details><summary>Other libraries", "<details><summary>Nodes", "millrace, node 1 at a:1: its cpu", `<details><summary id="settings">`)
}

// TestFailedSafetyCheckComesFirst: invalid rounds don't push it into the folded part of the list.
func TestFailedSafetyCheckComesFirst(t *testing.T) {
	results := judgeable("millrace", 1, 1000, 900)
	results = append(edited(results, func(r *result.Result) { r.Invalid = "too slow" }), sample("etcd", 1, 1000))
	results[len(results)-1].Safety = &result.Safety{Reasons: []string{"a write is lost"}}
	if first := newPage([]Source{{"f", results}}).Problems[0].Text; !strings.HasPrefix(first, "SAFETY CHECK FAILED") {
		t.Errorf("the first problem is %q", first)
	}
}

func TestMessagesHaveNoDirectories(t *testing.T) {
	r := measured("millrace", 64, 1, 1000, 10)
	r.Absent = []string{"etcd: no program at /home/someone/bin/etcd: 5 put/s and/or more"}
	r.Errors, r.FirstError, r.Invalid = 1, `open "C:\Users\someone\log": full`, "write /home/someone/wal/1.log: full"
	page := written(t, Source{"f", []result.Result{r}})
	if strings.Contains(page, "someone") || !strings.Contains(page, "no program at …/etcd: 5 put/s and/or more") {
		t.Error("the page has a directory, or has lost more than that")
	}
}

// TestEachRatioNamesItsBase: a scenario that the first file lacks is compared with the second.
func TestEachRatioNamesItsBase(t *testing.T) {
	p := newPage([]Source{
		{"a", judgeable("millrace", 1, 1000, 900)},
		{"b", append(judgeable("millrace", 1, 500, 900), judgeable("millrace", 64, 1000, 900)...)},
		{"c", judgeable("millrace", 64, 3000, 900)},
	})
	var got []string
	for _, table := range p.Compared {
		for _, r := range table.Rows {
			c := r.Cells[0]
			got = append(got, strings.Join([]string{table.Title, r.Run.Letter, c.Text, c.Small, c.Word}, " | "))
		}
	}
	want := []string{"Compared with A, a | B | 0.50x | 0.50–0.50 | worse", "Compared with B, b | C | 3.00x | 3.00–3.00 | better"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRoundsAreCounted(t *testing.T) {
	six := judgeable("millrace", 1, 1000, 900)
	for want, results := range map[string][]result.Result{
		"<span>A single round</span>": six[:1], "<span>Medians of 6 rounds</span>": six,
		`<small class="rounds">2 rounds</small>`: append(judgeable("etcd", 1, 1000, 900)[:2], six...),
	} {
		if !strings.Contains(written(t, Source{"f", results}), want) {
			t.Errorf("no %s in the page", want)
		}
	}
}

func TestStageBars(t *testing.T) {
	r := sample("millrace", 1, 1000)
	r.Stages = map[string]result.Latency{"intake": {Mean: 10}, "quorum": {Mean: 80}, "apply": {Mean: 10}, "network": {Mean: 70}}
	inOrder(t, written(t, Source{"f", []result.Result{r}}),
		`<span class="stage s1">quorum</span>`, `<i class="s1" style="width:80.0%" title="quorum 80.0 µs">`, "<b>100 µs</b>")
}

// TestWhatCanNotBeUsedIsSaid: a failed check stands above everything, and its row is marked.
func TestWhatCanNotBeUsedIsSaid(t *testing.T) {
	r := measured("millrace", 64, 1, 1000, 10)
	r.Safety = &result.Safety{Reasons: []string{"node 2: put 7 is <lost>"}}
	ceiling := measured("ceiling-disk", 64, 1, 2000, 10)
	ceiling.Safety = nil
	page := written(t, Source{Name: "f", Results: []result.Result{r, ceiling}})
	for _, want := range []string{`role="alert"`, "SAFETY CHECK FAILED", "put 7 is &lt;lost&gt;</li>", `node 2: put 7 is &lt;lost&gt;">can't be used</small>`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	if strings.Contains(page, "Safety checks") {
		t.Error("claims safety")
	}
	p := newPage([]Source{{"f", []result.Result{r, measured("etcd", 64, 1, 500, 10)}}})
	if c := p.Compared[0].Rows[0].Cells[0]; c.Text != "–" {
		t.Errorf("a ratio of %s to a result that can't be used", c.Text)
	}
}

// TestNotesOfTheTable: what a run says below its table stands in the report, by source.
func TestNotesOfTheTable(t *testing.T) {
	r := measured("millrace", 64, 1, 1000, 10)
	r.Errors, r.FirstError = 1234, "<gone>"
	page := written(t, Source{Name: "a", Results: []result.Result{measured("millrace", 64, 1, 1000, 10)}}, Source{Name: "b", Results: []result.Result{r}})
	for _, want := range []string{"<li>Not included in the latency: failed operations and, in a closed loop, the time that their clients then waited for a node that answers:<ul><li><b class=\"letter\" data-file=\"B\">B</b> ", "1,234 writes failed, first error: &lt;gone&gt;</li>"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	if n := strings.Count(page, "Not included in the latency"); n != 1 {
		t.Errorf("said %d times", n)
	}
}

// TestOpenLoopWarnings: the page says what became of the writes that were due.
func TestOpenLoopWarnings(t *testing.T) {
	r := openLoop("millrace", 3000, 0.5, 100, nil)
	r.Generator.Waited, r.Generator.Unissued = 500, 4321
	inOrder(t, written(t, Source{"f", []result.Result{r}}), "2 warnings", "had to wait for a free client", "<li>millrace: 50 %</li>", "<li>millrace: 4,321</li>")
}

// TestReadsAreListed: runs that read have a table of their own.
func TestReadsAreListed(t *testing.T) {
	r := measured("millrace", 64, 1, 1000, 10)
	if page := written(t, Source{Name: "f", Results: []result.Result{r}}); strings.Contains(page, `id="reads"`) {
		t.Error("reads where there are none")
	}
	r.ReadRatio, r.Read, r.Reads = 0.9, "lease", &result.Reads{Ops: 7654, PerS: 7654, Latency: result.Latency{P50: 123, P99: 4560, Max: 5000}}
	page := written(t, Source{Name: "f", Results: []result.Result{r}})
	if strings.Contains(page, `id="chart-reads"`) {
		t.Error("a chart of nothing")
	}
	for _, want := range []string{`<h2 id="reads">`, "<b>7,650</b>", `<td class="n">123 µs</td>`, `<td class="n">4.56 ms</td>`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
}

// TestSeveralProfiles: the title names all, and the settings say where something was not there.
func TestSeveralProfiles(t *testing.T) {
	plain, event, ceiling := measured("millrace", 64, 1, 1000, 10), measured("millrace", 64, 1, 1000, 10), measured("ceiling-disk", 64, 1, 1000, 10)
	plain.WALBackend, event.WALBackend = "tidwall", "tidwall"
	event.Event, event.Profile, event.Machine.CPU, event.Machine.Cores = "snapshot", "other", "one more", 1
	event.Interrupted = true
	page := written(t, Source{Name: "a", Results: []result.Result{plain, event, ceiling}})
	for _, want := range []string{
		"<h1><bdi>a &lt;profile&gt;, other</bdi></h1>", "millrace, ceiling-disk on a cpu, 2 cores and one more, 1 core</p>", "<dt>event</dt><dd>snapshot</dd>",
		"<dt>wal backend</dt><dd>tidwall</dd>", "Interrupted before the whole duration was measured",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
}

// TestEventsAreListed: each of every round, and the round in the middle has them in its charts.
func TestEventsAreListed(t *testing.T) {
	var results []result.Result
	for round, recovery := range []float64{1500, 0} {
		r := measured("millrace", 64, round+1, 1000, 10)
		r.Event = "leader-kill"
		r.Events = []result.Event{{Kind: "leader-kill", At: 3, Took: 1500, Node: 2, Recovery: recovery, Before: &result.Stretch{PutPerS: 4321, P99: 1}}}
		results = append(results, r)
	}
	page := written(t, Source{Name: "f", Results: results})
	for _, want := range []string{
		`<td class="n">1</td><td class="n">3.0 s</td><td class="n"><b>1.50 s</b></td><td class="n">4,320<small>p99 1.00 µs</small></td>`,
		"leader-kill, node 2, took 1.50 s, not recovered when the measurement ended</td>", `"events":[[3,4.5]]`, "Shaded bands are events",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	if plain := written(t, Source{Name: "f", Results: []result.Result{measured("millrace", 64, 1, 1000, 10)}}); strings.Contains(plain, `id="events"`) || strings.Contains(plain, "bands are") {
		t.Error("events where there are none")
	}
}

// TestResultsWithoutHistograms: what an older build or a ceiling does not have is left out.
func TestResultsWithoutHistograms(t *testing.T) {
	r := measured("millrace", 64, 1, 1000, 10)
	r.Histogram, r.Series, r.Stages, r.StageHistograms = "", nil, nil, nil
	page := written(t, Source{Name: "f", Results: []result.Result{r}})
	if strings.Contains(page, `id="chart-percentiles"`) || strings.Contains(page, `id="stages"`) {
		t.Error("a chart of nothing, or stages that nobody told")
	}
}

func TestCurve(t *testing.T) {
	g := result.Group{Rounds: []result.Result{measured("a", 1, 1, 1, 10), measured("a", 1, 2, 1, 10)}}
	x := newPage([]Source{{Name: "a", Results: g.Rounds}}).Data.Axis
	points := writeCurve(g.Rounds, x)
	for i, p := range points {
		if told := i > 0 && x[i] <= 200_000; told != (p != nil) {
			t.Fatalf("point %d at %g is told: %v", i, x[i], p != nil)
		}
		if p == nil {
			continue
		}
		if want := 10 * math.Pow(1000, 1-1/x[i]); math.Abs(*p-want) > want*0.01 {
			t.Errorf("at %g: %g µs, want %g", x[i], *p, want)
		}
	}
	three := []result.Result{measured("a", 1, 1, 30, 1), measured("a", 1, 2, 10, 1), measured("a", 1, 3, 20, 1)}
	if got := newPage([]Source{{Name: "a", Results: three}}).Data.Runs[0].Ops[0]; got != 20 {
		t.Errorf("the round in the middle has %g put/s, want 20", got)
	}
}

// TestFilesAreToldApart: what is the same in all files stands once, the rest in one table.
func TestFilesAreToldApart(t *testing.T) {
	old, later := measured("millrace", 64, 1, 1000, 10), measured("millrace", 64, 1, 500, 20)
	old.Machine.Memory, old.GOGC = 24<<30, 400
	later.Machine.Memory, later.GOGC, later.WALBackend, later.Event, later.Commit = 24<<30, 0, "tidwall", "snapshot", "<def>"
	page := written(t, Source{Name: "old.jsonl", Results: []result.Result{old}}, Source{Name: "new.jsonl", Results: []result.Result{later}})
	for _, want := range []string{
		"commit</th><td>abc</td><td>&lt;def&gt;</td>", "GOGC</th><td>400</td><td>–</td>", "wal backend</th><td>–</td><td>tidwall</td>", "event</th><td>–</td><td>snapshot</td>",
		"<dt>payload</dt><dd>128 B</dd>", "<dt>memory</dt><dd>24 GiB</dd>", "<dt>duration</dt><dd>10 s</dd>",
	} {
		if strings.Count(page, want) != 1 {
			t.Errorf("%d times in the page: %s", strings.Count(page, want), want)
		}
	}
}

// TestCompared: a report sets files, or the targets of one, side by side as the command compare
// does.
func TestCompared(t *testing.T) {
	engine, other := measured("millrace", 64, 1, 1000, 10), measured("etcd", 64, 1, 1500, 20)
	ceiling := measured("ceiling-disk", 64, 1, 9999, 1)
	within := written(t, Source{Name: "a", Results: []result.Result{ceiling, other, engine}})
	files := written(t, Source{Name: "a", Results: []result.Result{engine}}, Source{Name: "b", Results: []result.Result{engine}})
	for page, list := range map[string][]string{
		within: {"Compared with millrace</h2>", "<bdi>etcd</bdi></span></th><td class=\"n\"><b>1.50x</b>", "missing: too few rounds to tell"},
		files:  {"Compared with A, a</h2>", `<b class="letter" data-file="B">B</b> <bdi>millrace</bdi></span></th><td class="n"><b>1.00x</b>`, "A ratio is the median"},
	} {
		for _, want := range list {
			if !strings.Contains(page, want) {
				t.Errorf("no %s in the page", want)
			}
		}
	}
	disturbed := []result.Result{engine, engine, engine}
	disturbed[2].Round, disturbed[2].Disturbed, disturbed[2].PutPerS = 3, "stolen", 1
	disturbed[1].Round = 2
	page := written(t, Source{Name: "a", Results: disturbed}, Source{Name: "b", Results: []result.Result{engine}})
	if want := "round 3: stolen"; !strings.Contains(page, want) || !strings.Contains(page, "<b>1.00x</b>") {
		t.Errorf("no %q in the page, or a disturbed round changes its figures", want)
	}
	if alone := written(t, Source{Name: "a", Results: []result.Result{engine, ceiling}}); strings.Contains(alone, "Compared with") {
		t.Error("compared with a ceiling")
	}
}

// TestOddResults: what a result does not say is left out, and what no run would say is text, which
// does not break the page.
func TestOddResults(t *testing.T) {
	bare := result.Result{Schema: result.Schema}
	page := written(t, Source{Name: "<f>", Results: []result.Result{bare}})
	for _, want := range []string{"<h1><bdi>Results</bdi></h1>", "on an unknown machine", "<bdi>unnamed</bdi>"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	for _, bad := range []string{"0 nodes", "0 clients", "0 cores", `id="time"`, `id="curves"`, "Compared with", "NaN"} {
		if strings.Contains(page, bad) {
			t.Errorf("%q is in the page", bad)
		}
	}
	odd := measured("</script><script>alert(1)</script>", 64, 1, 1000, 10)
	odd.Target, odd.Errors, odd.FirstError = odd.Target+"\u202e\"'日本語", 1, "</li>\x1b[31m\n"
	page = written(t, Source{Name: "f", Results: []result.Result{odd}})
	for _, want := range []string{"&lt;/script&gt;&lt;script&gt;alert(1)&lt;/script&gt;\u202e&#34;&#39;日本語</bdi>", "first error: &lt;/li&gt;"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	if strings.Contains(page, "<script>alert") {
		t.Error("a name is script")
	}
}

// TestOneRanking: some rounds of a disturbed machine don't change how tables rank runs.
func TestOneRanking(t *testing.T) {
	t.Parallel()
	file := func(run string, quiet, disturbed float64) (results []result.Result) {
		for round := 1; round <= 8; round++ {
			r := measured("millrace", 64, round, quiet, 10)
			if r.Run = run; round <= 2 { // the first of them: what is left begins elsewhere
				r.PutPerS, r.Disturbed = disturbed, "stolen"
			}
			results = append(results, r, measured("ceiling-disk", 64, round, 9999, 1))
		}
		return results
	}
	sources := []Source{{Name: "a", Results: file("a", 2000, 10)}, {Name: "b", Results: file("b", 1000, 90_000)}}
	p := newPage(sources)
	for i, want := range []string{"2,000", "10,000", "1,000", "10,000"} {
		if c := p.Measured["summary"].Rows[i].Cells[0]; c.Text != want {
			t.Errorf("run %d, %s: %s %s put/s, want %s", i, p.Runs[i].Name, c.Text, c.Small, want)
		}
	}
	if c := p.Compared[0].Rows[0].Cells[0]; c.Text != "0.50x" {
		t.Errorf("compared: %+v", c)
	}
}
