package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

var alone = codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// exportOf writes an export of a group, at 100 times its ID.
func exportOf(t *testing.T, group codec.GroupID, state string) Export {
	t.Helper()
	store, err := snapshot.Open(snapshot.Config{FS: vfs.NewMem(), Dir: "old", Cluster: "old", Group: group})
	must(t, err)
	defer store.Close()
	id := codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 1}, Index: 100 * codec.Index(group)}
	w, err := store.Create(snapshot.Meta{Base: codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: codec.LogID{Index: 1}, Membership: alone}}})
	must(t, err)
	_, err = io.WriteString(w, state)
	must(t, err)
	info, err := w.Commit()
	must(t, err)
	dir := filepath.Join(t.TempDir(), "export")
	must(t, store.Export(info, vfs.OS{}, dir))
	return Export{Dir: dir}
}

func targetOn(disk vfs.FS, snapshotDir string) *Target {
	return &Target{
		Log:       wal.Config{Dir: "/new", ClusterID: "new", Node: 1, Backend: wal.BackendTidwall},
		Snapshots: snapshot.Config{FS: disk, Dir: snapshotDir, Cluster: "new"},
		Apart:     snapshotDir != "/new/snapshot",
	}
}

func importOn(disk vfs.FS, snapshotDir string, exports ...Export) error {
	_, err := targetOn(disk, snapshotDir).Import(disk, exports, alone)
	return err
}

// imported returns the index and state of each group of the new node, and nothing if there is no
// node.
func imported(t *testing.T, disk vfs.FS, snapshotDir string) map[codec.GroupID]string {
	t.Helper()
	f, err := Open(disk, Source{Dir: "/new", SnapshotDir: snapshotDir})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	must(t, err)
	defer f.Close()
	must(t, f.Missing)
	states := map[codec.GroupID]string{}
	for _, group := range f.Held() {
		s, err := f.Member(group)
		must(t, err)
		if len(s.Snapshots) == 0 {
			t.Fatalf("group %d is in the log, but has no snapshot", group)
		}
		r, err := s.store.Open(s.Snapshots[0])
		must(t, err)
		state, err := io.ReadAll(r)
		must(t, errors.Join(err, r.Close()))
		states[group] = fmt.Sprint(s.Core.Status().LastLog.Index, " ", string(state))
	}
	return states
}

// powerCuts calls work, and returns the disks that a power cut before each of its changes would
// leave.
func powerCuts(t *testing.T, disk *vfs.Mem, work func(vfs.FS) error) (cuts []*vfs.Mem) {
	t.Helper()
	watched, seen := vfstest.NewFault(disk), make(chan struct{}, 1)
	watched.Before(func(op vfstest.Op, _ string) {
		seen <- struct{}{} // the log writes from a goroutine of its own
		defer func() { <-seen }()
		if op != vfstest.OpOpen && op != vfstest.OpRead && op != vfstest.OpReadDir {
			cuts = append(cuts, disk.Crash(vfstest.LoseAll()), disk.Crash(vfstest.KeepAll()), disk.Crash(vfstest.RandomCrash(uint64(len(cuts)))))
		}
	})
	must(t, work(watched))
	return cuts
}

// TestImportInterruptedAtEachStep: the power fails while a node is made, while groups are added to
// it, and while an unfinished node is deleted. Earlier groups stay, none is incomplete, and the
// call can be repeated.
func TestImportInterruptedAtEachStep(t *testing.T) {
	t.Parallel()
	exports := []Export{exportOf(t, 2, "two"), exportOf(t, 1, "one"), exportOf(t, 7, "seven")}
	want := map[codec.GroupID]string{1: "100 one", 2: "200 two", 7: "700 seven"}
	for _, snapshotDir := range []string{"/new/snapshot", "/apart"} {
		for _, earlier := range []int{0, 1} {
			t.Run(fmt.Sprint(filepath.Base(snapshotDir), " after ", earlier), func(t *testing.T) {
				disk := vfs.NewMem()
				if earlier > 0 {
					must(t, importOn(disk, snapshotDir, exports[:earlier]...))
				}
				rest := func(disk vfs.FS) error { return importOn(disk, snapshotDir, exports[earlier:]...) }
				cuts := powerCuts(t, disk, rest)
				if got := imported(t, disk.Crash(vfstest.LoseAll()), snapshotDir); !maps.Equal(got, want) {
					t.Fatalf("after the call, the disk has %v, want %v", got, want)
				}
				for i := len(cuts) - 1; earlier == 0; i-- {
					if imported(t, cuts[i], snapshotDir) == nil { // the most complete of the unfinished nodes
						cuts = append(cuts, powerCuts(t, cuts[i].Crash(vfstest.KeepAll()), rest)...)
						break
					}
				}
				for i := 0; i < len(cuts); i += testenv.Sample(7, 1) {
					cut := cuts[i]
					left := imported(t, cut, snapshotDir)
					if (earlier > 0 && left[2] != want[2]) || (earlier == 0 && left != nil && len(left) != len(want)) {
						t.Fatalf("power cut %d leaves %v", i, left)
					}
					err := rest(cut)
					if complete := len(left) == len(want); complete != errors.Is(err, fs.ErrExist) || (!complete && err != nil) {
						t.Fatalf("power cut %d leaves %v, and the repeated call returns %v", i, left, err)
					}
					if got := imported(t, cut, snapshotDir); !maps.Equal(got, want) {
						t.Fatalf("power cut %d: the repeated call leaves %v, want %v", i, got, want)
					}
				}
			})
		}
	}
}

// TestImportSparesOtherData: an import replaces no group, and no snapshots of another node.
func TestImportSparesOtherData(t *testing.T) {
	t.Parallel()
	disk, two := vfs.NewMem(), exportOf(t, 2, "two")
	must(t, importOn(disk, "/apart", exportOf(t, 1, "one")))
	for what, err := range map[string]error{
		"another state of a group":        importOn(disk, "/apart", two, exportOf(t, 1, "other")),
		"another directory for snapshots": importOn(disk, "/new/snapshot", two),
	} {
		if !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s: %v, want %v", what, err, fs.ErrExist)
		}
	}
	if got := imported(t, disk, "/apart"); len(got) != 1 || got[1] != "100 one" {
		t.Errorf("the refused imports leave %v", got)
	}

	other := &Target{Log: wal.Config{Dir: "/other", ClusterID: "new", Node: 2, Backend: wal.BackendTidwall}}
	stop := errors.New("interrupted")
	if err := other.make(disk, func(*wal.Log) error { return stop }); !errors.Is(err, stop) {
		t.Fatal(err)
	}
	other.Snapshots, other.Apart = snapshot.Config{FS: disk, Dir: "/apart"}, true
	must(t, other.ClearUnfinished(disk))
	if got := imported(t, disk, "/apart"); got[1] != "100 one" {
		t.Errorf("the cleanup of another node leaves %v", got)
	}
}
