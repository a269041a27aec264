package metrics

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// blackHole is a transport that, while drops is set, delivers heartbeats but no entries.
type blackHole struct {
	engine.Transport
	drops *atomic.Bool
}

func (b blackHole) Send(stream codec.Lane, packets []codec.Packet) {
	if b.drops.Load() {
		packets = slices.DeleteFunc(slices.Clone(packets), func(p codec.Packet) bool { return !p.Frame.IsZero() })
	}
	b.Transport.Send(stream, packets)
}

// TestHostShowsStuckWrites, even for a group that has no series of its own.
func TestHostShowsStuckWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		var drops atomic.Bool
		var groups []*engine.Raft
		var members []engine.Node
		network, registry := netio.NewNetwork(), prometheus.NewPedanticRegistry()
		for id := engine.NodeID(1); id <= 3; id++ {
			log := engine.MemoryLog()
			transport := blackHole{network.Transport(id, "hosts", log.Incarnation()), &drops}
			cfg := engine.HostConfig{Config: engine.Config{NodeID: id, ClusterID: "hosts", Log: log, Transport: transport}}
			c := NewHostCollector(&cfg, 0)
			host, err := engine.OpenHost(cfg)
			must(err)
			defer host.Close()
			c.Attach(host)
			registry.MustRegister(c)
			group, err := host.Open(1, engine.GroupConfig{}, sink{})
			must(err)
			groups, members = append(groups, group), append(members, engine.Node{ID: id, Address: host.Addr()})
		}
		must(groups[0].Initialize(t.Context(), engine.NewMembership(members...)))
		leader, err := groups[0].WaitLeader(t.Context())
		must(err)

		// waitAfterWrite returns the sum of the hosts' series, three minutes after a write.
		waitAfterWrite := func() float64 {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			if _, err := groups[leader.ID-1].Propose(ctx, []byte("x")); !drops.Load() {
				must(err)
			}
			<-ctx.Done()
			waits := values(gather(t, registry)["millrace_host_commit_waiting_seconds"], "node_id")
			return waits["1"] + waits["2"] + waits["3"]
		}
		if got := waitAfterWrite(); got != 0 {
			t.Errorf("a healthy group has waited for %v s", got)
		}
		drops.Store(true)
		if got := waitAfterWrite(); got < 179 || got > 180 {
			t.Errorf("a stuck group has waited for %v s, want 180", got)
		}
		drops.Store(false)
		if got := waitAfterWrite(); got != 0 {
			t.Errorf("a group that has recovered has waited for %v s", got)
		}
	})
}
