//go:build cargo

package peers

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// cargo runs cargo for all programs. What it builds it keeps where bench.sh keeps it, but without optimisation.
func cargo(t *testing.T, args ...string) {
	t.Helper()
	c := exec.Command("cargo", append(args, "--workspace", "--quiet", "--locked", "--target-dir", folder(t))...)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", c.Args, err, out)
	}
}

func folder(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../bin/cargo")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// program is one around a library.
type program struct {
	measure.Command
	name    string
	library string // how the result begins to name it
	durable bool   // it has a log in files, and a network for it
	// notOffered has what it refuses, by the start of what it says.
	notOffered map[string]func(s *setting.Scenario)
}

func programs(t *testing.T) []program {
	all := []program{
		{name: "openraft", library: "openraft 0.", notOffered: map[string]func(s *setting.Scenario){
			"store wal: ": func(s *setting.Scenario) { s.Store, s.WALBackend = setting.StoreWAL, "direct" },
			"net gnet: ":  func(s *setting.Scenario) { s.Net = setting.NetGnet },
		}},
		{name: "raft-rs", library: "raft 0.", durable: true, notOffered: map[string]func(s *setting.Scenario){
			"net gnet: ": func(s *setting.Scenario) { s.Net = setting.NetGnet },
		}},
	}
	for i := range all {
		all[i].Path = filepath.Join(folder(t), "debug", all[i].name+"-peer")
	}
	return all
}

func (p program) request(t *testing.T, change func(s *setting.Scenario)) measure.Request {
	q := measure.Request{
		Schema: measure.RequestSchema, Profile: "quick", Round: 2,
		Scenario: setting.Scenario{Target: p.name, Nodes: 3, Groups: 1, Clients: 16, Inflight: 1, Batch: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc},
		Warmup:   0.2, Duration: 0.6, Dir: t.TempDir(), GOGC: 400,
	}
	change(&q.Scenario)
	return q
}

// TestPrograms builds the programs, runs their own tests, and asks them for measurements.
func TestPrograms(t *testing.T) {
	if testing.Short() {
		t.Skip("builds programs in Rust, which takes a minute the first time")
	}
	if _, err := exec.LookPath("cargo"); err != nil {
		t.Skipf("the targets in Rust are not tested: %v", err)
	}
	cargo(t, "test")
	cargo(t, "build")
	for _, p := range programs(t) {
		t.Run(p.name, func(t *testing.T) {
			t.Run("forms", p.forms)
			t.Run("not offered", p.refusesForms)
			t.Run("refused", p.refusesRequests)
			t.Run("interrupted", p.interrupted)
		})
	}
}

func (p program) forms(t *testing.T) {
	files := func(s *setting.Scenario) { s.Store, s.WALBackend = setting.StoreWAL, "direct" }
	tcp := func(s *setting.Scenario) { s.Net = setting.NetTCP }
	all := map[string]func(s *setting.Scenario){
		"identified puts": func(*setting.Scenario) {},
		"empty puts":      func(s *setting.Scenario) { s.Payload = 0 },
		"windows":         func(s *setting.Scenario) { s.Inflight, s.Clients = 32, 4 },
		"batches":         func(s *setting.Scenario) { s.Batch, s.Clients = 32, 4 },
		"large puts":      func(s *setting.Scenario) { s.Payload, s.Clients = 2<<20, 2 },
		"five nodes":      func(s *setting.Scenario) { s.Nodes = 5 },
		"one node":        func(s *setting.Scenario) { s.Nodes = 1 },
	}
	if p.durable {
		for name, change := range maps.Clone(all) {
			all["durable "+name] = func(s *setting.Scenario) { change(s); files(s); tcp(s) }
		}
		all["files alone"], all["network alone"] = files, tcp
	}
	for name, change := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.measure(t, p.request(t, change))
		})
	}
	t.Run("interval by interval", func(t *testing.T) {
		t.Parallel()
		q := p.request(t, func(*setting.Scenario) {})
		q.Duration, q.Intervals = 0.95, true
		p.measure(t, q)
	})
}

func (p program) measure(t *testing.T, q measure.Request) {
	var said []string
	one, err := p.Measure(t.Context(), q, func(line string) { said = append(said, line) })
	if err != nil {
		t.Fatal(err)
	}
	if (one.Ops == 0 || one.Frames == 0) && q.Duration < 30 { // an unoptimized build on a busy machine needs longer for one write
		q.Duration, q.Dir = 4*q.Duration, t.TempDir()
		p.measure(t, q)
		return
	}
	p.check(t, q, one)
	if len(said) < 2 || !strings.HasPrefix(said[0], p.name+"  ") {
		t.Errorf("progress is %q", said)
	}
}

// check looks for all that a result must have, and whether its parts agree.
func (p program) check(t *testing.T, q measure.Request, one *result.Result) {
	t.Helper()
	if !one.OK() || one.Interrupted || one.Ops == 0 || one.Errors != 0 || one.Duration < 0.999*q.Duration || one.Duration > 1.001*q.Duration {
		t.Errorf("result is %+v, safety %+v", one, one.Safety)
	}
	if s := one.Safety; s == nil || s.Acknowledged < one.Ops || len(s.Applied) != q.Scenario.Nodes || len(s.Hashes) != q.Scenario.Nodes || s.Unknown != 0 {
		t.Errorf("safety is %+v", s)
	}
	if !strings.HasPrefix(one.Library, p.library) || one.Configuration == "" || one.GOGC != 0 || one.CPU <= 0 || one.MaxRSS == 0 || one.Counted <= 0 ||
		one.Frames == 0 || one.EntriesPerFrame < 1 {
		t.Errorf("result is %+v", one)
	}
	if durable := q.Scenario.Store == setting.StoreWAL; durable != (one.WALSyncs > 0) || durable != (one.WALBytes > 0) || durable != (one.WALBackend != "") {
		t.Errorf("%d bytes and %d syncs of the log %q", one.WALBytes, one.WALSyncs, one.WALBackend)
	}
	if want := result.ThisMachine(q.Dir); one.Machine != want {
		t.Errorf("machine is %+v, want %+v", one.Machine, want)
	}
	// The histogram has what was answered after the end too, and the same bounds and precision as those of Go programs.
	h := result.Decode(one.Histogram)
	if h == nil || h.TotalCount() < int64(one.Ops) || h.LowestTrackableValue() != 1 || h.HighestTrackableValue() != 3_600_000_000_000 || h.SignificantFigures() != 3 {
		t.Fatalf("histogram is %+v", h)
	}
	if got, want := one.Latency, result.NewLatency(h); got.P50 != want.P50 || got.P99 != want.P99 || got.P9999 != want.P9999 || got.Max != want.Max ||
		got.Mean < 0.99*want.Mean || got.Mean > 1.01*want.Mean {
		t.Errorf("latency is %+v, the histogram says %+v", got, want)
	}
	ops := uint64(0)
	for i, at := range one.Series {
		ops += at.Ops
		if at.Ops > 0 && (at.P50 <= 0 || at.P99 < at.P50 || at.Max < at.P99*0.999) || i > 0 && at.End <= one.Series[i-1].End || (at.Histogram != "") != (q.Intervals && at.Ops > 0) {
			t.Errorf("interval %d is %+v", i, at)
		}
	}
	if n := len(one.Series); n == 0 || ops != one.Ops || one.Series[n-1].End != one.Duration {
		t.Errorf("%d intervals with %d puts, want %d: %+v", n, ops, one.Ops, one.Series)
	}
}

// refusesForms asks for what there is not: the target is left out and the line says why.
func (p program) refusesForms(t *testing.T) {
	all := map[string]func(s *setting.Scenario){
		"rate 1000: ":        func(s *setting.Scenario) { s.Rate, s.Arrivals = 1000, "poisson" },
		"50 % lease reads: ": func(s *setting.Scenario) { s.ReadRatio, s.Read = 0.5, setting.ReadLease },
		"event snapshot: ":   func(s *setting.Scenario) { s.Event = setting.EventSnapshot },
	}
	maps.Copy(all, p.notOffered)
	for want, change := range all {
		want = p.name + ": not supported: " + want
		one, err := p.Measure(t.Context(), p.request(t, change), func(string) {})
		if one != nil || !errors.Is(err, measure.ErrUnsupported) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// refusesRequests calls the program in ways in which the suite does not.
func (p program) refusesRequests(t *testing.T) {
	for want, c := range map[string]*exec.Cmd{
		p.name + `: argument "run", want none`: exec.Command(p.Path, "run"),
		"request: nothing on standard input":   exec.Command(p.Path),
	} {
		var words bytes.Buffer
		c.Stderr = &words
		err := c.Run()
		if c.ProcessState.ExitCode() != 2 || !strings.HasPrefix(words.String(), want) || strings.Count(words.String(), "\n") != 1 {
			t.Errorf("%v, %q, want exit code 2 and %q", err, words.String(), want)
		}
	}
	q := p.request(t, func(*setting.Scenario) {})
	if err := os.WriteFile(filepath.Join(q.Dir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if one, err := p.Measure(t.Context(), q, func(string) {}); one != nil || err == nil || !strings.Contains(err.Error(), "want an empty directory") {
		t.Errorf("in a directory that holds something: %v", err)
	}
}

// interrupted ends a long measurement once it is under way: there is a result, which says so.
func (p program) interrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var once sync.Once
	q := p.request(t, func(*setting.Scenario) {})
	q.Duration = 3600
	one, err := p.Measure(ctx, q, func(line string) {
		if strings.Contains(line, "  measure  ") {
			once.Do(cancel)
		}
	})
	if err != nil || one == nil || !one.Interrupted || !one.OK() || one.Ops == 0 || one.Duration > 60 {
		t.Errorf("%v, %+v", err, one)
	}
}
