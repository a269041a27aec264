package target

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// steadyGroups opens groups whose first leaders stay.
func steadyGroups(t *testing.T, s setting.Scenario) *hosts {
	t.Helper()
	g := newGroups(s, Site{Dir: t.TempDir()})
	g.nodes.adjust = func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 10*time.Second, 20*time.Second
	}
	if _, err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestGroups(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ store, net string }{
		{setting.StoreMemory, setting.NetInproc}, {setting.StoreWAL, setting.NetInproc}, {setting.StoreMemory, setting.NetTCP}, {setting.StoreWAL, setting.NetTLS},
	} {
		t.Run(c.store+"/"+c.net, func(t *testing.T) {
			t.Parallel()
			const count = 5
			g := steadyGroups(t, setting.Scenario{Nodes: 3, Groups: count, Clients: 12, Payload: 32, Store: c.store, Net: c.net})
			leads := map[codec.NodeID]int{}
			for _, c := range g.Groups {
				leads[c.leading().node.NodeID()]++
			}
			if len(leads) != 3 || max(leads[1], leads[2], leads[3]) > 2 {
				t.Errorf("nodes lead %v groups, want 1 or 2 each", leads)
			}
			books := putTo(t, g.GroupSources(), 12, 20, 32)
			if err := g.Settle(t.Context()); err != nil {
				t.Error(err)
			}
			counted := g.Counters()
			if err := g.Close(); err != nil {
				t.Error(err)
			}
			replicas := g.Replicas()
			if v := safety.Check(books, replicas, nil); !v.OK || v.Acknowledged != 240 || fmt.Sprint(v.Applied) != "[240 240 240]" || len(replicas) != 3*count {
				t.Errorf("%+v, want 240 puts, ok", v)
			}
			if counted.Entries < 240 || counted.Frames == 0 || counted.Rounds == 0 {
				t.Errorf("%+v", counted)
			}
			if wal := c.store == setting.StoreWAL; (counted.WALSyncs > 0) != wal || (counted.WALBytes > 3*240*32) != wal {
				t.Errorf("%d syncs, %d bytes", counted.WALSyncs, counted.WALBytes)
			}
			if _, err := g.GroupSources()[count-1].Proposer(); !errors.Is(err, load.ErrGone) {
				t.Errorf("after Close: %v, want ErrGone", err)
			}
		})
	}
}

// TestOneGroupIsACluster: nodes with a single group are opened by engine.Open, as always.
func TestOneGroupIsACluster(t *testing.T) {
	t.Parallel()
	s := setting.Scenario{Nodes: 1, Clients: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc}
	for count, want := range map[int]string{0: "*target.cluster", 1: "*target.cluster", 2: "*target.hosts"} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			t.Parallel()
			s := s
			s.Groups = count
			target, err := Open(t.Context(), setting.Millrace, s, Site{Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprintf("%T", target); got != want {
				t.Errorf("%d groups: %s, want %s", count, got, want)
			}
			if err := target.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestLogSetUp must not be parallel, since it undoes what TestMain has set.
func TestLogSetUp(t *testing.T) {
	defer func(lowered int) { PreparedBytes = lowered }(PreparedBytes)
	PreparedBytes = preparedBytesDefault
	for s, want := range map[setting.Scenario][2]int64{
		{Store: setting.StoreWAL}:                               {64 << 20, 32 << 20},
		{Store: setting.StoreWAL, Processes: true}:              {64 << 20, 32 << 20},
		{Store: setting.StoreWAL, WALBackend: "tidwall"}:        {0, 32 << 20},
		{Store: setting.StoreWAL, Groups: 2}:                    {64 << 20, 8 << 20},
		{Store: setting.StoreWAL, Event: setting.EventSnapshot}: {64 << 20, 0},
		{Store: setting.StoreWAL, Connect: true}:                {},
		{Store: setting.StoreMemory}:                            {},
	} {
		if prepared, snapshot := LogSetUp(s); prepared != want[0] || snapshot != want[1] {
			t.Errorf("%+v: %d and %d, want %v", s, prepared, snapshot, want)
		}
	}
}
