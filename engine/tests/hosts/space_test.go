package hosts

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
)

// loneHost is the only member of its groups.
type loneHost struct {
	*engine.Host
	t *testing.T
}

func loneConfig(t *testing.T) engine.Config {
	return engine.Config{
		NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0",
		SegmentBytes: 64 << 10, SpareBytes: -1, RecentBytesMax: 1 << 10,
		Snapshot: engine.SnapshotPolicy{Bytes: -1}, Keep: engine.LogKeep{Entries: -1},
	}
}

func openLone(t *testing.T, cfg engine.Config) loneHost {
	t.Helper()
	h, err := engine.OpenHost(engine.HostConfig{Config: testbed.PlaceAlone(t, cfg)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.Close() })
	return loneHost{h, t}
}

func (h loneHost) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// lead opens a group with a state machine that takes snapshots, unless another one is given.
func (h loneHost) lead(group engine.GroupID, sm engine.StateMachine) *engine.Raft {
	h.t.Helper()
	if sm == nil {
		sm, _ = testbed.KeptMachine(0)
	}
	r, err := h.Open(group, engine.GroupConfig{}, sm)
	h.check(err)
	err = r.Initialize(h.t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: r.Addr()}))
	if !errors.Is(err, engine.ErrInitialized) {
		h.check(err)
	}
	h.check(testbed.Err(r.WaitLeader(h.t.Context())))
	return r
}

// snapshot makes a group write a segment's worth of entries, and take a snapshot.
func (h loneHost) snapshot(r *engine.Raft) {
	h.t.Helper()
	for range 4 {
		h.check(testbed.Err(r.Propose(h.t.Context(), make([]byte, 20<<10))))
	}
	h.check(testbed.Err(r.Trigger().Snapshot(h.t.Context())))
}

func absent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// fullUntilGone is a file system that has no room while a certain file exists.
type fullUntilGone struct {
	vfs.OS
	path atomic.Pointer[string]
}

func (f *fullUntilGone) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	file, err := f.OS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return fullFile{file, f}, nil
}

type fullFile struct {
	vfs.File
	on *fullUntilGone
}

func (f fullFile) WriteAt(p []byte, at int64) (int, error) {
	if path := f.on.path.Load(); path != nil && !absent(*path) {
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(p, at)
}

// leaveTwoSnapshots runs a host until its group 2 has two snapshots, closes it, and returns their
// files, oldest first.
func leaveTwoSnapshots(t *testing.T, cfg engine.Config) []string {
	t.Helper()
	h := openLone(t, cfg)
	two := h.lead(2, nil)
	h.snapshot(two)
	h.snapshot(two)
	h.check(testbed.Err(two.Propose(t.Context(), []byte("follows the purge"))))
	h.check(h.Close())
	taken, _ := filepath.Glob(filepath.Join(cfg.SnapshotDir, "2", "*.snapshot"))
	if len(taken) != 2 {
		t.Fatalf("snapshots %v, want two", taken)
	}
	return taken
}

// After a restart, the useless files of a group give way before the program has opened that group.
func TestClosedGroupGivesWay(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		cfg, disk := loneConfig(t), &fullUntilGone{}
		cfg.SnapshotFS, cfg.SnapshotDir = disk, t.TempDir()
		taken := leaveTwoSnapshots(t, cfg)
		order := []string{filepath.Join(cfg.SnapshotDir, "2", "own.TEMP"), taken[0], taken[0] + ".1.broken"}
		if err := errors.Join(os.WriteFile(order[0], nil, 0o600), os.WriteFile(order[2], nil, 0o600)); err != nil {
			t.Fatal(err)
		}

		h := openLone(t, cfg)
		open := h.lead(1, nil)
		for i, path := range order {
			if absent(path) {
				t.Fatalf("%s was deleted before step %d", path, i)
			}
			disk.path.Store(&path)
			h.snapshot(open)
		}
		disk.path.Store(&taken[1])
		h.check(testbed.Err(open.Propose(t.Context(), []byte("x"))))
		if _, err := open.Trigger().Snapshot(t.Context()); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("with only the newest snapshot of the closed group left: %v", err)
		}
		disk.path.Store(nil)
		h.snapshot(h.lead(2, nil))
	})
}

// A damaged entry that its group can't purge holds up the whole log, so the host asks for help.
func TestDamageThatNoGroupPurges(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		for _, advice := range []string{"is not open: open it", "takes no snapshots: remove it"} {
			cfg := loneConfig(t)
			h, isClosed := openLone(t, cfg), strings.Contains(advice, "not open")
			var sm engine.StateMachine
			if !isClosed {
				sm = testbed.NewRegister()
			}
			busy, rotten := h.lead(1, nil), h.lead(2, sm)
			h.check(testbed.Err(rotten.Propose(t.Context(), []byte("this entry rots"))))
			if isClosed { // it keeps its log behind a snapshot
				h.check(rotten.Close())
				sm, _ = testbed.KeptMachine(0)
				keeping, err := h.Open(2, engine.GroupConfig{Keep: engine.LogKeep{Entries: 100}}, sm)
				h.check(err)
				h.check(testbed.Err(keeping.WaitLeader(t.Context())))
				h.check(testbed.Err(keeping.Propose(t.Context(), []byte("x"))))
				h.check(testbed.Err(keeping.Trigger().Snapshot(t.Context())))
				h.check(keeping.Close())
			}
			segment := filepath.Join(cfg.Dir, "wal", "00000000000000000001")
			content, err := os.ReadFile(segment)
			h.check(err)
			f, err := os.OpenFile(segment, os.O_WRONLY, 0)
			h.check(err)
			_, err = f.WriteAt([]byte("?"), int64(bytes.Index(content, []byte("rots"))))
			h.check(errors.Join(err, f.Close()))

			h.snapshot(busy)
			h.snapshot(busy)
			testbed.Until(t, "the host to report the damage", func() bool {
				err = h.Ready(t.Context())
				return errors.Is(err, codec.ErrCorrupt)
			})
			if !strings.Contains(err.Error(), advice) {
				t.Errorf("%v, want the advice %q", err, advice)
			}
			if isClosed {
				sm, _ = testbed.KeptMachine(0)
				_, err = h.Open(2, engine.GroupConfig{Keep: engine.LogKeep{Entries: 100}}, sm)
				h.check(err)
			} else {
				h.check(h.Remove(t.Context(), 2))
			}
			testbed.Until(t, "the damaged segment to be deleted", func() bool { return absent(segment) && h.Ready(t.Context()) == nil })
			h.check(h.Close())
			openLone(t, cfg)
		}
	})
}
