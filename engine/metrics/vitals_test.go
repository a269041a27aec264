package metrics

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// hangingDisk is a file system that doesn't tell its free space while it hangs.
type hangingDisk struct {
	vfs.FS
	hangs   atomic.Bool
	waiting atomic.Int32
	resumes chan struct{}
}

const freeOnDisk = 1 << 40

func (d *hangingDisk) FreeBytes(string) (int64, error) {
	if d.hangs.Load() {
		d.waiting.Add(1)
		<-d.resumes
	}
	return freeOnDisk, nil
}

// TestFreeSpaceOnHangingDisk: the disk holds up one goroutine, and neither the node nor the other
// series.
func TestFreeSpaceOnHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, log := &hangingDisk{FS: vfs.NewMem(), resumes: make(chan struct{})}, engine.MemoryLog()
		cfg := engine.Config{
			NodeID: 1, ClusterID: "one", Log: log, Transport: netio.NewNetwork().Transport(1, "one", log.Incarnation()),
			SnapshotFS: disk, SnapshotDir: "snapshots",
		}
		c, registry := NewCollector(&cfg), prometheus.NewPedanticRegistry()
		registry.MustRegister(c)
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		c.Attach(node)

		disk.hangs.Store(true)
		began := time.Now()
		for range 3 {
			all := gather(t, registry)
			if free := all["millrace_disk_free_bytes"]; free != nil || values(all["millrace_node_running"], "node_id")["1"] != 1 {
				t.Errorf("the free space is %v and running is %v, want none and 1", free, all["millrace_node_running"])
			}
		}
		if took := time.Since(began); took != answerTimeout || disk.waiting.Load() != 1 {
			t.Errorf("three collections took %v and left %d calls, want %v and 1", took, disk.waiting.Load(), answerTimeout)
		}

		close(disk.resumes)
		synctest.Wait()
		free := values(gather(t, registry)["millrace_disk_free_bytes"], "volume")
		if len(free) != 1 || free["snapshots"] != freeOnDisk {
			t.Errorf("the free space is %v, want %d for snapshots, and none for a log in memory", free, int64(freeOnDisk))
		}
	})
}

// TestEventsBeforeAttach are shown with their time, by a host that draws its ID and by one of its
// groups.
func TestEventsBeforeAttach(t *testing.T) {
	t.Parallel()
	address, began := loopback.Address(t), unixSeconds(time.Now())
	cfg := engine.HostConfig{Config: engine.Config{ClusterID: "drawn", Dir: t.TempDir(), Listen: address, Join: []string{address}}}
	ofHost, ofGroup := NewHostCollector(&cfg, 1), NewCollector(&cfg.Config)
	host, err := engine.OpenHost(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	group, err := host.Open(1, engine.GroupConfig{}, sink{})
	if err != nil {
		t.Fatal(err)
	}
	if err := group.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: host.NodeID(), Address: address})); err != nil {
		t.Fatal(err)
	}
	if _, err := group.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := group.Propose(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	ofHost.Attach(host)
	ofGroup.Attach(group)
	for _, c := range []prometheus.Collector{ofHost, ofGroup} {
		registry := prometheus.NewRegistry()
		registry.MustRegister(c)
		all := gather(t, registry)
		counts, times := values(all["millrace_events_total"], "event"), values(all["millrace_last_event_timestamp_seconds"], "event")
		if won := times["election-won"]; counts["election-won"] != 1 || won < began || won > unixSeconds(time.Now()) {
			t.Errorf("%T shows %v elections, the last at %f, want one since %f", c, counts["election-won"], won, began)
		}
		if at, shown := times["rejoined"]; shown {
			t.Errorf("%T shows a repair at %f, want none", c, at)
		}
		if free := values(all["millrace_disk_free_bytes"], "volume"); free["log"] <= 0 || free["snapshots"] <= 0 {
			t.Errorf("%T shows the free space %v, want some on both volumes", c, free)
		}
		if applies := values(all["millrace_apply_seconds"], "node_id"); applies[labelsFor("", host.NodeID())["node_id"]] == 0 {
			t.Errorf("%T shows the calls of Apply %v, want some for node %d", c, applies, host.NodeID())
		}
	}
}

// TestRepairIsShownAfterRestart: the process that made the repair need not have been scraped.
func TestRepairIsShownAfterRestart(t *testing.T) {
	t.Parallel()
	addresses := []string{loopback.Address(t), loopback.Address(t), loopback.Address(t)}
	open := func(cfg engine.Config) *engine.Raft {
		t.Helper()
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close() })
		return node
	}
	var cfg engine.Config
	var nodes []*engine.Raft
	for _, address := range addresses {
		cfg = engine.Config{ClusterID: "repaired", Dir: t.TempDir(), Listen: address, Join: addresses, JoinExpect: 3}
		nodes = append(nodes, open(cfg))
	}
	for _, node := range nodes {
		if _, err := node.Wait(t.Context(), engine.AppliedAtLeast(2)); err != nil {
			t.Fatal(err)
		}
	}
	segments, _ := filepath.Glob(filepath.Join(cfg.Dir, "wal", "0*"))
	if err := nodes[2].Close(); err != nil || len(segments) == 0 {
		t.Fatal(err, segments)
	}
	if err := os.WriteFile(segments[0], []byte("not a segment of the log, and longer than the header of one"), 0o600); err != nil {
		t.Fatal(err)
	}
	began := float64(time.Now().Unix())
	for { // a repair needs a leader among the others
		node, err := engine.Open(cfg, sink{})
		if err == nil {
			_ = node.Close()
			break
		}
		if float64(time.Now().Unix()) > began+60 {
			t.Fatal(err)
		}
	}

	c, registry := NewCollector(&cfg), prometheus.NewRegistry()
	c.Attach(open(cfg))
	registry.MustRegister(c)
	at := values(gather(t, registry)["millrace_last_event_timestamp_seconds"], "event")["rejoined"]
	if at < began || at > unixSeconds(time.Now()) {
		t.Errorf("the last repair is shown at %f, want a time since %f", at, began)
	}
}
