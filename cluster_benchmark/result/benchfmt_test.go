package result

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/perf/benchfmt"
)

// readBench parses text the way benchstat does.
func readBench(t *testing.T, text string) (results []*benchfmt.Result, units []string) {
	t.Helper()
	reader := benchfmt.NewReader(strings.NewReader(text), "test")
	for reader.Scan() {
		switch r := reader.Result().(type) {
		case *benchfmt.Result:
			results = append(results, r.Clone())
		case *benchfmt.UnitMetadata:
			units = append(units, r.OrigUnit+" "+r.Key+"="+r.Value)
		default:
			t.Errorf("not understood: %v", r)
		}
	}
	if err := reader.Err(); err != nil {
		t.Fatal(err)
	}
	return results, units
}

func written(t *testing.T, results ...Result) string {
	t.Helper()
	var out bytes.Buffer
	if err := WriteBenchmarks(&out, results); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestBenchFormat(t *testing.T) {
	first, second, unsafe, other := sample(), sample(), sample(), sample()
	first.GOMAXPROCS, second.GOMAXPROCS, second.Round, second.PutPerS = 2, 2, 2, 200
	unsafe.Round, unsafe.Safety, unsafe.GOMAXPROCS = 3, &Safety{}, 2
	other.GOMAXPROCS, other.Commit, other.Machine.CPU, other.Clients, other.Profile = 2, "def", "other", 64, "my profile"
	text := written(t, first, second, unsafe, other)
	results, units := readBench(t, text)
	if len(results) != 3 {
		t.Fatalf("%d results, want 3, in\n%s", len(results), text)
	}
	scenario := "Put/profile=%s/target=millrace/nodes=3/groups=1/clients=%d/inflight=1/batch=1/payload_bytes=128/store=wal/wal_backend=tidwall/net=tcp-2"
	for i, want := range []string{fmt.Sprintf(scenario, "quick", 256), fmt.Sprintf(scenario, "quick", 256), fmt.Sprintf(scenario, "my_profile", 64)} {
		if got := string(results[i].Name.Full()); got != want {
			t.Errorf("name %s, want %s", got, want)
		}
	}
	r := results[1]
	for unit, want := range map[string]float64{
		"sec/op": 0.005, "put/s": 200, "mean-us": 1, "p50-us": 2, "p90-us": 3, "p99-us": 4, "p99.9-us": 5, "p99.99-us": 6, "max-us": 7,
		"cpu-us/op": 7500, "B/op": 0,
	} {
		if got, ok := r.Value(unit); !ok || got != want {
			t.Errorf("%s is %v, %v, want %v", unit, got, ok, want)
		}
	}
	for key, want := range map[string]string{
		"goos": "linux", "goarch": "amd64", "cpu": "cpu", "cores": "2", "filesystem": "ext4", "pkg": "github.com/millrace/millrace/cluster_benchmark",
	} {
		if got := r.GetConfig(key); got != want {
			t.Errorf("%s: %q, want %q", key, got, want)
		}
	}
	if got := results[2].GetConfig("cpu"); got != "other" || r.Iters != 1000 {
		t.Errorf("cpu %q, %d iterations", got, r.Iters)
	}
	if got := strings.Join(units, ","); !strings.HasPrefix(got, "put/s better=higher,mean-us better=lower,") {
		t.Errorf("units are %s", got)
	}
	for want, times := range map[string]int{
		"# commit: abc, modified\n": 1, "# commit: def, modified\n": 1, "# kernel: 6\n": 2, "# go: go1\n": 2, "# started: 2026-01-02T03:04:05Z\n": 2,
		"# left out: millrace, round 3: its figures can't be used\n": 1, "Unit ": 9,
	} {
		if n := strings.Count(text, want); n != times {
			t.Errorf("%d times %q, want %d, in\n%s", n, want, times, text)
		}
	}
}

// TestBenchFormatOfReads: a result with reads also has their figures and better directions.
func TestBenchFormatOfReads(t *testing.T) {
	plain, mixed := sample(), sample()
	mixed.ReadRatio, mixed.Read = 0.9, "lease"
	mixed.Reads = &Reads{PerS: 900, Latency: Latency{P50: 12, P99: 34, Max: 56}}
	results, units := readBench(t, written(t, plain, mixed, mixed))
	if _, ok := results[0].Value("read/s"); ok || len(results) != 3 {
		t.Errorf("%d results, reads of the first, which has none: %v", len(results), ok)
	}
	for unit, want := range map[string]float64{"put/s": 100, "read/s": 900, "read-p50-us": 12, "read-p99-us": 34, "read-max-us": 56} {
		if got, ok := results[2].Value(unit); !ok || got != want {
			t.Errorf("%s is %v, %v, want %v", unit, got, ok, want)
		}
	}
	if all := strings.Join(units, ","); strings.Count(all, "read/s better=higher") != 1 || strings.Count(all, "read-p99-us better=lower") != 1 {
		t.Errorf("units are %s", all)
	}
}

// TestBenchFormatOfTwoCommits: benchstat puts only results with the same configuration into one
// table, so two commits must share it.
func TestBenchFormatOfTwoCommits(t *testing.T) {
	old, new := sample(), sample()
	new.Commit, new.Version, new.Go, new.Machine.Kernel, new.Started = "def", "v2", "go2", "7", new.Started.Add(1e9)
	a, _ := readBench(t, written(t, old))
	b, _ := readBench(t, written(t, new))
	if fmt.Sprint(a[0].Config) != fmt.Sprint(b[0].Config) || len(a[0].Config) != 6 || string(a[0].Name) != string(b[0].Name) {
		t.Errorf("%v\n%v", a[0].Config, b[0].Config)
	}
}

type failing struct{}

var errFull = errors.New("disk full")

func (failing) Write([]byte) (int, error) { return 0, errFull }

func TestTextThatCantBeWritten(t *testing.T) {
	r := sample()
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	_ = h.RecordValue(1)
	r.Histogram = Encode(h)
	for name, err := range map[string]error{
		"benchfmt": WriteBenchmarks(failing{}, []Result{r}), "hlog": WriteHLog(failing{}, &r), "hgrm": WriteHGRM(failing{}, &r),
	} {
		if !errors.Is(err, errFull) {
			t.Errorf("%s: %v, want %v", name, err, errFull)
		}
	}
}

func TestBenchstatCanTellSidesApart(t *testing.T) {
	for want, change := range map[string]func(*Result){
		"/side=.._after-":       func(r *Result) { r.Side, r.WorkloadVersion = "../after", "22" },
		"/commit=def":           func(r *Result) { r.Commit = "def" },
		"/commit=abc-":          func(r *Result) { r.Dirty = new(false) },
		"/workload_version=22-": func(r *Result) { r.WorkloadVersion = "22" },
		"/library=raft_v2-":     func(r *Result) { r.Library = "raft v2" },
		"/gogc=7-":              func(r *Result) { r.GOGC = 7 },
	} {
		other := sample()
		change(&other)
		lines, _ := readBench(t, written(t, sample(), other, sample(), other))
		name := func(i int) string { return lines[i].Name.String() }
		if name(0) != name(2) || name(1) != name(3) || strings.Contains(name(0), want) || !strings.Contains(name(1), want) {
			t.Errorf("%s and %s, want a name for the rounds of each, and %s in the second", name(0), name(1), want)
		}
	}
}
