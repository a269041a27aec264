//go:build browser

package report

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"html"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// program returns where the first of some programs is, and skips the test where none is.
func program(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("none of these programs is here: %s", strings.Join(names, ", "))
	return ""
}

// browse opens a page and returns what the browser writes, and what the page's console says.
func browse(t *testing.T, page string, flags ...string) (stdout, console string) {
	t.Helper()
	browser := program(t, "chromium", "chromium-browser", "google-chrome")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, browser, append(flags, "--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--allow-file-access-from-files",
		"--user-data-dir="+t.TempDir(), "--enable-logging=stderr", "file://"+page)...)
	var out, stderr bytes.Buffer
	c.Stdout, c.Stderr = &out, &stderr
	if err := c.Run(); err != nil {
		t.Fatalf("%v\n%s", err, stderr.String())
	}
	for line := range strings.Lines(stderr.String()) {
		if strings.Contains(line, "CONSOLE") {
			console += line
		}
	}
	return out.String(), console
}

// seen is what a window shows, as testdata/browser.html tells it.
type seen struct {
	Width   int // of the page
	P99     int // where the column of the summary ends
	Apart   int // names in legends that do not stand beside their lines
	Labels  string
	Keys    string // what a chart says when a key has moved along it
	Themes  []string
	Hints   int              // tables that scroll, and don't say so, or say so and don't
	Charts  map[string][]int // of each chart how many pixels have the color of its first target, of its second, ...
	Fewer   map[string][]int // the same when the boxes of the first target were cleared
	Gap     []int            // pixels of the only curve in parts of the chart of latency over time
	Columns int              // how wide the plot of that chart is
}

// TestChartsInBrowser opens reports as their readers do, on a desk and on a phone: the curves are
// there in the colors of their runs, nothing sticks out to the side, boxes and keys do what they
// are for, and the console is silent.
func TestChartsInBrowser(t *testing.T) {
	var sweep []result.Result
	for i, target := range []string{"millrace", "etcd", "raft-rs"} {
		for _, clients := range []int{1, 1024} {
			r := measured(target, clients, 1, 100_000*float64(i+1), float64(20*(i+1)))
			r.Reads = &result.Reads{PerS: 1000, Latency: r.Latency, Histogram: r.Histogram}
			sweep = append(sweep, r)
		}
	}
	gap := measured("millrace", 64, 1, 1000, 20)
	for _, end := range []int{4, 5, 6, 8} {
		gap.Series[end-1] = result.Interval{End: float64(end)}
	}
	// Another run has other intervals, which are no gaps of this one.
	other := measured("etcd", 64, 1, 2000, 900)
	for i := range other.Series {
		other.Series[i].End -= 0.5
	}
	harness, err := os.ReadFile("testdata/browser.html")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"sweep.html": written(t, Source{Name: "sweep.jsonl", Results: sweep}), "browser.html": string(harness),
		"gap.html": written(t, Source{Name: "gap.jsonl", Results: []result.Result{gap, other}}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	dom, console := browse(t, filepath.Join(dir, "browser.html"), "--window-size=1400,1000", "--virtual-time-budget=20000", "--dump-dom")
	_, text, _ := strings.Cut(dom, `<pre id="seen">`)
	text, _, _ = strings.Cut(text, "</pre>")
	var windows map[string]seen
	if err := json.Unmarshal([]byte(html.UnescapeString(text)), &windows); err != nil || console != "" {
		t.Fatalf("%v, the console says %q, the page %q", err, console, text)
	}
	for name, width := range map[string]int{"desk": 1280, "phone": 375} {
		checkWindow(t, name, width, windows[name])
	}
	// From 1.1 s to 2.9 s, 3.1 s to 6.9 s, 6.95 s to 7.05 s, 7.1 s to 8.9 s and 9.1 s to 9.9 s.
	// What was answered amid a gap is a dot.
	for i, line := range []bool{true, false, true, false, true} {
		if got := windows["gap"].Gap; len(got) != 5 || (got[i] > 5) != line {
			t.Errorf("part %d of a chart with gaps: %d pixels of the curve, want some: %v", i, got, line)
		}
	}
}

func checkWindow(t *testing.T, name string, width int, w seen) {
	t.Helper()
	if w.Width != width || w.P99 > width || w.P99 == 0 || w.Apart > 0 || w.Hints > 0 {
		t.Errorf("%s: the page is %d wide, p99 ends at %d, %d names are apart from their lines, %d tables are wrong about scrolling", name, w.Width, w.P99, w.Apart, w.Hints)
	}
	if len(w.Charts) != 7 {
		t.Errorf("%s: %d charts, want 7", name, len(w.Charts))
	}
	for id, curves := range w.Charts {
		const want = 3 // targets
		for i, pixels := range curves {
			if (pixels > 100) != (i < want) {
				t.Errorf("%s: %s has %d pixels of the color of curve %d, want a curve: %v", name, id, pixels, i, i < want)
			}
		}
		if fewer := w.Fewer[id]; !strings.HasPrefix(id, "chart-sweep-") && (fewer[0] > 100 || fewer[1] < 100) {
			t.Errorf("%s: %s has %v pixels of its curves without the first target", name, id, fewer)
		}
	}
	for _, want := range []string{"|99 %", "10 ms", "100 k", "5 s", "1,024"} {
		if !strings.Contains(w.Labels, want) {
			t.Errorf("%s: no label %q in %s", name, want, w.Labels)
		}
	}
	if !strings.Contains(w.Keys, "µs") || strings.Join(w.Themes, " ") != "light dark" {
		t.Errorf("%s: after a key a chart says %q; the themes are %v", name, w.Keys, w.Themes)
	}
}

// lines returns the class of each run in the summary, by its name, and the text of the legends, as
// a browser has made them once all runs are ticked.
func lines(t *testing.T, sources ...Source) (marks map[string]string, legends string) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "page.html")
	tickAll := `<script>document.querySelectorAll("[data-run]:not(:checked)").forEach(box => box.click())</script>`
	if err := os.WriteFile(name, []byte(written(t, sources...)+tickAll), 0o644); err != nil {
		t.Fatal(err)
	}
	dom, console := browse(t, name, "--dump-dom")
	if console != "" {
		t.Errorf("the console says %q", console)
	}
	tags := regexp.MustCompile(`<[^>]*>`)
	_, rest, _ := strings.Cut(dom, "<main>")
	_, summary, _ := strings.Cut(rest, `<h2 id="summary">`)
	summary, _, _ = strings.Cut(summary, "</table>")
	marks = map[string]string{}
	for _, row := range regexp.MustCompile(`<tr data-line="\d+" class="(c\d d\d)"><th scope="row">(.*?)</th>`).FindAllStringSubmatch(summary, -1) {
		marks[tags.ReplaceAllString(row[2], "")] = row[1]
	}
	return marks, strings.Join(strings.Fields(tags.ReplaceAllString(rest, " ")), " ")
}

// TestLinesInBrowser: a target, or a file where each has one target, has one color, no two runs
// look the same, and charts by a setting have a line for each target and file, and those of their
// other settings.
func TestLinesInBrowser(t *testing.T) {
	var several, one []result.Result
	for _, clients := range []int{64, 1} { // in any order
		for _, payload := range []int{0, 1024} {
			r := measured("millrace", clients, 1, float64(1000*clients), 10)
			r.Payload = payload
			several = append(several, r)
		}
		several, one = append(several, measured("etcd", clients, 1, 1000, 10)), append(one, measured("millrace", clients, 1, 1000, 10))
	}
	marks, legends := lines(t, Source{"a", several}, Source{"b", one})
	looks := map[string]bool{}
	for name, look := range marks {
		looks[look] = true
		if color := map[bool]string{true: "c0", false: "c1"}[strings.Contains(name, "millrace")]; !strings.HasPrefix(look, color) {
			t.Errorf("%s has %s, want %s", name, look, color)
		}
	}
	if len(marks) != 8 || len(looks) != 8 {
		t.Errorf("%d runs have %d looks, want 8: %v", len(marks), len(looks), marks)
	}
	for _, want := range []string{"Throughput and latency by clients payload ", " A millrace, payload 0 B A millrace, payload 1024 B A etcd, payload 128 B B millrace, payload 128 B "} {
		if !strings.Contains(legends, want) {
			t.Errorf("no %q in %.2000s", want, legends)
		}
	}
	var files []Source
	for i := range 16 { // twice as many as there are colors
		files = append(files, Source{strconv.Itoa(i), one[:2]})
	}
	marks, _ = lines(t, files...)
	clear(looks)
	for name, look := range marks {
		looks[look] = true
		if other := marks[strings.Replace(name, "64 clients", "1 client", 1)]; other[:2] != look[:2] {
			t.Errorf("%s has %s, and the same file %s", name, look, other)
		}
	}
	if len(marks) != 32 || len(looks) != 32 {
		t.Errorf("%d runs of 16 files have %d looks, want 32", len(marks), len(looks))
	}
}

func TestNamesOfRowsInBrowser(t *testing.T) {
	few, many := measured("millrace", 1, 1, 1000, 10), measured("millrace", 64, 1, 9000, 10)
	few.Row, many.Row = "alone", "in a crowd"
	marks, legends := lines(t, Source{"a", []result.Result{few, many}})
	if marks["millrace alone"] != "c0 d0" || marks["millrace in a crowd"] != "c1 d0" || strings.Contains(legends, "Throughput and latency by") {
		t.Errorf("want a color for each row, and no sweep: %v, %.2000s", marks, legends)
	}
	if !strings.Contains(legends, "millrace, in a crowd") || !strings.Contains(legends, "millrace, alone") {
		t.Errorf("the legends lack the names of the rows: %.2000s", legends)
	}
}

// TestAnswerInBrowser: on a phone the sentence and its chart are on the first screen, a scenario's
// button draws its runs, and the curves over achieved throughput are there, with the part that
// turns back.
func TestAnswerInBrowser(t *testing.T) {
	var sweep []result.Result
	for _, clients := range []int{1, 64} {
		sweep = append(sweep, measured("millrace", clients, 1, 2000, 10), measured("etcd", clients, 1, 1000, 20))
	}
	sweep[0].Errors = 1
	dir := t.TempDir()
	harness, err := os.ReadFile("testdata/answer.html")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"answer.html": string(harness), "sweep.html": written(t, Source{"f", sweep}), "search.html": written(t, Source{"f", search()}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	dom, console := browse(t, filepath.Join(dir, "answer.html"), "--virtual-time-budget=20000", "--dump-dom")
	_, got, _ := strings.Cut(dom, `<pre id="seen">`)
	got, _, _ = strings.Cut(got, "</pre>")
	const want = "chart-percentiles on the first screen; ticked 2,3, then 0,1; warnings open false, then true; " +
		"chart-load on the first screen; 2 curves; turns back true"
	if got != want || console != "" {
		t.Errorf("the page says %q, want %q; the console says %q", got, want, console)
	}
}

// TestOtherPageInBrowser: a page of another command has its timeline and tables, and nothing of a
// report on results.
func TestOtherPageInBrowser(t *testing.T) {
	table := Table{ID: "faults", Title: "Faults", About: "What was injected.", Head: "fault", Columns: []Column{{Title: "description", Words: true}, {Title: "hit"}}}
	table.Add("loss", "packets are <lost>", "1,234")
	folded := Table{ID: "late", Title: "1 fault was not tried", Folded: true, Head: "fault", Columns: table.Columns}
	folded.Add("star", "one is reached", "0")
	p := Page{
		Title: "Chaos", Lead: "3 nodes", About: []string{"a cpu", "v1"}, Wrong: "The cluster broke a promise", Problems: []Saying{{Text: "a write is <lost>, 2 times", Examples: []string{"client 4\nclient 5"}}},
		Timeline: &Timeline{About: "Writes.", Unit: "writes/s", Took: 85.5, Rate: []uint64{100, 0, 70}, Rows: []Bars{{"loss", []Bar{{1, 3, "all links"}}}}},
		Tables:   []*Table{&table, &folded},
	}
	var out bytes.Buffer
	if err := p.Write(&out); err != nil {
		t.Fatal(err)
	}
	page := filepath.Join(t.TempDir(), "page.html")
	if err := os.WriteFile(page, out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	dom, console := browse(t, page, "--dump-dom")
	for _, want := range []string{
		"a write is &lt;lost&gt;, 2 times<pre>client 4\nclient 5</pre>", "<title>all links</title>", ">1:20</text>", ">80</text>", `d="M130 20V20H139.`,
		`<th scope="row">loss</th><td class="what">packets are &lt;lost&gt;</td><td class="n">1,234</td>`, `<summary id="late">1 fault was not tried</summary>`,
	} {
		if !strings.Contains(dom, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	if strings.Contains(dom, "uPlot") || console != "" {
		t.Errorf("the page has charts of results, or the console says %q", console)
	}
}

// TestPrintInBrowser prints a report from a dark screen: it is dark on white, no word is cut off,
// tables repeat their head, and what the page can open is there.
func TestPrintInBrowser(t *testing.T) {
	toText, toPicture := program(t, "pdftotext"), program(t, "pdftoppm")
	var results []result.Result
	r := measured("millrace", 1, 1, 123_456, 1000)
	r.Ratios = map[string]float64{"ceiling-handoff": 0.5, "ceiling-disk": 0.5, "ceiling-net": 0.5}
	for r.Clients = range 60 {
		r.Invalid = ""
		if r.Clients < 20 {
			r.Invalid = fmt.Sprintf("reason-%d", r.Clients)
		}
		results = append(results, r)
	}
	dir := t.TempDir()
	page, pdf := filepath.Join(dir, "report.html"), filepath.Join(dir, "report.pdf")
	text := written(t, Source{Name: "a", Results: results}, Source{Name: "b", Results: results[:2]}) +
		`<script>document.getElementById("theme").click()</script>`
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	browse(t, page, "--no-pdf-header-footer", "--print-to-pdf="+pdf)
	words, err := exec.CommandContext(t.Context(), toText, "-bbox", pdf, "-").Output()
	if err != nil {
		t.Fatal(err)
	}
	var printed struct {
		Pages []struct {
			Width float64 `xml:"width,attr"`
			Words []struct {
				Left  float64 `xml:"xMin,attr"`
				Right float64 `xml:"xMax,attr"`
				Text  string  `xml:",chardata"`
			} `xml:"word"`
		} `xml:"body>doc>page"`
	}
	if err := xml.Unmarshal(words, &printed); err != nil {
		t.Fatal(err)
	}
	heads, n, there := 0, 0, map[string]bool{}
	for i, p := range printed.Pages {
		for _, w := range p.Words {
			if n++; w.Left < 30 || w.Right > p.Width-30 { // points; the margin is 34
				t.Errorf("page %d: %q is from %g to %g of %g", i+1, w.Text, w.Left, w.Right, p.Width)
			}
			there[strings.Trim(w.Text, ".,;:")] = true
			if w.Text == "max" {
				heads++
			}
		}
	}
	if n < 1000 || heads < 2 {
		t.Errorf("%d words on %d pages, %d of them a head of the summary, want that on each page of it", n, len(printed.Pages), heads)
	}
	for i := range 20 {
		if reason := fmt.Sprintf("reason-%d", i); !there[reason] {
			t.Errorf("%s is not on paper", reason)
		}
	}
	if !there["WARRANTY"] {
		t.Error("the licence of uPlot is not on paper")
	}
	picture, err := exec.CommandContext(t.Context(), toPicture, "-png", "-r", "60", "-singlefile", pdf).Output()
	if err != nil {
		t.Fatal(err)
	}
	first, err := png.Decode(bytes.NewReader(picture))
	if err != nil {
		t.Fatal(err)
	}
	white, black, size := 0, 0, first.Bounds().Size()
	for y := range size.Y {
		for x := range size.X {
			switch r, g, b, _ := first.At(x, y).RGBA(); {
			case min(r, g, b) > 0xf000:
				white++
			case max(r, g, b) < 0x5000:
				black++
			}
		}
	}
	if 2*white < size.X*size.Y || black < 50 {
		t.Errorf("of %d pixels %d are white and %d are dark, want most and some", size.X*size.Y, white, black)
	}
}

// TestShortSweepInBrowser: each run has its own color, but the chart by clients still joins them.
func TestShortSweepInBrowser(t *testing.T) {
	marks, legends := lines(t, sweepOfClients(3))
	if marks["millrace 3 clients"] != "c2 d0" || !strings.Contains(legends, "Throughput and latency by clients") {
		t.Errorf("want a color for each run, and a chart by clients: %v, %.2000s", marks, legends)
	}
}
