package metrics

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
)

// openHost opens a host that leads groups 1 to n alone, with a collector.
func openHost(t *testing.T, registry *prometheus.Registry, busiestMax, n int) (*HostCollector, *engine.Host, []*engine.Raft) {
	t.Helper()
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "hosts", Log: engine.MemoryLog(), Listen: "127.0.0.1:0", StageInterval: time.Nanosecond}}
	c := NewHostCollector(&cfg, busiestMax)
	host, err := engine.OpenHost(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := host.Close(); err != nil {
			t.Error(err)
		}
	})
	c.Attach(host)
	registry.MustRegister(c)
	groups := make([]*engine.Raft, n)
	for i := range groups {
		if groups[i], err = host.Open(engine.GroupID(i+1), engine.GroupConfig{}, sink{}); err != nil {
			t.Fatal(err)
		}
		if err := groups[i].Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})); err != nil {
			t.Fatal(err)
		}
	}
	for _, group := range groups {
		_ = group.Trigger().Elect() // saves the election timeout
		if _, err := group.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return c, host, groups
}

// TestBusiestGroupIsFound among more groups than have series of their own.
func TestBusiestGroupIsFound(t *testing.T) {
	t.Parallel()
	const groups, busy = 20, 13
	registry := prometheus.NewPedanticRegistry()
	c, host, rafts := openHost(t, registry, 2, groups)
	if shown := values(gather(t, registry)["millrace_group_load"], "group"); len(shown) != 0 {
		t.Errorf("groups %v are shown before any was measured", shown)
	}
	c.groups.begin(time.Now().Add(-chooseInterval), host.Metrics())
	for range 100 {
		if _, err := rafts[busy-1].Propose(t.Context(), make([]byte, 256<<10)); err != nil {
			t.Fatal(err)
		}
	}
	all := gather(t, registry)
	loads := values(all["millrace_group_load"], "group")
	if load := loads[fmt.Sprint(busy)]; len(loads) != 1 || load < busyLoad {
		t.Errorf("loads are %v, want only one for group %d", loads, busy)
	}
	for name, want := range map[string]float64{
		"group_entries_total": 100, "group_entries_bytes_total": 100 * 256 << 10, "group_leads": 1, "host_groups": groups, "host_led_groups": groups,
		"host_entries_total": 100 + groups, "host_running": 1, "apply_seconds": 100, "events_total": groups, "put_stage_seconds": 100,
	} {
		if got := values(all["millrace_"+name], "node_id")["1"]; got < want || want <= 1 && got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	limits, bounds := values(all["millrace_host_queue_limit_bytes"], "queue"), host.Metrics().Bounds
	if len(limits) != 5 || len(all["millrace_host_queue_bytes"].GetMetric()) != 5 || limits["taken"] != float64(bounds.ForwardBytesMax) {
		t.Errorf("limits of the queues are %v, want those of %+v", limits, bounds)
	}
	if err := host.Close(); err != nil {
		t.Fatal(err)
	}
	if all := gather(t, registry); values(all["millrace_host_running"], "node_id")["1"] != 0 || all["millrace_host_groups"] != nil {
		t.Error("a closed host is shown as running")
	}
}

// TestFewSeriesComeAndGo: the choice of groups changes slowly, whatever they do.
func TestFewSeriesComeAndGo(t *testing.T) {
	t.Parallel()
	b, now, work := busiest{max: 3}, time.Unix(0, 0), map[engine.GroupID]time.Duration{}
	metrics := func() (m engine.HostMetrics) {
		for _, id := range slices.Sorted(maps.Keys(work)) {
			m.Groups = append(m.Groups, engine.GroupMetrics{Group: id, GroupWork: engine.GroupWork{ApplyTime: work[id]}})
		}
		m.Open = len(m.Groups)
		return m
	}
	// pass lets each group work for loads[group] milliseconds a second, and checks the choice.
	pass := func(what string, passed time.Duration, loads map[engine.GroupID]int, want ...engine.GroupID) {
		t.Helper()
		for id, load := range loads {
			work[id] += passed * time.Duration(load) / 1000
		}
		now = now.Add(passed)
		b.update(now, metrics())
		if got := slices.Sorted(maps.Keys(b.chosen)); !slices.Equal(got, want) {
			t.Errorf("%s: groups %v, want %v", what, got, want)
		}
	}
	work[1], work[2] = 0, 0
	b.begin(now, metrics())
	pass("as many as fit", time.Second, nil, 1, 2)
	delete(work, 2)
	pass("one was closed", time.Second, nil, 1)
	for id := range engine.GroupID(100) {
		if _, exists := work[id+1]; !exists {
			work[id+1] = 0
		}
	}
	b = busiest{max: 3}
	b.begin(now, metrics())
	pass("all are idle", time.Minute, nil)
	pass("some work", time.Minute, map[engine.GroupID]int{5: 100, 6: 200, 7: 300, 8: 90}, 5, 6, 7)
	pass("another one does a little more", time.Minute, map[engine.GroupID]int{5: 100, 6: 200, 7: 300, 8: 150}, 5, 6, 7)
	pass("another one does much more", time.Minute, map[engine.GroupID]int{5: 100, 6: 200, 7: 300, 8: 250}, 6, 7, 8)
	pass("others do all", time.Minute, map[engine.GroupID]int{10: 500, 11: 600, 12: 700}, 7, 8, 12)
	pass("soon afterwards", time.Second, map[engine.GroupID]int{10: 500, 11: 600, 12: 700}, 7, 8, 12)
	pass("for longer", time.Minute, map[engine.GroupID]int{10: 500, 11: 600, 12: 700}, 8, 11, 12)
	pass("for long", time.Minute, map[engine.GroupID]int{10: 500, 11: 600, 12: 700}, 10, 11, 12)
	pass("all are idle again", time.Minute, nil, 10, 11, 12)
	b.max = 0
	b.begin(now, metrics())
	pass("none is wanted", time.Minute, map[engine.GroupID]int{10: 500})
}
