//go:build cargo

package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shirou/gopsutil/v4/process"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/relay"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/internal/loopback"
)

// cargo runs cargo for all programs. It builds them without optimization.
func cargo(t *testing.T, args ...string) {
	t.Helper()
	c := exec.Command("cargo", append(args, "--workspace", "--quiet", "--locked", "--target-dir", folder(t))...)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", c.Args, err, out)
	}
}

// folder returns the directory into which cargo builds.
func folder(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(cmp.Or(os.Getenv("CARGO_TARGET_DIR"), "target"))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// program is one around a library.
type program struct {
	measure.Command
	name      string
	library   string // how the result begins to name it
	durable   bool   // it has a log in files
	processes bool   // its nodes can have a process each
	// notOffered has what it refuses, by the start of what it says.
	notOffered map[string]func(s *setting.Scenario)
}

func programs(t *testing.T) []program {
	all := []program{
		{name: "openraft", library: "openraft 0.", notOffered: map[string]func(s *setting.Scenario){
			"store wal: ": files,
			"processes: ": embedded,
		}},
		{name: "raft-rs", library: "raft 0.", durable: true, processes: true, notOffered: map[string]func(s *setting.Scenario){
			"processes with remote clients: ": func(s *setting.Scenario) { s.Net, s.Processes = setting.NetTCP, true },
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
	switch s := q.Scenario; {
	case s.Delay > 0:
		q.Links = relayedLinks(t, s.Nodes+1)
		openRelay(t, q.Links, time.Duration(s.Delay))
	case s.Embedded:
		q.Links = freeLinks(t, s.Nodes+1)
	}
	return q
}

// Changes of a scenario.
func files(s *setting.Scenario)    { s.Store, s.WALBackend = setting.StoreWAL, "direct" }
func tcp(s *setting.Scenario)      { s.Net = setting.NetTCP }
func embedded(s *setting.Scenario) { s.Net, s.Processes, s.Embedded = setting.NetTCP, true, true }

// delayed adds a round trip that is longer than openraft's usual heartbeat interval.
func delayed(s *setting.Scenario) {
	s.Net, s.Delay = setting.NetTCP, setting.Seconds(60*time.Millisecond)
}

// freeLinks returns links without a relay.
func freeLinks(t *testing.T, nodes int) []target.Link {
	site, err := target.Site{}.WithLinks(nodes)
	if err != nil {
		t.Fatal(err)
	}
	return site.Links
}

// relayedLinks returns links on which the nodes reach each other only through a relay.
func relayedLinks(t *testing.T, nodes int) []target.Link {
	links := freeLinks(t, nodes)
	for i := range links {
		links[i].Address = loopback.Address(t)
	}
	return links
}

func openRelay(t *testing.T, links []target.Link, roundTrip time.Duration) *relay.Relay {
	r, err := relay.Open(relay.Config{Links: links, RoundTrip: roundTrip})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() }) // it never fails
	return r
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
			t.Run("interrupted", func(t *testing.T) { p.interrupted(t, func(*setting.Scenario) {}) })
			if p.processes {
				t.Run("interrupted with processes", func(t *testing.T) { p.interrupted(t, embedded) })
				t.Run("a child that can't start", p.namesFailedChild)
				t.Run("a child that is killed", p.namesKilledChild)
				t.Run("node processes", p.nodeProcesses)
			}
		})
	}
}

func (p program) forms(t *testing.T) {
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
		all["files alone"] = files
	} else {
		all["large puts over a network"] = func(s *setting.Scenario) { all["large puts"](s); tcp(s) }
	}
	all["network alone"], all["a delay"] = tcp, delayed
	if p.processes {
		all["embedded, durable"] = func(s *setting.Scenario) { embedded(s); files(s) }
		all["embedded, a delay"] = func(s *setting.Scenario) { embedded(s); delayed(s) }
		all["embedded, one node"] = func(s *setting.Scenario) { embedded(s); s.Nodes, s.Payload = 1, 0 }
	}
	for name, change := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.measure(t, p.request(t, change))
		})
	}
	t.Run("at a rate", p.atRates)
	t.Run("interval by interval", func(t *testing.T) {
		t.Parallel()
		q := p.request(t, func(*setting.Scenario) {})
		q.Duration, q.Intervals = 0.95, true
		p.measure(t, q)
	})
}

// atRates: every due write is counted and has a latency, also if the clients are too few to issue
// it.
func (p program) atRates(t *testing.T) {
	for _, inflight := range []int{1, 200} {
		q := p.request(t, func(s *setting.Scenario) {
			if delayed(s); p.processes {
				embedded(s)
			}
			s.Rate, s.Arrivals = 200, setting.ArrivalsConstant
			s.Clients, s.Inflight = 1, inflight
		})
		one, err := p.Measure(t.Context(), q, func(string) {})
		if err != nil {
			t.Fatal(err)
		}
		g := one.Generator
		if !one.Safety.OK || g.Offered != 120 || result.Decode(one.Histogram).TotalCount() < 120 || one.Latency.P50 < 60e3 {
			t.Errorf("%d in flight: %+v, %+v, %+v", inflight, g, one.Latency, one.Safety)
		}
		if inflight == 1 && (g.Unissued == 0 || one.Latency.P50 < 600e3) {
			t.Errorf("a single client hides its backlog: %+v, %+v", g, one.Latency)
		}
	}
}

func (p program) measure(t *testing.T, q measure.Request) {
	var said []string
	one, err := p.Measure(t.Context(), q, func(line string) { said = append(said, line) })
	if err != nil {
		t.Fatal(err)
	}
	if tooShort(one) && q.Duration < 30 { // an unoptimized build on a busy machine needs longer for one write
		q.Duration, q.Dir = 4*q.Duration, t.TempDir()
		p.measure(t, q)
		return
	}
	p.check(t, q, one)
	if len(said) < 2 || !strings.HasPrefix(said[0], p.name+"  ") {
		t.Errorf("progress is %q", said)
	}
}

// tooShort reports whether the measured time missed a step of a write. Each counter advances at
// another step, so one answer does not imply that all of them have advanced.
func tooShort(one *result.Result) bool {
	unwritten := one.Store == setting.StoreWAL && (one.WALSyncs == 0 || one.WALBytes == 0)
	return one.Ops == 0 || one.EntriesPerFrame < 1 || unwritten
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
	thisMachine := result.ThisMachine(q.Dir)
	thisMachine.CPULimit = one.Machine.CPULimit // the suite fills it in, so a program need not
	if one.Machine != thisMachine {
		t.Errorf("machine is %+v, want %+v", one.Machine, thisMachine)
	}
	if delay := time.Duration(q.Scenario.Delay); one.Latency.P50 < float64(delay.Microseconds()) {
		t.Errorf("p50 is %g µs with %v between the nodes", one.Latency.P50, delay)
	}
	if q.Scenario.Processes && (len(one.NodeDetails) != q.Scenario.Nodes || one.NodeDetails[0].Machine != one.Machine) {
		t.Errorf("nodes are %+v", one.NodeDetails)
	}
	if one.Warmup != q.Warmup {
		t.Errorf("warm-up is %g s, want %g", one.Warmup, q.Warmup)
	}
	// The histogram has what was answered after the end too, and the same bounds and precision as
	// those of Go programs.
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
		"50 % lease reads: ": func(s *setting.Scenario) { s.ReadRatio, s.Read = 0.5, setting.ReadLease },
		"event snapshot: ":   func(s *setting.Scenario) { s.Event = setting.EventSnapshot },
		"net gnet: ":         func(s *setting.Scenario) { s.Net = setting.NetGnet },
		"net inproc: ":       func(s *setting.Scenario) { delayed(s); s.Net = setting.NetInproc },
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
		wantRefusal(t, c, want)
	}
	q := p.request(t, func(*setting.Scenario) {})
	if err := os.WriteFile(filepath.Join(q.Dir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if one, err := p.Measure(t.Context(), q, func(string) {}); one != nil || err == nil || !strings.Contains(err.Error(), "want an empty directory") {
		t.Errorf("in a directory that holds something: %v", err)
	}
}

// wantRefusal runs a program, which must exit with 2 and one line that begins with want.
func wantRefusal(t *testing.T, c *exec.Cmd, want string) {
	t.Helper()
	var words bytes.Buffer
	c.Stderr = &words
	err := c.Run()
	if c.ProcessState.ExitCode() != 2 || !strings.HasPrefix(words.String(), want) || strings.Count(words.String(), "\n") != 1 {
		t.Errorf("%v, %q, want exit code 2 and %q", err, words.String(), want)
	}
}

// namesFailedChild gives the last node the address of the first, which is in use.
func (p program) namesFailedChild(t *testing.T) {
	q := p.request(t, embedded)
	q.Links[2] = q.Links[0]
	one, err := p.Measure(t.Context(), q, func(string) {})
	if one != nil || err == nil || !strings.Contains(err.Error(), "node 3 did not start") || !strings.Contains(err.Error(), "in use") {
		t.Errorf("%+v, %v", one, err)
	}
}

// namesKilledChild kills one follower in the measured time. The result must name it, and the other
// nodes are still checked.
func (p program) namesKilledChild(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var once sync.Once
	q := p.request(t, embedded)
	q.Duration = 3600
	one, err := p.Measure(ctx, q, func(line string) {
		if strings.Contains(line, "  measure  ") {
			once.Do(func() { killGrandchild(t); cancel() })
		}
	})
	if err != nil || one == nil || one.OK() {
		t.Fatalf("%v, %+v", err, one)
	}
	unread := slices.DeleteFunc(slices.Clone(one.Safety.Hashes), func(hash string) bool { return hash != "" })
	if s := one.Safety; len(unread) != 1 || len(s.Reasons) > 0 || !strings.Contains(s.Unproven[0], "SIGKILL") {
		t.Errorf("safety is %+v", s)
	}
}

// killGrandchild kills a child of the only program that this test runs.
func killGrandchild(t *testing.T) {
	descendant := &process.Process{Pid: int32(os.Getpid())}
	for range 2 {
		children, err := descendant.Children()
		if len(children) == 0 {
			t.Fatalf("process %d has no child: %v", descendant.Pid, err)
		}
		descendant = children[0]
	}
	if err := descendant.Kill(); err != nil {
		t.Fatal(err)
	}
}

// interrupted ends a long measurement once it is under way: there is a result, which says so.
func (p program) interrupted(t *testing.T, change func(s *setting.Scenario)) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var once sync.Once
	q := p.request(t, change)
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
