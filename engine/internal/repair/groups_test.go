package repair

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// slowList returns a list of group 1 whose syncs wait until release is closed.
func slowList(t *testing.T) (list *GroupList, disk *vfs.Mem, fault *vfstest.Fault, release chan struct{}) {
	disk, release = vfs.NewMem(), make(chan struct{})
	check(t, openLog(disk, oldNode))
	fault = vfstest.NewFault(disk)
	list = OpenGroupList(fault, "/data", []codec.GroupID{1}, func(err error) { t.Error(err) })
	list.Opening(1, false)
	list.Wait()
	fault.Before(func(op vfstest.Op, _ string) {
		if op == vfstest.OpSyncDir {
			<-release
		}
	})
	return list, disk, fault, release
}

// New groups share a sync, and none goes on before its file would survive a power cut.
func TestGroupsAreListedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 50
		list, disk, fault, release := slowList(t)
		before := fault.Count(vfstest.OpSyncDir)
		var started atomic.Int64
		for group := codec.GroupID(1); group <= groups; group++ {
			list.Opening(group, group%2 == 0)
			list.WhenListed(group, func() {
				d, err := Node{FS: disk.Crash(vfstest.LoseAll()), Dir: "/data"}.Read()
				if err != nil || !slices.Contains(d.Groups(), group) {
					t.Errorf("group %d starts, but a power cut leaves %v, %v", group, d.Groups(), err)
				}
				started.Add(1)
			})
			synctest.Wait()
		}
		if n := started.Load(); n != 1 {
			t.Errorf("%d groups started during the sync, want only the one that was listed before", n)
		}
		close(release)
		list.Wait()
		if n, syncs := started.Load(), fault.Count(vfstest.OpSyncDir)-before; n != groups || syncs != 2 {
			t.Errorf("%d groups started after %d syncs, want %d after 2", n, syncs, groups)
		}
	})
}

// A state machine on disk gets the data of a group only once the list rules out a repair.
func TestStateOnDiskWaitsForTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, disk, _, release := slowList(t)
		go func() {
			synctest.Wait()
			close(release)
		}()
		list.Opening(1, true)
		d, err := Node{FS: disk.Crash(vfstest.LoseAll()), Dir: "/data"}.Read()
		check(t, err)
		if d.CheckManual() == nil {
			t.Error("a power cut now would allow a repair")
		}
		<-release
		list.Wait()
	})
}
