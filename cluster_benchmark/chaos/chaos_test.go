package chaos

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/chaos/testbed"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

var long = flag.Bool("chaos.long", false, "look for every planted fault under all kinds of faults, which takes minutes")

// calm lets every kind of call be answered in a run with a single fault. Without it, the clients
// stop as soon as writes resume, while a reader may still wait for its last call to time out.
const calm = 2 * readTimeout

func run(t *testing.T, o Options) (*Outcome, error) {
	t.Helper()
	// Every second node writes past the page cache, and the planted faults need syncs that take
	// time.
	o.Dir, o.Program, o.Arguments, o.Tell = testenv.DiskDir(t), os.Args[0], []string{"node"}, func(line string) { t.Log(line) }
	out, err := Run(t.Context(), o)
	if out == nil {
		t.Fatal(err)
	}
	return out, err
}

// keepsItsPromises runs a cluster under each fault that was asked for, however short the time.
func keepsItsPromises(t *testing.T, plain bool, net string, faults ...string) {
	t.Helper()
	out, err := run(t, Options{Nodes: 3, Duration: time.Second, Calm: calm, Seed: 1, Faults: faults, Plain: plain, Net: net})
	if err != nil {
		t.Error(err)
	}
	for _, k := range out.Kinds {
		if k.Injected == 0 || out.Verdict.Appends.Done == 0 {
			t.Errorf("%+v", out)
		}
	}
}

// The outcome counts the path that the logs took. Node 2 would write directly without the option.
// The even seed turns on the drifting clock, which must not block the count.
func TestSyncsAreCounted(t *testing.T) {
	t.Parallel()
	out, err := run(t, Options{Nodes: 3, Duration: time.Second, Calm: calm, Seed: 2, Faults: []string{"kill-leader"}, Plain: true, WALWrites: "no-io-uring"})
	if err != nil {
		t.Fatal(err)
	}
	if s := out.Syncs; s.Buffered == 0 || s != (member.Syncs{Buffered: s.Buffered}) {
		t.Errorf("got %+v, want only buffered syncs without io_uring", s)
	}
}

// TestClusterKeepsItsPromises leaves two faults to [TestSyncsAreCounted] and [TestSeveralGroups],
// and the crash loop to whole runs, unless the long form runs.
func TestClusterKeepsItsPromises(t *testing.T) {
	t.Parallel()
	keepsItsPromises(t, true, setting.NetPlain, testenv.Pick([]string{"kill-all"}, []string{"kill-leader", "kill-all", "crash-loop", "exchange"})...)
}

// TestSeveralGroups: each node is a host, and the checks are made for each group, whose faults name
// it.
func TestSeveralGroups(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	faults := testenv.Pick([]string{"exchange"}, []string{"kill-leader", "exchange"})
	out, err := run(t, Options{Nodes: 3, Groups: 5, Duration: time.Second, Calm: calm, Seed: 1, Faults: faults, Plain: true})
	if err != nil {
		t.Error(err)
	}
	for _, s := range out.Strikes {
		if !strings.Contains(s.Whom, "; group ") || !strings.Contains(s.Whom, ", led by host ") {
			t.Errorf("a fault of %q", s.Whom)
		}
	}
	var table strings.Builder
	if out.Table(&table); !strings.HasPrefix(table.String(), "3 nodes, 5 groups, ") || !strings.Contains(table.String(), "any write of one group,") {
		t.Error(table.String())
	}
}

// TestInterrupted: who ends a run early still gets what was seen by then, which proves nothing.
func TestInterrupted(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, err := Run(ctx, Options{
		Nodes: 3, Duration: time.Hour, Seed: 1, Faults: []string{"transfers"}, Plain: true, Dir: testenv.DiskDir(t), Program: os.Args[0], Arguments: []string{"node"},
		Tell: func(line string) {
			if strings.Contains(line, "transfers") {
				interrupt()
			}
		},
	})
	if out == nil || len(out.Strikes) == 0 || !errors.Is(err, ErrNoProof) || errors.Is(err, ErrBroken) || !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("%+v, %v", out, err)
	}
}

// TestPlantedFaultsAreFound: nodes that acknowledge what is on no disk lose it when all are killed.
func TestPlantedFaultsAreFound(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	// A run can't be much shorter, since its first fault comes before anything was written.
	planted, o := []member.Fault{member.FaultAcknowledgeEarly}, Options{Nodes: 3, Duration: 12 * time.Second, Faults: []string{"kill-all"}, Plain: true}
	if *long {
		planted, o = member.Faults(), Options{Nodes: 3, Duration: time.Minute}
	}
	for _, o.Plant = range planted {
		isFound(t, o)
	}
}

// isFound looks for a planted bug with several seeds.
func isFound(t *testing.T, o Options) {
	t.Helper()
	var err error
	for o.Seed = 1; o.Seed <= 5 && !errors.Is(err, ErrBroken); o.Seed++ {
		_, err = run(t, o)
	}
	if !errors.Is(err, ErrBroken) {
		t.Errorf("%s: %v", o.Plant, err)
	}
}

// TestTurns: each fault comes before any comes again, and only those strike together that can.
func TestTurns(t *testing.T) {
	kinds := Kinds()
	s := newInjector(&cluster{opts: &Options{Seed: 7}}, nil, kinds)
	kinds[0].Cant = testbed.ErrCantTry
	together := 0
	for round := range 20 {
		seen := map[string]bool{}
		for len(seen) < len(kinds)-1 {
			next := s.next()
			for _, k := range next {
				if seen[k.Name] || k.Cant != nil {
					t.Fatalf("round %d: %s comes again, or can't be tried", round, k.Name)
				}
				seen[k.Name] = true
			}
			if len(next) == 2 {
				together++
				if next[0].network && next[1].network || next[0].dark || next[1].dark || !next[0].calm && !next[1].calm {
					t.Errorf("%s strikes together with %s", next[0].Name, next[1].Name)
				}
			}
		}
	}
	if together == 0 {
		t.Error("no two ever strike together")
	}
	for _, k := range kinds {
		k.Cant = testbed.ErrCantTry
	}
	if next := s.next(); next != nil {
		t.Errorf("%v strikes where nothing can be tried", next)
	}
}

// TestOwedFaultsCome, so that a short run is no proof for want of luck alone.
func TestOwedFaultsCome(t *testing.T) {
	kinds := Kinds()
	s := newInjector(&cluster{opts: &Options{Seed: 7}}, nil, kinds)
	if owed := s.owed(); owed != nil {
		t.Errorf("%s is owed, and had no turn", owed[0].Name)
	}
	kinds[3].Injected, kinds[3].Hits, kinds[5].Injected = 1, 9, 1
	if owed := s.owed(); len(owed) != 1 || owed[0] != kinds[5] {
		t.Errorf("what befell nobody does not come again, but %v", owed)
	}
	kinds[5].Injected = triesMax
	if owed := s.owed(); owed != nil {
		t.Errorf("%s comes again for ever", owed[0].Name)
	}
	s.f.opts.Faults = []string{"asked for"}
	if owed := s.owed(); len(owed) != 1 || owed[0] != kinds[0] {
		t.Errorf("what was asked for does not come, but %v", owed)
	}
}

// TestPartitionsAreDrawn: each node is the one that stands alone, or in the middle, at some time;
// there the leader would notice nothing.
func TestPartitionsAreDrawn(t *testing.T) {
	f, err := newCluster(&Options{Nodes: 3, Dir: t.TempDir(), Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	kinds, err := chosen([]string{"halves", "bridge", "star"})
	if err != nil {
		t.Fatal(err)
	}
	s := &injection{cluster: f, random: rand.New(rand.NewPCG(1, 1)), leader: 2}
	for _, x := range kinds {
		seen := map[string]bool{}
		for range 100 {
			whom, _, err := x.inject(t.Context(), s)
			if err != nil {
				t.Fatal(err)
			}
			seen[whom[:2]] = true
		}
		if want := map[string]bool{"[1": true, "[2": x.Name == "halves", "[3": true}; seen["[1"] != want["[1"] || seen["[2"] != want["[2"] || seen["[3"] != want["[3"] {
			t.Errorf("%s: first are %v", x.Name, seen)
		}
	}
}

// TestWhatIsWrongIsSaid, in the table and on the page, whatever a fault's evidence holds.
func TestWhatIsWrongIsSaid(t *testing.T) {
	o := Outcome{
		Options: Options{Nodes: 3, Seed: 9}, Took: 90 * time.Second, Rate: []uint64{5, 0, 70},
		Strikes: []Strike{{Kinds: []string{"loss"}, Whom: "all links", From: time.Second, To: 3 * time.Second}},
		Kinds: []*Kind{
			{Name: "loss", About: "packets are lost", Injected: 1, Silence: time.Second}, {Name: "delay", About: "packets are late", Cant: testbed.ErrCantTry},
			{Name: "star", About: "one is reached"},
		},
		Verdict: safety.Findings{Faults: []safety.Fault{{What: "an append is <lost>", Times: 2, Examples: []string{"client 4"}}}, Appends: safety.Count{Done: 10}},
	}
	var table, page strings.Builder
	o.Table(&table)
	if err := o.Page(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"BROKEN: an append is <lost>, 2 times\n    client 4", "loss          1    0               1s", "delay      can't be tried here", "star       the time was up"} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("want %q in\n%s", want, &table)
		}
	}
	for _, want := range []string{
		"an append is &lt;lost&gt;, 2 times", "loss was injected 1 time and never hit anything", `"name":"loss","bars":[{"from":1,"to":3,"about":"1.0 to 3.0 s: all links"}]`, "2 faults not tried",
	} {
		if !strings.Contains(page.String(), want) {
			_, body, _ := strings.Cut(page.String(), "<body>")
			t.Errorf("want %q in\n%s", want, body)
		}
	}
	if strings.Contains(table.String()+page.String(), "Proven") {
		t.Error("it is said to be proven")
	}
	if err := o.err(); !errors.Is(err, ErrBroken) || !errors.Is(err, ErrNoProof) {
		t.Error(err)
	}
	o.Verdict.Faults, o.Kinds[0].Hits = nil, 3
	table.Reset()
	if o.Table(&table); o.err() != nil || !strings.Contains(table.String(), "Proven: all 10 acknowledged") {
		t.Errorf("%v\n%s", o.err(), &table)
	}
	o.Options.Faults = []string{"loss", "delay"}
	if err := o.err(); !errors.Is(err, ErrNoProof) || !strings.Contains(err.Error(), "delay was asked for") {
		t.Errorf("a fault that was asked for can't be tried: %v", err)
	}
}

func TestOptionsAreChecked(t *testing.T) {
	for want, o := range map[string]Options{
		"nodes 4: want 3 or 5":             {Nodes: 4, Duration: time.Minute},
		"groups 0: want 1 to 64":           {Nodes: 3, Duration: time.Minute},
		"duration 1ms: want 1s or":         {Nodes: 3, Groups: 1, Duration: time.Millisecond},
		"net udp: want tcp, plain, gnet, ": {Nodes: 3, Groups: 1, Duration: time.Minute, Net: "udp"},
		"wal-backend bolt: want direct or": {Nodes: 3, Groups: 1, Duration: time.Minute, WALBackend: "bolt"},
		"wal-writes direct: want another":  {Nodes: 3, Groups: 1, Duration: time.Minute, WALBackend: "tidwall", WALWrites: "direct"},
		"calm -1s: want 0s or more":        {Nodes: 3, Groups: 1, Duration: time.Minute, Calm: -time.Second},
		"faults kill: want some of kill-":  {Nodes: 3, Groups: 1, Duration: time.Minute, Faults: []string{"kill"}},
	} {
		if err := o.Check(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	var names []string
	for _, k := range Kinds() {
		if slices.Contains(names, k.Name) || k.About == "" {
			t.Errorf("%+v", k)
		}
		names = append(names, k.Name)
	}
}

func TestLoopsTLSTidwallAndCompression(t *testing.T) {
	testenv.OnlyFull(t, "puts load on a process per node")
	t.Parallel()
	out, err := run(t, Options{
		Nodes: 3, Duration: time.Second, Calm: calm, Seed: 1, Faults: []string{"kill-leader"}, Plain: true,
		Net: "gnet-tls", WALBackend: "tidwall", Compression: codec.CompressionS2,
	})
	if err != nil {
		t.Fatal(err)
	}
	if out.Syncs.Direct != 0 || !strings.Contains(out.title(), "net gnet-tls, wal-backend tidwall, compression s2") {
		t.Errorf("%s: %+v", out.title(), out.Syncs)
	}
}
