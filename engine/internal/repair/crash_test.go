package repair

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

const oldNode, newNode codec.NodeID = 1, 2

var (
	now       = oldTime.Add(48 * time.Hour)
	newFolder = folderPrefix + now.Format(timeLayout)
)

// volumes is a file system on which no file can be renamed from one mounted folder to another.
type volumes struct {
	vfs.FS
	mounts []string
}

func (v volumes) Rename(from, to string) error {
	from, to = filepath.ToSlash(from), filepath.ToSlash(to)
	for _, mount := range v.mounts {
		if from == mount || strings.HasPrefix(from, mount+"/") != strings.HasPrefix(to, mount+"/") {
			return syscall.EXDEV
		}
	}
	return v.FS.Rename(from, to)
}

// layout is a way to spread a node over volumes.
type layout struct {
	mounts      []string
	snapshotDir string
	logLost     bool
	// log and snapshots are where a repair must put them.
	log, snapshots string
}

var layouts = map[string]layout{
	"one volume": {log: "/data/" + newFolder + "/wal", snapshots: "/data/" + newFolder + "/snapshot"},
	"mount points": {
		mounts: []string{"/data/wal", "/data/snapshot"},
		log:    "/data/wal/" + newFolder, snapshots: "/data/snapshot/" + newFolder,
	},
	"SnapshotDir": {
		mounts: []string{"/snapshots"}, snapshotDir: "/snapshots",
		log: "/data/" + newFolder + "/wal", snapshots: "/snapshots/" + newFolder,
	},
	"log lost": {
		mounts: []string{"/snapshots"}, snapshotDir: "/snapshots", logLost: true,
		snapshots: "/snapshots/" + newFolder,
	},
}

func (l layout) node(fsys vfs.FS) Node {
	v := volumes{fsys, l.mounts}
	return Node{FS: v, Dir: "/data", SnapshotFS: v, SnapshotDir: l.snapshotDir}
}

func openLog(fsys vfs.FS, id codec.NodeID) error {
	cfg := wal.Config{Dir: "/data", ClusterID: "test", Node: id, Backend: wal.BackendTidwall}
	log, err := wal.OpenSimulation(cfg, wal.Simulation{FS: fsys, Random: rand.Reader, Manual: true})
	if err != nil {
		return err
	}
	return log.Close()
}

func read(t *testing.T, fsys vfs.FS, name string) string {
	t.Helper()
	b, _ := vfs.ReadFile(fsys, name, nil)
	return string(b)
}

// scene is a disk with a node that needs a repair.
type scene struct {
	layout
	disk    *vfs.Mem
	moves   map[string]string // from the path of each file of the node to where it must go
	content map[string]string // of those, and of the files of others
}

func newScene(t *testing.T, l layout) *scene {
	s := &scene{layout: l, disk: vfs.NewMem(), moves: map[string]string{}, content: map[string]string{}}
	_, snapshotDir := l.node(s.disk).snapshots()
	put(t, s.disk, "/data", others...)
	put(t, s.disk, snapshotDir, "20250131/report.csv", "damaged-for-support.tar.gz")
	for _, name := range below("/", tree(t, s.disk, "/")) {
		s.content[name] = read(t, s.disk, name)
	}
	add := func(from, to string, names ...string) {
		for _, name := range names {
			s.moves[filepath.Join(from, name)] = filepath.Join(to, name)
		}
	}
	if !l.logLost {
		check(t, openLog(s.disk, oldNode))
		check(t, openLog(s.disk, oldNode))
		segment := []byte(read(t, s.disk, "/data/wal/"+aSegment))
		segment[10] ^= 1
		write(t, s.disk, "/data/wal/"+aSegment, string(segment))
		write(t, s.disk, "/data/DURABLE", read(t, s.disk, "/data/DURABLE")) // the log does not sync it
		put(t, s.disk, "/data", "JOIN", "JOIN-7", oldFolder+"/IDENTITY", oldFolder+"/wal/"+aSegment)
		add("/data", "/data/"+newFolder, "IDENTITY", "DURABLE", "JOIN", "JOIN-7")
		add("/data/wal", l.log, aSegment)
	}
	snapshots := []string{"1/" + aSnapshot, "1.past", "7/" + aSnapshot}
	put(t, s.disk, snapshotDir, snapshots...)
	write(t, s.disk, snapshotDir+"/1.past", pastMagic)
	add(snapshotDir, l.snapshots, snapshots...)
	for name := range s.moves {
		s.content[name] = read(t, s.disk, name)
	}
	return s
}

// start does what opening a node does, if its cluster can do without it.
func (s *scene) start(fsys vfs.FS) error {
	n := s.node(fsys)
	if !n.Begun() {
		orphan, err := n.Orphan()
		if err != nil {
			return err
		}
		owner, _ := wal.ReadOwner(fsys, n.Dir)
		if orphan == "" && owner.Node != oldNode {
			return openLog(fsys, newNode)
		}
		err = n.CheckInterval(now)
		if err == nil {
			err = n.Begin(now, Reason{Cause: "test", LogLost: s.logLost})
		}
		if err != nil {
			return err
		}
	}
	_, err := n.Finish()
	if err != nil {
		return err
	}
	return openLog(fsys, newNode)
}

// checkBetween checks that the old node is untouched, that its directory is refused, or that it is
// gone.
func (s *scene) checkBetween(t *testing.T, at string, disk *vfs.Mem) {
	t.Helper()
	if s.node(disk).Begun() {
		if err := openLog(disk, oldNode); !errors.Is(err, wal.ErrIdentity) {
			t.Fatalf("%s: opening the log under repair: %v, want a refusal", at, err)
		}
		return
	}
	left := 0
	for name := range s.moves {
		if read(t, disk, name) == s.content[name] {
			left++
		}
	}
	if left != 0 && left != len(s.moves) {
		t.Fatalf("%s: without a marker, %d of %d files are left: %q", at, left, len(s.moves), tree(t, disk, "/"))
	}
}

// checkRepaired checks the end. keepsData is false after a crash that may have lost both names of a
// rename.
func (s *scene) checkRepaired(t *testing.T, at string, disk *vfs.Mem, keepsData bool) {
	t.Helper()
	owner, err := wal.ReadOwner(disk, "/data")
	if err != nil || owner.Node != newNode {
		t.Fatalf("%s: the directory belongs to %+v, %v", at, owner, err)
	}
	for name, content := range s.content {
		to, own := s.moves[name]
		switch stays := read(t, disk, name) == content; {
		case own == stays:
			t.Fatalf("%s: %s: is the node's: %t, is still there: %t", at, name, own, stays)
		case own && keepsData && read(t, disk, to) != content:
			t.Fatalf("%s: %s did not arrive at %s: %q", at, name, to, tree(t, disk, "/"))
		}
	}
	if err := s.node(disk).CheckInterval(now.Add(time.Hour)); err == nil {
		t.Fatalf("%s: the repair is forgotten", at)
	}
}

// eachStep starts the node, and calls step before each change of the disk, and at the end.
func (s *scene) eachStep(t *testing.T, disk *vfs.Mem, step func(at string)) {
	t.Helper()
	watched, steps := vfstest.NewFault(disk), 0
	watched.Before(func(op vfstest.Op, name string) {
		if op != vfstest.OpOpen && op != vfstest.OpRead && op != vfstest.OpReadDir {
			steps++
			step(fmt.Sprintf("before step %d, %v %s", steps, op, name))
		}
	})
	check(t, s.start(watched))
	step("at the end")
}

func eachLayout(t *testing.T, test func(*testing.T, *scene)) {
	for _, name := range slices.Sorted(maps.Keys(layouts)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newScene(t, layouts[name]))
		})
	}
}

// TestPowerCutAtEachStep: whatever a power cut leaves, the next start ends with a new node.
func TestPowerCutAtEachStep(t *testing.T) {
	eachLayout(t, func(t *testing.T, s *scene) {
		seed := uint64(0)
		s.eachStep(t, s.disk, func(at string) {
			seed += 3
			crashes := []vfstest.Crash{
				vfstest.LoseAll(), vfstest.KeepAll(), vfstest.RandomCrash(seed),
				{Seed: seed + 1, KeepBlock: 1, KeepName: 0.5}, {Seed: seed + 2, KeepBlock: 0.5, KeepName: 0.5},
			}
			for i, crash := range testenv.Sample(crashes[:3], crashes) {
				image, at := s.disk.Crash(crash), fmt.Sprintf("%s, crash %+v", at, crash)
				s.checkBetween(t, at, image)
				if err := s.start(image); err != nil {
					t.Fatalf("%s: %v", at, err)
				}
				s.checkRepaired(t, at, image, i < 2)
			}
		})
		if _, err := s.disk.Stat("/data/" + oldFolder); err == nil {
			t.Error("the data of the earlier repair is still there")
		}
	})
}

// TestErrorAtEachStep: one operation fails, or the process is killed there. The next start finishes
// the repair, and then the power is cut: what the first process left unsynced must be durable, too.
func TestErrorAtEachStep(t *testing.T) {
	eachLayout(t, func(t *testing.T, s *scene) {
		for _, killed := range []bool{false, true} {
			for nth := 1; ; nth++ {
				disk, steps := s.disk.Crash(vfstest.KeepAll()), 0
				failing := vfstest.NewFault(disk)
				for _, op := range []vfstest.Op{
					vfstest.OpCreate, vfstest.OpWrite, vfstest.OpSync, vfstest.OpSyncDir, vfstest.OpMkdir, vfstest.OpRemove, vfstest.OpRename,
				} {
					failing.InjectIf(op, func() bool {
						steps++
						return steps == nth || killed && steps > nth
					}, vfstest.Fail, syscall.EIO)
				}
				_ = s.start(failing) // some steps may fail without harm
				if failing.Injected() == 0 {
					break
				}
				at := fmt.Sprintf("step %d fails, killed: %t", nth, killed)
				disk.Kill()
				s.checkBetween(t, at, disk)
				if err := s.start(disk); err != nil {
					t.Fatalf("%s: %v", at, err)
				}
				// After an error of its probe, a repair may choose another folder.
				s.checkRepaired(t, at, disk.Crash(vfstest.LoseAll()), killed)
			}
		}
	})
}

// TestHeldFilesDontStopARepair: another program holds the spare files, and the data of an earlier
// repair.
func TestHeldFilesDontStopARepair(t *testing.T) {
	eachLayout(t, func(t *testing.T, s *scene) {
		put(t, s.disk, "/data", "wal/spare-1.TEMP", recordName(oldTime))
		failing, held := vfstest.NewFault(s.disk), false
		failing.Before(func(_ vfstest.Op, name string) {
			base := filepath.Base(name)
			held = strings.Contains(name, oldFolder) || base == "spare-1.TEMP" || base == recordName(oldTime)
		})
		failing.InjectIf(vfstest.OpRemove, func() bool { return held }, vfstest.Fail, syscall.EBUSY)
		failing.InjectIf(vfstest.OpRename, func() bool { return held }, vfstest.Fail, syscall.EBUSY)
		check(t, s.start(failing))
		s.checkRepaired(t, "at the end", s.disk.Crash(vfstest.LoseAll()), true)
	})
}

// TestMarkerReturnsBesideANewLog: the process is killed before the marker's deletion is durable,
// and the power is cut once the next one has created an empty segment. That must not replace the
// old segment.
func TestMarkerReturnsBesideANewLog(t *testing.T) {
	s := newScene(t, layouts["one volume"])
	n := s.node(s.disk)
	check(t, n.Begin(now, Reason{}))
	marker := read(t, s.disk, n.markerName())
	_, err := n.Finish()
	check(t, err)
	write(t, s.disk, n.markerName(), marker)
	write(t, s.disk, "/data/wal/"+aSegment, "")
	check(t, s.start(s.disk))
	s.checkRepaired(t, "at the end", s.disk, true)
}

// TestVolumeIsMissingAfterACrash: the machine comes back in the middle of a repair, without a
// volume.
func TestVolumeIsMissingAfterACrash(t *testing.T) {
	for _, mount := range layouts["mount points"].mounts {
		s := newScene(t, layouts["mount points"])
		check(t, s.node(s.disk).Begin(now, Reason{}))
		check(t, s.disk.Rename(mount, "/data/elsewhere"))
		check(t, s.disk.Mkdir(mount, folderPerm))
		if err := s.start(s.disk); !errors.Is(err, wal.ErrNoLog) || !strings.Contains(filepath.ToSlash(err.Error()), mount) {
			t.Fatalf("without %s: %v, want an error that names it", mount, err)
		}
		check(t, s.disk.Remove(mount))
		check(t, s.disk.Rename("/data/elsewhere", mount))
		check(t, s.start(s.disk))
		s.checkRepaired(t, "with "+mount, s.disk, true)
	}
}

// TestFinishOnAFullDisk: no data can be written, and the old data gives way before the repair has
// ended.
func TestFinishOnAFullDisk(t *testing.T) {
	eachLayout(t, func(t *testing.T, s *scene) {
		full := vfstest.NewFault(s.disk)
		n := s.node(full)
		check(t, n.Begin(now, Reason{}))
		full.InjectIf(vfstest.OpWrite, func() bool { return true }, vfstest.Fail, syscall.ENOSPC)
		m, err := n.readMarker()
		check(t, err)
		check(t, n.moveFiles(m))
		for _, root := range n.roots() {
			folders, err := List(s.disk, root.dir)
			check(t, err)
			for _, f := range folders {
				check(t, Delete(s.disk, f))
			}
		}
		_, err = n.Finish()
		check(t, err)
		for _, name := range tree(t, s.disk, "/") {
			if filepath.Base(name) == pinName {
				t.Errorf("%s is left", name)
			}
		}
		check(t, s.start(s.disk))
		s.checkRepaired(t, "at the end", s.disk, false)
	})
}

// TestFilesThatCantBeMoved: the folder of one group is a volume, so the repair must not begin.
func TestFilesThatCantBeMoved(t *testing.T) {
	s := newScene(t, layout{mounts: []string{"/data/snapshot/7"}})
	if err := s.start(s.disk); !errors.Is(err, syscall.EXDEV) {
		t.Fatalf("error %v, want that of the rename", err)
	}
	for name, content := range s.content {
		if read(t, s.disk, name) != content {
			t.Errorf("%s has changed", name)
		}
	}
	n := s.node(s.disk)
	if err := n.CheckInterval(now); err != nil || n.taken(newFolder) {
		t.Errorf("the attempt has left a trace: %v, %q", err, tree(t, s.disk, "/"))
	}
}

// TestRestOfAnUnfinishedRepairStays: version 0.4 moved the identity, and then failed at a mount
// point.
func TestRestOfAnUnfinishedRepairStays(t *testing.T) {
	s := newScene(t, layouts["mount points"])
	moved := "/data/" + unfinishedFolder + "/IDENTITY"
	check(t, s.disk.Mkdir(filepath.Dir(moved), folderPerm))
	check(t, s.disk.Rename("/data/IDENTITY", moved))
	n := s.node(s.disk)
	check(t, n.Begin(now, Reason{}))
	check(t, s.start(s.disk))
	if read(t, s.disk, moved) != s.content[filepath.FromSlash("/data/IDENTITY")] {
		t.Error("the identity of the old log is gone")
	}
	check(t, n.Begin(now.Add(interval), Reason{}))
	if exists(s.disk, moved) {
		t.Error("the next repair has left the identity")
	}
}

func TestInterval(t *testing.T) {
	n := Node{FS: vfs.NewMem(), Dir: "/data"}
	put(t, n.FS, n.Dir, oldFolder+"/IDENTITY")
	for since, allowed := range map[time.Duration]bool{
		0: false, interval - time.Second: false, interval: true, -time.Hour: false, -1000 * interval: true,
	} {
		if err := n.CheckInterval(oldTime.Add(since)); (err == nil) != allowed {
			t.Errorf("%v after a repair: %v, want allowed: %t", since, err, allowed)
		}
	}
}

// TestGroupList: a host may be repaired only while the list is complete, and has no state machine
// on disk.
func TestGroupList(t *testing.T) {
	disk := vfs.NewMem()
	check(t, openLog(disk, oldNode))
	put(t, disk, "/data", "GROUP-of-users")
	expect := func(when string, allowed bool, groups ...codec.GroupID) {
		t.Helper()
		d, err := Node{FS: disk.Crash(vfstest.LoseAll()), Dir: "/data"}.Read()
		check(t, err)
		err = errors.Join(d.CheckManual(), d.CheckListed())
		if (err == nil) != allowed || !slices.Equal(d.Groups(), groups) {
			t.Errorf("%s: groups %v, %v; want %v, allowed: %t", when, d.Groups(), err, groups, allowed)
		}
	}
	var failure error
	full := vfstest.NewFault(disk)
	list := OpenGroupList(full, "/data", []codec.GroupID{1, 2}, func(err error) { failure = err })
	list.Opening(1, false)
	list.Wait()
	expect("group 2 was never opened", false, 1, 2)
	list.Opening(2, false)
	list.Wait()
	expect("all were opened", true, 1, 2)
	list.Opening(3, true)
	list.Wait()
	expect("group 3 is on disk", false, 1, 2, 3)
	list.Removed(3)
	expect("group 3 was removed", true, 1, 2)
	check(t, openLog(disk, oldNode))
	expect("the log was opened without the list", false, 1, 2)
	list = OpenGroupList(full, "/data", []codec.GroupID{2}, func(err error) { failure = err })
	expect("group 1 has left the log", true, 2)
	full.Inject(vfstest.OpCreate, 1, vfstest.Fail, syscall.ENOSPC)
	list.Opening(4, false)
	list.Wait()
	list.Opening(5, false)
	list.Wait()
	expect("group 4 could not be listed", false, 2)
	if !errors.Is(failure, syscall.ENOSPC) {
		t.Errorf("reported %v, want the full disk", failure)
	}
}
