package membership

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// The directories are volumes of root, and the files in them belong to the service's user.
func TestRootLeavesAVolumeToItsUser(t *testing.T) {
	const user, group, address = 12345, 777, "127.0.0.1:1"
	if err := os.Chown(t.TempDir(), user, group); err != nil {
		t.Skipf("only root can give files away: %v", err)
	}
	if mode, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_SECCOMP, 0, 0); mode != 0 {
		t.Skip("files are not given away under a seccomp filter")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	eachFile := func(cfg engine.Config, do func(name string) error) {
		for _, dir := range []string{cfg.Dir, cfg.SnapshotDir} {
			must(filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
				if err != nil || name == dir {
					return err
				}
				return do(name)
			}))
		}
	}
	checkOwner := func(name string) error {
		var s syscall.Stat_t
		err := syscall.Lstat(name, &s)
		if s.Uid != user || s.Gid != group {
			t.Errorf("%s belongs to %d:%d", name, s.Uid, s.Gid)
		}
		return err
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)}
	cfg.Dir, cfg.SnapshotDir = t.TempDir(), t.TempDir()
	_, err := openOnce(func(c *engine.Config) { *c = cfg })
	must(err)
	eachFile(cfg, func(name string) error { return os.Chown(name, user, group) })

	r, err := engine.Open(cfg, &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}})
	must(err)
	defer r.Close()
	must(r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: address})))
	_, err = r.WaitLeader(t.Context())
	must(err)
	_, err = r.EnsureLinearizable(t.Context())
	must(err)
	_, err = r.Trigger().Snapshot(t.Context())
	must(errors.Join(err, r.Close()))
	eachFile(cfg, checkOwner)

	from := engine.StoppedNode{Dir: cfg.Dir, SnapshotDir: cfg.SnapshotDir}
	cfg.ClusterID = "recovered"
	cfg.Dir, cfg.SnapshotDir = t.TempDir(), t.TempDir()
	must(engine.Recover(cfg, from, address))
	eachFile(cfg, checkOwner)
}
