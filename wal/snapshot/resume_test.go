package snapshot

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// A transfer continues after a failed sync, with or without room for a second file. The power is
// cut at each step.
func TestResumeAfterAFailedSync(t *testing.T) {
	t.Parallel()
	for _, free := range []int64{10 << 30, 1} {
		mem := vfs.NewMem()
		fault := vfstest.NewFault(struct{ vfs.FS }{mem})
		fault.SetFree(free)
		p := newPlay(t, fault)
		if err := errors.Join(p.open(), p.receive(4000)()); err != nil {
			t.Fatal(err)
		}
		part, err := fault.OpenFile(p.store.path(partName(p.offer.info.ID())), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
		if err := errors.Join(part.Sync(), part.Close()); !errors.Is(err, syscall.EIO) {
			t.Fatalf("the sync returns %v", err)
		}
		step := uint64(0)
		cut := func(vfstest.Op, string) {
			step++
			for _, crash := range []vfstest.Crash{vfstest.LoseAll(), {KeepName: 1}, vfstest.RandomCrash(step)} {
				if err := p.check(mem.Crash(crash)); err != nil {
					t.Errorf("%d bytes free, step %d: %v", free, step, err)
				}
			}
		}
		fault.Before(cut)
		if receive(t, p.store, p.offer).Offset() == 0 {
			t.Errorf("%d bytes free: the transfer starts again", free)
		}
		if err := p.receive(p.offer.info.Size)(); err != nil {
			t.Fatal(err)
		}
		cut(0, "")
	}
}

// On a tight disk, the old file gives up each piece before the copy takes it.
func TestResumeNeedsNoSecondCopy(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	fault.SetFree(logBytes)
	p := newPlay(t, fault)
	p.offer = offer(t, 40, 3*copyBytes)
	if err := errors.Join(p.open(), p.receive(5*copyBytes/2)()); err != nil {
		t.Fatal(err)
	}
	var sizes []int64
	fault.Before(func(op vfstest.Op, _ string) {
		if info, err := mem.Stat(p.store.path(partName(p.offer.info.ID()))); err == nil && op == vfstest.OpWrite {
			sizes = append(sizes, info.Size)
		}
	})
	offset := receive(t, p.store, p.offer).Offset()
	if offset < 2*copyBytes || !slices.Equal(sizes, []int64{2 * copyBytes, copyBytes, 0}) {
		t.Errorf("the transfer continues at %d, and the old file had %v bytes", offset, sizes)
	}
}
