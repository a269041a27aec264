package metrics

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/netio"
)

var update = flag.Bool("update", false, "write testdata/names.txt anew")

// sink is a state machine without state.
type sink struct{}

func (sink) Apply([]engine.Entry, []engine.Result) error { return nil }

// watched is a cluster over TCP, with logs on disk, whose nodes share a registry.
type watched struct {
	t        *testing.T
	registry *prometheus.Registry
	nodes    map[string]*engine.Raft // by the label node_id
	leader   *engine.Raft
}

func startWatched(t *testing.T) *watched {
	t.Helper()
	w := &watched{t: t, registry: prometheus.NewPedanticRegistry(), nodes: map[string]*engine.Raft{}}
	var members []codec.Node
	for id := codec.NodeID(1); id <= 3; id++ {
		cfg := engine.Config{
			Compare: engine.CompareOff, // a record would move the log between two looks
			NodeID:  id, ClusterID: "watched", Dir: filepath.Join(t.TempDir(), fmt.Sprint(id)), Listen: "127.0.0.1:0", StageInterval: time.Nanosecond,
			ElectionTimeoutMin: time.Minute, // keeps the first leader, however slow the machine is
		}
		c := NewCollector(&cfg)
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := node.Close(); err != nil {
				t.Errorf("closing node %d: %v", id, err)
			}
		})
		c.Attach(node)
		w.registry.MustRegister(c)
		w.nodes[fmt.Sprint(id)] = node
		members = append(members, codec.Node{ID: id, Address: node.Addr()})
	}
	first := w.nodes["1"]
	if err := first.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, members...)); err != nil {
		t.Fatal(err)
	}
	// Each attempt gets more time, since the next one ends it.
	for wait := 50 * time.Millisecond; w.leader == nil; wait *= 2 {
		_ = first.Trigger().Elect() // refused if another node leads
		soon, cancel := context.WithTimeout(t.Context(), wait)
		if leader, err := first.WaitLeader(soon); err == nil {
			w.leader = w.nodes[fmt.Sprint(leader.ID)]
		} else if t.Context().Err() != nil {
			t.Fatal(err)
		}
		cancel()
	}
	return w
}

// gather returns all metric families by name.
func gather(t *testing.T, registry *prometheus.Registry) map[string]*dto.MetricFamily {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]*dto.MetricFamily{}
	for _, f := range families {
		all[f.GetName()] = f
	}
	return all
}

func labelsOf(m *dto.Metric) map[string]string {
	labels := map[string]string{}
	for _, l := range m.GetLabel() {
		labels[l.GetName()] = l.GetValue()
	}
	return labels
}

// values returns the numbers of a family, for histograms their counts, by the value of a label.
func values(f *dto.MetricFamily, label string) map[string]float64 {
	all := map[string]float64{}
	for _, m := range f.GetMetric() {
		all[labelsOf(m)[label]] += m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
	}
	return all
}

// TestNames compares names, types, labels and help texts with testdata, because dashboards and
// alerts depend on them.
func TestNames(t *testing.T) {
	t.Parallel()
	w := startWatched(t)
	openHost(t, w.registry, 10, 1)
	problems, err := testutil.GatherAndLint(w.registry)
	if err != nil || len(problems) > 0 {
		t.Errorf("conventions: %v, %v", problems, err)
	}
	var lines []string
	for name, f := range gather(t, w.registry) {
		labels := map[string]bool{}
		for _, m := range f.GetMetric() {
			for label := range labelsOf(m) {
				labels[label] = true
			}
		}
		delete(labels, "cluster_id")
		delete(labels, "node_id")
		line := fmt.Sprintf("%s %s", name, strings.ToLower(f.GetType().String()))
		for label := range labels {
			line += " by " + label
		}
		lines = append(lines, line+": "+f.GetHelp())
	}
	slices.Sort(lines)
	got := strings.Join(lines, "\n") + "\n" // of a node, and of a host with several groups
	const golden = "testdata/names.txt"
	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs from the leader's series; go test -update rewrites it. The series are\n%s", golden, got)
	}
}

// TestValues: the values collected from an idle cluster match its nodes and the preceding
// operations.
func TestValues(t *testing.T) {
	w := startWatched(t)
	const puts = 50
	for range puts {
		if _, err := w.leader.Propose(t.Context(), make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	rest, err := w.leader.Wait(t.Context(), engine.When("all acknowledgements, its own disk's among them", func(m engine.Metrics) bool {
		return m.Flushed == m.Last && !slices.ContainsFunc(m.Peers, func(p engine.PeerMetrics) bool { return p.Match < m.Last.Index })
	}))
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range w.nodes {
		if _, err := node.Wait(t.Context(), engine.AppliedAtLeast(rest.Last.Index)); err != nil {
			t.Fatal(err)
		}
	}
	all, leader := gather(t, w.registry), fmt.Sprint(w.leader.NodeID())
	for id, node := range w.nodes {
		m := node.Metrics()
		for name, want := range map[string]float64{
			"node_running": 1, "node_leader_heard": 1, "node_voter": 1, "node_term": float64(m.Term),
			"log_last_index": float64(rest.Last.Index), "log_flushed_index": float64(rest.Last.Index),
			"log_committed_index": float64(rest.Last.Index), "log_applied_index": float64(rest.Last.Index),
			"unapplied_entries": 0, "unflushed_bytes": 0, "intake_bytes": 0, "disk_waiting_seconds": 0,
			"proposed_entries_total": float64(m.Entries),
		} {
			if got, ok := values(all["millrace_"+name], "node_id")[id]; !ok || got != want {
				t.Errorf("%s of node %s is %v, %v, want %v", name, id, got, ok, want)
			}
		}
		for _, name := range []string{"disk_sync_seconds", "apply_seconds", "wal_syncs_total", "network_sent_bytes_total", "events_total"} {
			if got := values(all["millrace_"+name], "node_id")[id]; got == 0 {
				t.Errorf("%s of node %s is 0", name, id)
			}
		}
		if want := map[bool]float64{true: puts}[id == leader]; m.Entries < uint64(want) {
			t.Errorf("node %s has proposed %d entries, want %v or more", id, m.Entries, want)
		}
	}
	for _, m := range all["millrace_node_role"].GetMetric() {
		l := labelsOf(m)
		if leads := l["role"] == "leader" && m.GetGauge().GetValue() == 1; leads != (l["role"] == "leader" && l["node_id"] == leader) {
			t.Errorf("node %s is shown as leader: %v; node %s leads", l["node_id"], leads, leader)
		}
	}
	lags := values(all["millrace_peer_lag_entries"], "peer_id")
	delete(w.nodes, leader)
	for id := range w.nodes {
		if lag, ok := lags[id]; !ok || lag != 0 {
			t.Errorf("peer %s lags by %v, %v, want 0", id, lag, ok)
		}
	}
	if len(lags) != 2 {
		t.Errorf("there are lags of %v, want those of the two followers", lags)
	}
	for stage, n := range values(all["millrace_put_stage_seconds"], "stage") {
		if n == 0 {
			t.Errorf("no times for stage %s", stage)
		}
	}
}

// TestCollectorWithoutAnAnswer: a node that can't answer or has stopped doesn't delay a collection,
// and is shown as not running. Other observers are still called.
func TestCollectorWithoutAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int64
		log := engine.MemoryLog()
		cfg := engine.Config{
			NodeID: 1, ClusterID: "one", Log: log, Transport: netio.NewNetwork().Transport(1, "one", log.Incarnation()),
			ApplyTime: func(time.Duration) { told.Add(1) },
		}
		c := NewCollector(&cfg)
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(c)
		running := func(when string, want float64, families int) {
			t.Helper()
			all := gather(t, registry)
			if got := values(all["millrace_node_running"], "node_id")["1"]; got != want || (len(all) > 10) != (families > 10) {
				t.Errorf("%s: running is %v, with %d families, want %v and about %d", when, got, len(all), want, families)
			}
		}
		running("before it is opened", 0, 5)
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		c.Attach(node)
		running("open", 1, 50)
		if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1})); err != nil {
			t.Fatal(err)
		}
		if _, err := node.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := node.Propose(t.Context(), nil); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if got := values(gather(t, registry)["millrace_apply_seconds"], "node_id")["1"]; got == 0 || int64(got) != told.Load() {
			t.Errorf("%v calls of Apply are shown, but %d were observed", got, told.Load())
		}
		if err := node.Inspect(t.Context(), func(*engine.View) { running("held up", 0, 5) }); err != nil {
			t.Error(err)
		}
		running("free again", 1, 50)
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		running("closed", 0, 5)
	})
}

// tally is a state machine that counts the calls of Apply.
type tally struct{ calls atomic.Int64 }

func (c *tally) Apply([]engine.Entry, []engine.Result) error {
	c.calls.Add(1)
	return nil
}

// TestCollectorsOfOneConfig: nodes opened with copies of one configuration, including the earlier
// collectors, show only their own times.
func TestCollectorsOfOneConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		cfg := engine.Config{ClusterID: "one", StageInterval: time.Nanosecond}
		machines := map[string]*tally{}
		for id := engine.NodeID(1); id <= 4; id++ {
			cfg.NodeID, cfg.Log = id, engine.MemoryLog()
			cfg.Transport = netio.NewNetwork().Transport(id, cfg.ClusterID, cfg.Log.Incarnation())
			machine := &tally{}
			if id < 4 { // the last one has no collector of its own
				c := NewCollector(&cfg)
				registry.MustRegister(c)
				machines[fmt.Sprint(id)] = machine
			}
			node, err := engine.Open(cfg, machine)
			if err != nil {
				t.Fatal(err)
			}
			defer node.Close()
			if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: id})); err != nil {
				t.Fatal(err)
			}
			if _, err := node.WaitLeader(t.Context()); err != nil {
				t.Fatal(err)
			}
			for range id - 1 {
				if _, err := node.Propose(t.Context(), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		synctest.Wait()
		all := gather(t, registry)
		applies, stages := values(all["millrace_apply_seconds"], "node_id"), values(all["millrace_put_stage_seconds"], "node_id")
		for id, machine := range machines {
			if got, want := applies[id], machine.calls.Load(); int64(got) != want {
				t.Errorf("node %s shows %v calls of Apply, but had %d", id, got, want)
			}
			if puts := id != "1"; stages[id] > 0 != puts {
				t.Errorf("node %s shows %v stage times, but had proposals: %v", id, stages[id], puts)
			}
		}
	})
}

// TestCollectorsOfDrawnIDs: nodes that draw their IDs when they are opened show them, and their
// times. A collector may be registered before.
func TestCollectorsOfDrawnIDs(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	var nodes []*engine.Raft
	for range 2 {
		address := loopback.Address(t)
		cfg := engine.Config{ClusterID: "drawn", Dir: t.TempDir(), Listen: address, Join: []string{address}}
		c := NewCollector(&cfg)
		registry.MustRegister(c)
		gather(t, registry)
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		c.Attach(node)
		nodes = append(nodes, node)
	}
	var ids []string
	for _, node := range nodes { // Initialize waits until a node has been open for a second
		if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: node.NodeID(), Address: node.Addr()})); err != nil {
			t.Fatal(err)
		}
		if _, err := node.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := node.Propose(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, fmt.Sprint(node.NodeID()))
	}
	all := gather(t, registry)
	applies, runs := values(all["millrace_apply_seconds"], "node_id"), values(all["millrace_node_running"], "node_id")
	for _, id := range ids {
		if applies[id] == 0 || runs[id] != 1 {
			t.Errorf("node %s shows %v calls of Apply and running %v; all: %v %v", id, applies[id], runs[id], applies, runs)
		}
	}
}

// TestDashboards: the dashboards use only existing series.
func TestDashboards(t *testing.T) {
	names, err := os.ReadFile("testdata/names.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"dashboard.json", "dashboard_hosts.json"} {
		board, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !json.Valid(board) {
			t.Errorf("%s is not valid JSON", file)
		}
		asked := regexp.MustCompile(`millrace_[a-z_]+`).FindAllString(string(board), -1)
		if len(asked) < 20 {
			t.Errorf("%s uses only %d series", file, len(asked))
		}
		for _, name := range asked {
			if name = strings.TrimSuffix(name, "_bucket"); !strings.Contains("\n"+string(names), "\n"+name+" ") {
				t.Errorf("%s uses %s, which is not in testdata/names.txt", file, name)
			}
		}
	}
}
