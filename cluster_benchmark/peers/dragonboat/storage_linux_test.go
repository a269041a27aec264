package main

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// TestManyGroupsReserveNoDiskSpace guards against tan's preallocation, which would fill most disks
// with 256 groups.
func TestManyGroupsReserveNoDiskSpace(t *testing.T) {
	dir := t.TempDir()
	s := setting.Scenario{Nodes: 1, Groups: fewGroupsMax + 1, Clients: 64, Store: setting.StoreWAL, Net: setting.NetInproc}
	c, err := open(t.Context(), setUp{log: tanLog}, s, target.Site{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	var used int64
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			used += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	})
	if err != nil || used >= 64<<20 {
		t.Errorf("%d empty groups take %d bytes, %v; want less than one preallocated file", s.Groups, used, err)
	}
}
