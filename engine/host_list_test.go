package engine

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// A repair must know every group in the log, so a new member has no round before it is listed.
func TestMemberWaitsUntilItIsListed(t *testing.T) {
	t.Parallel()
	cfg := Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	disk := vfstest.NewFault(vfs.OS{})
	cfg.hidden.FS = disk
	h, err := OpenHost(HostConfig{Config: cfg, Workers: 1})
	if err != nil {
		t.Fatal(err)
	}
	open := func(group GroupID) *Raft {
		r, err := h.Open(group, GroupConfig{Witness: true}, nil)
		if err != nil {
			t.Fatal(errors.Join(err, h.Close()))
		}
		return r
	}
	listed := open(1)
	listed.Metrics()
	release := make(chan struct{})
	disk.Before(func(op vfstest.Op, name string) {
		if op == vfstest.OpSyncDir && name == cfg.Dir {
			<-release
		}
	})
	waiting := open(2)
	for range 2 { // the only worker takes members in order
		listed.Metrics()
	}
	if rounds := waiting.live.Work().Rounds; rounds != 0 {
		t.Errorf("group 2 had %d rounds before its file was durable", rounds)
	}
	close(release)
	waiting.Metrics()
	if err := h.Close(); err != nil {
		t.Error(err)
	}
}
