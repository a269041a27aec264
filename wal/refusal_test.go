package wal

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// TestRefusedConfigIsNamedAndLeavesNothing checks that an error shortens values that are too long,
// and that no file is created.
func TestRefusedConfigIsNamedAndLeavesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	long := strings.Repeat("x", 1<<20)
	for name, change := range map[string]func(*Config){
		"Dir": func(c *Config) { c.Dir = "/" + long }, "ClusterID": func(c *Config) { c.ClusterID = long }, "Node": func(c *Config) { c.Node = 0 },
		"Backend": func(c *Config) { c.Backend = Backend(long) }, "SegmentBytes": func(c *Config) { c.SegmentBytes = 1 },
		"RecentBytesMax": func(c *Config) { c.RecentBytesMax = -1 }, "ReclaimPercent": func(c *Config) { c.ReclaimPercent = 101 },
	} {
		cfg := Config{Dir: "log", ClusterID: "c", Node: 1}
		change(&cfg)
		l, err := Open(cfg)
		if err == nil {
			t.Fatal(name, l.Close())
		}
		if len(err.Error()) > 1200 {
			t.Errorf("%s: an error of %d bytes", name, len(err.Error()))
		}
	}
	if _, err := snapshot.Open(snapshot.Config{FS: vfs.OS{}, Dir: "snapshots", Cluster: long, Group: codec.GroupID(1)}); err == nil || len(err.Error()) > 1200 {
		t.Errorf("snapshots of a cluster with a long name: %.1500v", err)
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("refused configurations left %v, %v", left, err)
	}
}
