package vfstest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, m *vfs.Mem, name string, at int64, b []byte) vfs.File {
	t.Helper()
	f, err := m.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	check(t, err)
	_, err = f.WriteAt(b, at)
	check(t, err)
	return f
}

// A power failure loses exactly what was not synced: data, sizes, truncations, names.
func TestCrashLosesOnlyUnsyncedData(t *testing.T) {
	old, young := bytes.Repeat([]byte{1}, 3000), bytes.Repeat([]byte{2}, 5000)
	m := vfs.NewMem()
	f := write(t, m, "f", 0, old)
	check(t, f.Sync())
	g := write(t, m, "gone", 0, old)
	check(t, g.Sync())
	check(t, m.SyncDir("/"))
	write(t, m, "f", 0, young)
	write(t, m, "new", 0, old)
	check(t, m.Remove("gone"))
	check(t, m.Rename("f", "f2"))

	lost := m.Crash(LoseAll())
	if names, _ := lost.ReadDir("/"); !slices.Equal(names, []string{"f", "gone"}) {
		t.Fatal(names)
	}
	if b, err := vfs.ReadFile(lost, "f", nil); err != nil || !bytes.Equal(b, old) {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	kept := m.Crash(KeepAll())
	if names, _ := kept.ReadDir("/"); !slices.Equal(names, []string{"f2", "new"}) {
		t.Fatal(names)
	}
	if b, err := vfs.ReadFile(kept, "f2", nil); err != nil || !bytes.Equal(b, young) {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	// What survived is durable: a second power failure changes nothing.
	if b, err := vfs.ReadFile(kept.Crash(LoseAll()), "f2", nil); err != nil || !bytes.Equal(b, young) {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	check(t, f.Truncate(100))
	if b, _ := vfs.ReadFile(m.Crash(Crash{KeepName: 1}), "f2", nil); !bytes.Equal(b, old) {
		t.Fatalf("truncation that was not synced: %d bytes", len(b))
	}
	check(t, f.Sync())
	if b, _ := vfs.ReadFile(m.Crash(Crash{KeepName: 1}), "f2", nil); !bytes.Equal(b, young[:100]) {
		t.Fatalf("truncation that was synced: %d bytes", len(b))
	}
}

// Over many seeds, every outcome occurs: blocks that are kept, lost, torn or garbage, and each
// choice of sizes and names. The same seed gives the same result.
func TestCrashOutcomes(t *testing.T) {
	m := vfs.NewMem()
	f := write(t, m, "f", 0, bytes.Repeat([]byte{1}, 4*vfs.BlockBytes))
	check(t, f.Sync())
	check(t, m.SyncDir("/"))
	write(t, m, "f", 0, bytes.Repeat([]byte{2}, 8*vfs.BlockBytes))
	write(t, m, "new", 0, []byte("x"))
	fates := map[string]int{}
	for seed := range uint64(300) {
		c := RandomCrash(seed)
		b, err := vfs.ReadFile(m.Crash(c), "f", nil)
		check(t, err)
		again, err := vfs.ReadFile(m.Crash(c), "f", nil)
		if err != nil || !bytes.Equal(b, again) {
			t.Fatalf("seed %d does not repeat itself", seed)
		}
		fates[fmt.Sprintf("blocks %d", (len(b)+vfs.BlockBytes-1)/vfs.BlockBytes)]++
		for at := 0; at < len(b); at += vfs.BlockBytes {
			block := b[at:min(len(b), at+vfs.BlockBytes)]
			count := func(v byte) int { return bytes.Count(block, []byte{v}) }
			switch beyond := at >= 4*vfs.BlockBytes; {
			case count(2) == len(block):
				fates["kept"]++
			case count(1) == len(block) && !beyond:
				fates["old"]++
			case count(0) == len(block) && beyond:
				fates["zero"]++
			case block[0] == 2 && count(2)+count(1)+count(0) == len(block):
				fates["torn"]++
			case beyond:
				fates["garbage"]++
			case count(1)+count(2) != len(block):
				t.Fatalf("seed %d block %d holds what never was there", seed, at/vfs.BlockBytes)
			}
		}
		if _, err := m.Crash(c).Stat("new"); err == nil {
			fates["name kept"]++
		} else {
			fates["name lost"]++
		}
	}
	for _, want := range []string{"kept", "old", "zero", "torn", "garbage", "name kept", "name lost", "blocks 4", "blocks 8"} {
		if fates[want] == 0 {
			t.Errorf("%s never happened: %v", want, fates)
		}
	}
}

func TestFaults(t *testing.T) {
	m := vfs.NewMem()
	f := NewFault(m)
	file, err := f.OpenFile("f", os.O_CREATE|os.O_RDWR, 0o600)
	check(t, err)
	f.Inject(OpWrite, 2, Short, syscall.ENOSPC)
	f.Inject(OpSync, 1, Ignore, nil)
	f.Inject(OpSync, 2, Drop, syscall.EIO)
	f.Inject(OpRename, 1, Fail, syscall.EACCES)
	var seen []Op
	f.Before(func(op Op, _ string) { seen = append(seen, op) })

	_, err = file.WriteAt([]byte("12345678"), 0)
	check(t, err)
	if n, err := file.WriteAt([]byte("abcdefgh"), 8); n != 4 || !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(n, err)
	}
	check(t, m.SyncDir("/"))
	check(t, file.Sync())
	if b, _ := vfs.ReadFile(m.Crash(LoseAll()), "f", nil); len(b) != 0 {
		t.Fatalf("an ignored sync kept %q", b)
	}
	if err := file.Sync(); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	check(t, file.Sync())
	if b, _ := vfs.ReadFile(m, "f", nil); string(b) != "12345678abcd" {
		t.Fatalf("%q can be read", b)
	}
	if b, _ := vfs.ReadFile(m.Crash(LoseAll()), "f", nil); bytes.Contains(b, []byte("1")) {
		t.Fatalf("after a dropped sync another brought %q to the disk", b)
	}
	if err := f.Rename("f", "g"); !errors.Is(err, syscall.EACCES) {
		t.Fatal(err)
	}
	check(t, f.Rename("f", "g"))
	if f.Injected() != 4 || f.Count(OpSync) != 3 || f.Count(OpWrite) != 2 || len(seen) != 7 {
		t.Fatalf("%d injected, %d syncs, %d writes, %v", f.Injected(), f.Count(OpSync), f.Count(OpWrite), seen)
	}
}

// MkdirAll makes all directories that it created durable, and the name of the first existing one.
func TestMkdirAllIsDurable(t *testing.T) {
	for ignored := range 5 {
		m := vfs.NewMem()
		check(t, m.Mkdir("a", 0o700)) // by a process that was killed before it synced
		f := NewFault(m)
		if ignored > 0 {
			f.Inject(OpSyncDir, ignored, Ignore, nil)
		}
		check(t, vfs.MkdirAll(f, "a/b/c/d", 0o700))
		_, err := m.Crash(LoseAll()).Stat("a/b/c/d")
		if (err == nil) != (ignored == 0) {
			t.Errorf("sync %d ignored: %v", ignored, err)
		}
	}
}

// TestVolatile checks that a volatile file system keeps synced files until a power failure, and
// works after it.
func TestVolatile(t *testing.T) {
	m := vfs.NewVolatile()
	f := writeSynced(t, m, "/file", "text")
	check(t, f.Close())
	if got := contents(t, m, "/file"); got != "text" {
		t.Fatalf("%q", got)
	}
	m.Edit("/file", func(n *vfs.MemNode) {
		if len(n.Disk) > 0 || len(n.Dirty) > 0 {
			t.Errorf("%d bytes and %d blocks are kept with the file", len(n.Disk), len(n.Dirty))
		}
	})
	after := m.Crash(KeepAll())
	if names, err := after.ReadDir("/"); err != nil || len(names) > 0 {
		t.Fatalf("%v, %v after a power cut", names, err)
	}
	check(t, writeSynced(t, after, "/file", "again").Close())
}

// durableFile returns a durable file "f" of two pages of ones, opened through a Fault.
func durableFile(t *testing.T) (*vfs.Mem, *Fault, vfs.File) {
	t.Helper()
	m := vfs.NewMem()
	check(t, write(t, m, "f", 0, bytes.Repeat([]byte{1}, 2*vfs.PageBytes)).Sync())
	check(t, m.SyncDir("/"))
	fault := NewFault(m)
	f, err := fault.OpenFile("f", os.O_RDWR, 0)
	check(t, err)
	return m, fault, f
}

// Blocks of a failed sync reach the disk only if they are written after they have left the cache.
func TestRewriteDoesNotHealAFailedSync(t *testing.T) {
	for _, c := range []struct {
		name           string
		drop           func(vfs.FS, vfs.File) error
		cached, onDisk byte // after drop, and after the rewrite
	}{
		{"cached", func(vfs.FS, vfs.File) error { return nil }, 2, 1},
		{"reread", func(fsys vfs.FS, _ vfs.File) error { _, err := vfs.Reread(fsys, "f"); return err }, 1, 2},
		{"truncated", func(_ vfs.FS, f vfs.File) error { return errors.Join(f.Truncate(0), f.Truncate(1)) }, 0, 2},
	} {
		m, fault, f := durableFile(t)
		fault.Inject(OpSync, 1, Drop, syscall.EIO)
		write(t, m, "f", 0, []byte{2})
		if err := f.Sync(); !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
		check(t, c.drop(fault, f))
		if got := contents(t, m, "f")[0]; got != c.cached {
			t.Errorf("%s: reads %d, want %d", c.name, got, c.cached)
		}
		write(t, m, "f", 0, []byte{2})
		unsynced := m.Crash(KeepAll())
		check(t, f.Sync())
		for _, disk := range []*vfs.Mem{unsynced, m.Crash(LoseAll())} {
			if got := contents(t, disk, "f")[0]; got != c.onDisk {
				t.Errorf("%s: the disk has %d, want %d", c.name, got, c.onDisk)
			}
		}
	}
}

func TestOverwriteSyncsOnlyItsBytes(t *testing.T) {
	m, _, f := durableFile(t)
	write(t, m, "f", vfs.PageBytes, bytes.Repeat([]byte{3}, 2*vfs.PageBytes))
	check(t, new(vfs.Syncer).Overwrite(f, bytes.Repeat([]byte{2}, vfs.PageBytes), 0))
	want := slices.Concat(bytes.Repeat([]byte{2}, vfs.PageBytes), bytes.Repeat([]byte{1}, vfs.PageBytes))
	if got := contents(t, m.Crash(LoseAll()), "f"); got != string(want) {
		t.Errorf("the disk has %d bytes, from %d to %d; want a page of twos and a page of ones", len(got), got[0], got[len(got)-1])
	}
}

func TestOverwriteTellsWriteFromSync(t *testing.T) {
	for _, op := range []Op{OpWrite, OpSync} {
		_, fault, f := durableFile(t)
		fault.Inject(op, 1, Fail, syscall.ENOSPC)
		err := new(vfs.Syncer).Overwrite(f, []byte{2}, 0)
		if !errors.Is(err, syscall.ENOSPC) || errors.Is(err, vfs.ErrBeforeSync) != (op == OpWrite) {
			t.Errorf("the %v fails: %v", op, err)
		}
	}
}

func TestCrashDestroysThePageBeingWritten(t *testing.T) {
	m, _, _ := durableFile(t)
	write(t, m, "f", vfs.PageBytes-1, []byte{2})
	for _, garbage := range []float64{0, 1} {
		got := []byte(contents(t, m.Crash(Crash{DestroyPage: 1, Garbage: garbage}), "f"))
		count := func(page int, value byte) int {
			return bytes.Count(got[page*vfs.PageBytes:][:vfs.PageBytes], []byte{value})
		}
		if count(0, 1) > vfs.PageBytes/100 || (count(0, 0) == vfs.PageBytes) != (garbage == 0) || count(1, 1) != vfs.PageBytes {
			t.Errorf("garbage %v: the written page has %d old bytes and %d zeros, the other %d old bytes", garbage, count(0, 1), count(0, 0), count(1, 1))
		}
	}
}
