package hosts

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestHostMetrics: a host shows its log and transport once, and finds the group that does most.
func TestHostMetrics(t *testing.T) { testbed.Virtually(t, testHostMetrics) }

func testHostMetrics(t *testing.T) {
	groups := []engine.GroupID{1, 2, 3, 9}
	h := testbed.StartHostsWith(t, testbed.NoRecords, groups...)
	h.Initialize(groups...)
	for _, group := range groups {
		h.Write(0, group, "x")
		for i := range h.Hosts {
			h.Machines[i][group].Await(t, 1)
			h.Machines[i][group].Cost.SetEntryTime(time.Microsecond)
		}
	}
	var before [3]engine.HostMetrics
	led := 0
	for i, host := range h.Hosts {
		before[i] = host.Metrics()
		m := &before[i]
		led += m.Led
		if m.Open != len(groups) || len(m.Groups) != len(groups) || m.Leaderless != 0 || m.Transport == nil || m.WAL == nil || m.Events[engine.EventLeaderChanged] < 4 {
			t.Errorf("host %d: %+v", i+1, m)
		}
	}
	if led != len(groups) {
		t.Errorf("%d groups are led, want %d", led, len(groups))
	}
	for range 20 {
		h.Write(0, 3, "busy")
	}
	for i, host := range h.Hosts {
		h.Machines[i][3].Await(t, 21)
		m := host.Metrics()
		if busiest := m.Busiest(2, before[i]); len(busiest) != 2 || busiest[0].Group != 3 || busiest[0].Entries < 20 || busiest[0].Bytes < 20*4 ||
			busiest[0].ApplyTime == 0 || busiest[0].Leader == 0 || busiest[1].Entries != 0 {
			t.Errorf("host %d: the busiest groups are %+v", i+1, busiest)
		}
		if got := m.Total.Entries - before[i].Total.Entries; got < 20 {
			t.Errorf("host %d has written %d entries, want 20", i+1, got)
		}
	}
	if err := h.Rafts[0][3].Close(); err != nil {
		t.Fatal(err)
	}
	m := h.Hosts[0].Metrics()
	if m.Open != len(groups)-1 || m.Total.Entries < 20 {
		t.Errorf("after group 3 was closed, %d are open, and all have written %d entries", m.Open, m.Total.Entries)
	}
	h.OpenGroup(0, 3)
	again := h.Hosts[0].Metrics()
	if again.Total.Entries < m.Total.Entries || again.Busiest(9, m)[0].Entries > 20 {
		t.Errorf("after group 3 was opened again: %+v", again)
	}
}

// TestMetricsWakeNoGroup: metrics of a host cost the same whatever its groups do.
func TestMetricsWakeNoGroup(t *testing.T) {
	t.Parallel()
	h, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "hosts", Log: engine.MemoryLog(), Listen: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	r, err := h.Open(3, engine.GroupConfig{}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Inspect(t.Context(), func(*engine.View) { // the loop does nothing else meanwhile
		if m := h.Metrics(); m.Open != 1 || m.Leaderless != 0 || m.Groups[0].Rounds == 0 {
			t.Errorf("%+v", m)
		}
	}); err != nil {
		t.Error(err)
	}
}

// TestHostEvents: one stream has the events of all groups.
func TestHostEvents(t *testing.T) { testbed.Virtually(t, testHostEvents) }

func testHostEvents(t *testing.T) {
	h := testbed.StartHosts(t, 1, 2)
	stream, err := h.Hosts[1].Events(engine.EventLeaderChanged)
	if err != nil {
		t.Fatal(err)
	}
	h.Initialize(1, 2)
	seen := map[engine.GroupID]bool{}
	for e := range stream.All(h.Context()) {
		if e.Kind() != engine.EventLeaderChanged {
			t.Errorf("%+v", e)
		}
		if e.Event.(engine.LeaderChanged).Leader.ID != 0 {
			seen[e.Group] = true
		}
		if seen[1] && seen[2] {
			break
		}
	}
	if !seen[1] || !seen[2] || len(seen) != 2 || stream.Dropped() != 0 {
		t.Errorf("leaders of groups %v, %d dropped", seen, stream.Dropped())
	}
	if _, err := h.Hosts[1].Events(engine.EventKind(200)); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("an unknown kind: %v", err)
	}
	if err := h.Hosts[1].Close(); err != nil {
		t.Fatal(err)
	}
	for range stream.All(h.Context()) { // until the host's end
	}
	if _, err := stream.Next(t.Context()); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("after the end: %v, want ErrStopped", err)
	}
	stream.Close()
}
