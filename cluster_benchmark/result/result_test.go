package result

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func sample() Result {
	return Result{
		Schema: Schema, Profile: "quick", Build: Build{Version: "v1", Commit: "abc", Dirty: new(true), Go: "go1"},
		Machine: Machine{OS: "linux", Arch: "amd64", CPU: "cpu", Cores: 2, Memory: 1 << 30, Kernel: "6", Filesystem: "ext4"},
		Started: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Round: 1,
		Key: Key{Target: "millrace", Nodes: 3, Groups: 1, Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: "wal",
			WALBackend: "tidwall", Net: "tcp"},
		Duration: 10, Ops: 1000, PutPerS: 100, CPU: 15, WALSyncs: 300, Frames: 10, EntriesPerFrame: 100,
		Latency: Latency{1, 2, 3, 4, 5, 6, 7},
		Safety:  &Safety{Acknowledged: 1000, Applied: []uint64{1000}, Hashes: []string{"ff"}, OK: true},
		Series:  []Interval{{End: 0.5, Ops: 600, P50: 1, P99: 2, Max: 3}, {End: 1, Ops: 400}},
	}
}

// TestFields pins the format: field names and types must not change.
func TestFields(t *testing.T) {
	r := sample()
	var line bytes.Buffer
	if err := WriteLine(&line, &r); err != nil {
		t.Fatal(err)
	}
	if strings.Count(line.String(), "\n") != 1 || !strings.HasSuffix(line.String(), "\n") {
		t.Errorf("not one line: %q", line.String())
	}
	want := map[string]string{
		"schema": "float64", "profile": "string", "target": "string", "version": "string", "commit": "string", "dirty": "bool",
		"go": "string", "machine": "map", "started": "string", "round": "float64", "nodes": "float64", "groups": "float64",
		"clients": "float64", "inflight": "float64", "batch": "float64", "payload_bytes": "float64", "rate": "float64",
		"store": "string", "wal_backend": "string", "net": "string", "processes": "bool", "read_ratio": "float64",
		"duration_s": "float64", "ops": "float64", "put_per_s": "float64", "errors": "float64", "latency_us": "map",
		"cpu_s": "float64", "max_rss_bytes": "float64", "alloc_bytes_per_op": "float64", "wal_bytes": "float64",
		"wal_syncs": "float64", "frames": "float64", "entries_per_frame": "float64", "safety": "map",
		"warmup_s": "float64", "gogc": "float64", "gomaxprocs": "float64", "counted_s": "float64", "series": "interface",
	}
	got := map[string]any{}
	if err := json.Unmarshal(line.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	for name, kind := range want {
		v, ok := got[name]
		if k := strings.TrimPrefix(fmt.Sprintf("%T", v), "[]"); !ok || !strings.HasPrefix(k, kind) {
			t.Errorf("field %q is a %T, want a %s", name, v, kind)
		}
		delete(got, name)
	}
	if len(got) > 0 {
		t.Errorf("fields that nothing describes: %v", slices.Sorted(maps.Keys(got)))
	}
	for part, fields := range map[string]string{
		`"machine":`:    `{"os":"linux","arch":"amd64","cpu":"cpu","cores":2,"memory_bytes":1073741824,"kernel":"6","filesystem":"ext4"}`,
		`"latency_us":`: `{"mean":1,"p50":2,"p90":3,"p99":4,"p99_9":5,"p99_99":6,"max":7}`,
		`"safety":`:     `{"acknowledged":1000,"unknown":0,"applied":[1000],"state_hash":["ff"],"ok":true}`,
		`"series":`:     `[{"t_s":0.5,"ops":600,"p50":1,"p99":2,"max":3},{"t_s":1,"ops":400,"p50":0,"p99":0,"max":0}]`,
		`"started":`:    `"2026-01-02T03:04:05Z"`,
	} {
		if !strings.Contains(line.String(), part+fields) {
			t.Errorf("want %s%s in %s", part, fields, line.String())
		}
	}
}

func TestFieldsThatAreThereOnlyWhenTheySaySomething(t *testing.T) {
	r := sample()
	r.Safety = nil
	r.Ratios, r.Invalid, r.Interrupted, r.FirstError = map[string]float64{"ceiling-disk": 0.5}, "above", true, "busy"
	r.Rate, r.Arrivals = 5000, "poisson"
	r.Generator = &Generator{Offered: 50_000, Late99: 80.5, Waited: 3, Unissued: 2, Behind: true}
	r.Library, r.Configuration = "example.org/raft v1.2.3", "batched"
	var line bytes.Buffer
	if err := WriteLine(&line, &r); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{`"safety":null`, `"ceiling_ratio":{"ceiling-disk":0.5}`, `"invalid":"above"`, `"interrupted":true`, `"first_error":"busy"`,
		`"rate":5000,"arrivals":"poisson"`, `"generator":{"offered":50000,"late_p99_us":80.5,"waited":3,"unissued":2,"behind":true}`,
		`"library":"example.org/raft v1.2.3"`, `"configuration":"batched"`} {
		if !strings.Contains(line.String(), part) {
			t.Errorf("want %s in %s", part, line.String())
		}
	}
}

// TestRatesAreByTheirOwnTime: resource counts are divided by the time between their readings, not
// by the measured time.
func TestRatesAreByTheirOwnTime(t *testing.T) {
	r := sample()
	r.Duration, r.Counted, r.WALSyncs, r.CPU = 10, 12, 2400, 18
	if r.Value("wal_syncs_per_s") != 200 || r.Value("cpu_cores") != 1.5 {
		t.Errorf("%v syncs/s and %v cores, want 200 and 1.5", r.Value("wal_syncs_per_s"), r.Value("cpu_cores"))
	}
	r.Counted = 0 // as in results older than this field
	if r.Value("wal_syncs_per_s") != 240 || r.Value("cpu_cores") != 1.8 {
		t.Errorf("%v syncs/s and %v cores, want 240 and 1.8", r.Value("wal_syncs_per_s"), r.Value("cpu_cores"))
	}
}

func TestNotANumberIsAnError(t *testing.T) {
	r := sample()
	r.PutPerS = math.NaN()
	if err := WriteLine(&bytes.Buffer{}, &r); err == nil {
		t.Error("a result with a NaN was written")
	}
}

func TestFilesAreNeverOverwritten(t *testing.T) {
	dir := t.TempDir()
	var names []string
	for range 3 {
		f, err := Create(filepath.Join(dir, "quick"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(f.Name()); err != nil {
			t.Fatal(err)
		}
		f.Close()
		names = append(names, f.Name())
	}
	if filepath.Base(names[0]) != "quick.jsonl" || filepath.Base(names[2]) != "quick-3.jsonl" {
		t.Errorf("names are %v", names)
	}
	for _, n := range names {
		if data, err := os.ReadFile(n); err != nil || string(data) != n {
			t.Errorf("%s holds %q, %v", n, data, err)
		}
	}
}

func TestReadFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "r.jsonl")
	var data bytes.Buffer
	first, second := sample(), sample()
	second.Round = 2
	for _, r := range []*Result{&first, &second} {
		if err := WriteLine(&data, r); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(name, data.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := ReadFile(name)
	if err != nil || !reflect.DeepEqual(got, []Result{first, second}) {
		t.Errorf("read %+v, %v", got, err)
	}
	for _, c := range []struct{ content, want string }{
		{"", "r.jsonl: no results in it, want " + WantsFormat},
		{`{"schema":1}` + "\n" + `{"schema":2}`, "r.jsonl:2: not a result: schema 2, want 1"},
		{`{"schema":1,"ops":"many"}`, "r.jsonl:1: not a result: ops is a JSON string, want uint64"},
		{`{"schema":1}` + "\n" + `{"schema":1,"profile":"f` + "\xfc" + `r"}`, "r.jsonl:2: not UTF-8, want the file saved in that encoding"},
		{`{"schema":1}` + "\n\n" + `{"schema":1}}`, "r.jsonl:3: not a result"},
		{`{"schema":1}` + "\n" + `{"schema":1,"put_per_s": null}`, "r.jsonl:2: not a result: put_per_s is null, want a value"},
		{`[{"schema":1},` + "\n" + `{"schema":1,"clients":null}]`, "r.jsonl:2: not a result: clients is null"},
		{`{"schema":1,"latency_us":null}`, "latency_us is null"},
		{`{"schema":1,"latency_us":{"p99":null}}`, "latency_us.p99 is null"},
		{`{"schema":1,"safety":{"ok":null}}`, "safety.ok is null"},
		{`{"schema":1,"series":[{"ops":1},{"ops":null}]}`, "series.1.ops is null"},
		{`{"schema":1,"ceiling_ratio":{"disk":null}}`, "ceiling_ratio.disk is null"},
		{`[]`, "r.jsonl: no results in it, want " + WantsFormat},
		{`[{"schema":1},` + "\n" + `{"schema":2}]`, "r.jsonl:2: not a result"},
		{`[{"schema":1}`, "r.jsonl:1: the list is cut short after 1 result"},
		{`{"schema":1}` + "\r" + `{"schema":1,"ops":1` + "\r" + `{"schema":1}`, "r.jsonl:2: the result is cut short"},
		{`{"schema":1}` + "\n" + `{"schema":1,"put_per_s":1,5}`, `r.jsonl:2: the result is damaged: invalid character '5' looking for beginning of object key string, near "{\"schema\":1,\"put_per_s\":1,5}"`},
		{"[INFO] start\n" + `{"schema":1}`, `r.jsonl:1: not a result: "[INFO] start", want one JSON object a line and no other text`},
		{"2026-01-02T03:04:05Z " + `{"schema":1}`, `r.jsonl:1: not a result: "2026-01-02T03:04:05Z {`},
		{`{"schema":1}` + "\nResults: x\n", `r.jsonl:2: not a result: "Results: x", want`},
		{`{"schema":1}` + "\n" + `{"schema":1,"target":"t","histogram":"HISTFAAAACR4"}`, "r.jsonl:2: histogram of t, payload 0 B, round 0 is damaged: "},
		{`{"schema":1,"reads":{"histogram":"?"}}`, "r.jsonl:1: reads.histogram of "},
		{`{"schema":1,"stage_histograms":{"apply":"?"}}`, "r.jsonl:1: stage_histograms.apply of "},
		{strings.Repeat(`{"schema":1}`+"\n", resultsMax+1), "r.jsonl:50001: more than 50,000 results"},
		{`[{"schema":1}]{"schema":1}`, "r.jsonl:1: not a result"},
		{"PK\x03\x04\x00", "r.jsonl:1: a zero byte: this is not text"},
		{"run,profile,target\na,quick,millrace\n", "r.jsonl:1: not a result but a CSV file"},
	} {
		if err := os.WriteFile(name, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadFile(name)
		var format *setting.FileError
		if !errors.As(err, &format) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.100q: %v, want %s", c.content, err, c.want)
		}
	}
	if err := os.Truncate(name, fileBytesMax+1); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFile(name); err == nil || err.Error() != "more than 67,108,864 bytes" {
		t.Errorf("a file of more than 64 MiB: %v", err)
	}
	if _, err := ReadFile(name + "x"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

// TestResultsAsToolsPrintThem: a file reformatted by jq, editors or shells still has the same
// results.
func TestResultsAsToolsPrintThem(t *testing.T) {
	first, second := sample(), sample()
	second.Round = 2
	want := []Result{first, second}
	var lines, pretty bytes.Buffer
	for i := range want {
		if err := WriteLine(&lines, &want[i]); err != nil {
			t.Fatal(err)
		}
	}
	for line := range bytes.Lines(lines.Bytes()) {
		if err := json.Indent(&pretty, line, "", "  "); err != nil {
			t.Fatal(err)
		}
	}
	list := "[\n" + strings.Replace(strings.TrimSpace(pretty.String()), "\n}\n{", "\n},\n{", 1) + "\n]\n"
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(lines.String(), "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "r.jsonl")
	for form, text := range map[string]string{
		"jq .": pretty.String(), "jq -s .": list, "a byte order mark": "\ufeff" + lines.String(), "UTF-16 with CRLF": utf16,
		"without the last end of line": strings.TrimSpace(lines.String()),
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(name); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", form, got, err)
		}
		if form != "without the last end of line" {
			continue
		}
		// A file cut off within the second result is refused with an error that names it; the first
		// is not returned alone.
		for _, at := range []int{len(text) - 1, len(text) * 3 / 4, len(text)/2 + 10} {
			if err := os.Truncate(name, int64(at)); err != nil {
				t.Fatal(err)
			}
			_, err := ReadFile(name)
			if err == nil || !strings.HasPrefix(err.Error(), name+":2: the result is cut short") {
				t.Errorf("cut off at %d of %d: %v", at, len(text), err)
			}
		}
	}
}

func TestMediansOverRounds(t *testing.T) {
	var results []Result
	for round, v := range []float64{30, 10, 20} {
		r := sample()
		r.Round, r.PutPerS, r.Latency.P99, r.CPU, r.WALSyncs = round+1, v, v, v, uint64(v)
		r.Ratios = map[string]float64{"ceiling-disk": v / 100}
		other := sample()
		other.Clients, other.PutPerS = 1, v*2
		results = append(results, r, other)
	}
	results[1].Safety.OK = false
	groups := Groups(results)
	if len(groups) != 2 || len(groups[0].Rounds) != 3 || groups[0].Key.Clients != 256 {
		t.Fatalf("groups are %+v", groups)
	}
	for name, want := range map[string]float64{
		"put_per_s": 20, "latency_us.p99": 20, "latency_us.p50": 2, "cpu_cores": 2, "wal_syncs_per_s": 2, "ceiling_ratio.ceiling-disk": 0.2, "ceiling_ratio.ceiling-net": 0, "reads.latency_us.p99": 0,
	} {
		if got := groups[0].Value(name); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if !groups[0].OK() || groups[1].OK() || groups[1].Value("put_per_s") != 40 {
		t.Error("the other group has 40 put/s and a failed check, which is not the first's")
	}
	if m := Median([]float64{4, 1, 3, 2}); m != 2.5 {
		t.Errorf("median of four is %v, want 2.5", m)
	}
}

func TestLatencyIsMicroseconds(t *testing.T) {
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	for range 9990 {
		_ = h.RecordValue(int64(time.Millisecond))
	}
	_ = h.RecordValues(int64(time.Second), 10)
	l := NewLatency(h)
	near := func(got, want float64) bool { return math.Abs(got-want) <= want/500 }
	if !near(l.P50, 1e3) || !near(l.P99, 1e3) || !near(l.P9999, 1e6) || !near(l.Max, 1e6) || !near(l.Mean, 1999) {
		t.Errorf("latency is %+v", l)
	}
	if got := NewLatency(hdrhistogram.New(1, 1000, 3)); got != (Latency{}) {
		t.Errorf("latency of nothing is %+v", got)
	}
}

func TestThisMachine(t *testing.T) {
	m := ThisMachine(t.TempDir())
	if m.Cores < 1 || m.CPU == "" || m.Kernel == "" || m.Filesystem == "" {
		t.Errorf("machine is %+v", m)
	}
	for _, c := range []struct {
		path, mount string
		want        bool
	}{{"/a/b", "/", true}, {"/a/b", "/a", true}, {"/ab", "/a", false}, {"/a", "/a", true}, {"/a", "/a/b", false}} {
		if below(c.path, c.mount) != c.want {
			t.Errorf("%s below %s: want %v", c.path, c.mount, c.want)
		}
	}
}

func TestUsage(t *testing.T) {
	before, err := ReadUsage()
	if err != nil {
		t.Fatal(err)
	}
	keep := make([]byte, 8<<20)
	for i := range keep { // touch every page
		keep[i] = byte(i)
	}
	// The kernel reports CPU time in ticks, and a busy machine may take long to grant one.
	after, err := ReadUsage()
	for began := time.Now(); err == nil && after.CPU == before.CPU && time.Since(began) < 20*time.Second; {
		after, err = ReadUsage()
	}
	if used := after.Sub(before); err != nil || used.Alloc < 8<<20 || used.CPU < 0.005 {
		t.Errorf("used %+v, %v, want 8 MiB and some time", used, err)
	}
	ResetPeak()
	if peak, err := Peak(); err != nil || peak < 8<<20 {
		t.Errorf("peak %d, %v, want at least 8 MiB", peak, err)
	}
	_ = keep
}

// TestGreatestOfAllRounds: the maximum latency of a scenario is the highest of all rounds, for
// reads and stages as well.
func TestGreatestOfAllRounds(t *testing.T) {
	g := Group{}
	for _, v := range []float64{3, 900, 1} {
		l := Latency{P99: v, Max: v}
		g.Rounds = append(g.Rounds, Result{Latency: l, Reads: &Reads{Latency: l}, Stages: map[string]Latency{"apply": l}})
	}
	for _, of := range []string{"latency_us", "reads.latency_us", "stages_us.apply"} {
		if p99, most := g.Value(of+".p99"), g.Value(of+".max"); p99 != 3 || most != 900 {
			t.Errorf("%s has a p99 of %v and a maximum of %v, want 3 and 900", of, p99, most)
		}
	}
}

// TestCompressedFile: results can be compressed with gzip or zstd, whatever the file name. A
// truncated file is refused, not read as a shorter list.
func TestCompressedFile(t *testing.T) {
	var lines, gzipped, zipped bytes.Buffer
	for round := range 3 {
		r := sample()
		r.Round = round
		if err := WriteLine(&lines, &r); err != nil {
			t.Fatal(err)
		}
	}
	packer := gzip.NewWriter(&gzipped)
	zstandard, err := zstd.NewWriter(&zipped)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range []io.WriteCloser{packer, zstandard} {
		if _, err := w.Write(lines.Bytes()); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	name := filepath.Join(t.TempDir(), "results")
	for _, content := range [][]byte{gzipped.Bytes(), zipped.Bytes()} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if results, err := ReadFile(name); err != nil || len(results) != 3 || results[2].Round != 2 {
			t.Errorf("%d results, %v", len(results), err)
		}
		if err := os.Truncate(name, int64(len(content)-9)); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFile(name); err == nil || !strings.HasPrefix(err.Error(), "the compressed data is damaged or incomplete") {
			t.Errorf("cut off: %v", err)
		}
	}
}

func TestOptionalFieldsMayBeNull(t *testing.T) {
	name := filepath.Join(t.TempDir(), "r.jsonl")
	text := `{"schema":1,"dirty":null,"safety":null,"invalid":null,"series":null,"stages_us":null,"unknown":null,"profile":"null"}`
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(name); err != nil || len(got) != 1 {
		t.Errorf("%+v, %v", got, err)
	}
}
