package hosts

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// aloneOn returns the settings of a single node whose log and snapshots are on a disk.
func aloneOn(t *testing.T, disk vfs.FS) engine.Config {
	settings := wal.Config{Dir: "/log", ClusterID: "held", Node: 1, SegmentBytes: 64 << 10}
	log, err := wal.OpenSimulation(settings, wal.Simulation{FS: disk, Random: rand.NewChaCha8([32]byte{})})
	if err != nil {
		t.Fatal(err)
	}
	cfg := engine.Config{NodeID: 1, ClusterID: settings.ClusterID}
	cfg.Log = storage.FileLog{Log: log}
	cfg.Transport = netio.NewNetwork().Transport(1, cfg.ClusterID, log.Incarnation())
	cfg.SnapshotFS, cfg.SnapshotDir = disk, "/snapshots"
	cfg.Keep.Entries = -1
	return cfg
}

func formAndWrite(t *testing.T, n *engine.Raft) {
	alone := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: n.Addr()})
	if err := n.Initialize(t.Context(), alone); err != nil {
		t.Fatal(err)
	}
	if _, err := n.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Put(t, n, []byte("state"))
}

// Close ends the wait for a snapshot's file. That must not count as damage, nor as a failure of
// the state machine.
func TestCloseWhileASnapshotIsHeld(t *testing.T) {
	for _, refusal := range []error{syscall.EBUSY, syscall.EMFILE} {
		testbed.Watched(t, func(t *testing.T) { closeWhileRefused(t, refusal) })
	}
}

func closeWhileRefused(t *testing.T, refusal error) {
	disk := vfstest.NewFault(vfs.NewMem())
	var allowed atomic.Int64 // opens of a snapshot before the first refusal
	held := false
	disk.Before(func(op vfstest.Op, name string) {
		held = op == vfstest.OpOpen && strings.HasSuffix(name, ".snapshot") && allowed.Add(-1) < 0
	})
	disk.InjectIf(vfstest.OpOpen, func() bool { return held }, vfstest.Fail, refusal)
	var state testbed.Blob
	open := func(opens int64) *engine.Raft {
		allowed.Store(opens)
		state = testbed.Blob{}
		n, err := engine.Open(aloneOn(t, disk), &state)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		return n
	}

	n := open(0)
	formAndWrite(t, n)
	time.AfterFunc(time.Second, func() { n.Close() })
	if _, err := n.WriteExport(t.Context(), io.Discard); !errors.Is(err, refusal) {
		t.Errorf("the export returned %v, want %v", err, refusal)
	}
	if err := n.Close(); err != nil {
		t.Errorf("Close during an export: %v", err)
	}

	n = open(2) // Open lists and verifies the file
	if err := n.Close(); err != nil || allowed.Load() >= 0 {
		t.Errorf("Close after %d refusals to a restore: %v", -allowed.Load(), err)
	}

	defer open(100).Close()
	if got := string(state.Get()); got != "state" {
		t.Errorf("the state is %q after a restart", got)
	}
}

func TestCloseWhileASegmentIsHeld(t *testing.T) {
	for name, open := range map[string]func(engine.Config) (*engine.Raft, io.Closer, error){
		"node": func(cfg engine.Config) (*engine.Raft, io.Closer, error) {
			n, err := engine.Open(cfg, &testbed.Blob{})
			return n, n, err
		},
		"host": func(cfg engine.Config) (*engine.Raft, io.Closer, error) {
			h, err := engine.OpenHost(engine.HostConfig{Config: cfg})
			if err != nil {
				return nil, nil, err
			}
			n, err := h.Open(1, engine.GroupConfig{}, &testbed.Blob{})
			return n, h, err
		},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			disk := vfstest.NewFault(vfs.NewMem())
			n, whole, err := open(aloneOn(t, disk))
			if err != nil {
				t.Fatal(err)
			}
			formAndWrite(t, n)
			released := time.Now().Add(time.Minute)
			held := func() bool { return time.Now().Before(released) }
			disk.InjectIf(vfstest.OpCreate, held, vfstest.Fail, syscall.EBUSY)
			disk.InjectIf(vfstest.OpOpen, held, vfstest.Fail, syscall.EBUSY)
			if err := n.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 128<<10)}, func(engine.Result, error) {}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if err := whole.Close(); !errors.Is(err, syscall.EBUSY) || !held() {
				t.Errorf("Close returned %v, %v before the release", err, time.Until(released))
			}
		})
	}
}
