package snapshot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestPasts checks that pasts survive reopening, are deleted with their snapshots, and are unknown
// if their file is damaged.
func TestPasts(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfs.NewMem())
	cfg.Keep = 2
	s := open(t, cfg)
	known := func(s *Store) (pasts []codec.Past) {
		for _, info := range s.List() {
			pasts = append(pasts, info.Past)
		}
		return pasts
	}
	expect := func(what string, s *Store, want ...codec.Past) {
		t.Helper()
		got := known(s)
		if len(got) != len(want) {
			t.Fatalf("%s: %d snapshots, want %d", what, len(got), len(want))
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("%s: past %+v of snapshot %d, want %+v", what, got[i], i, want[i])
			}
		}
	}
	mustTake(t, s, Meta{Base: baseAt(1, 5), Past: codec.Past{Origin: 1, Digest: 50}}, stateOf(1, 100))
	second := mustTake(t, s, Meta{Base: baseAt(1, 6)}, stateOf(2, 100))
	expect("taken", s, codec.Past{}, codec.Past{Origin: 1, Digest: 50})
	if err := s.SetPast(second, codec.Past{Origin: 1, Digest: 60}); err != nil {
		t.Fatal(err)
	}
	expect("opened again", open(t, cfg), codec.Past{Origin: 1, Digest: 60}, codec.Past{Origin: 1, Digest: 50})
	mustTake(t, s, Meta{Base: baseAt(1, 7), Past: codec.Past{Origin: 1, Digest: 70}}, stateOf(3, 100))
	expect("with a newer one", open(t, cfg), codec.Past{Origin: 1, Digest: 70}, codec.Past{Origin: 1, Digest: 60})

	b, err := vfs.ReadFile(cfg.FS, s.pastName(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for at := range b {
		damaged := append([]byte{}, b...)
		damaged[at] ^= 1
		if got := parsePasts(damaged); got != nil {
			t.Fatalf("with byte %d damaged it reads as %v", at, got)
		}
		if got := parsePasts(b[:at]); got != nil {
			t.Fatalf("cut to %d bytes it reads as %v", at, got)
		}
	}
}

// A past that is stored after a failed sync of the file survives a reboot.
func TestPastAfterAFailedSync(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	s := open(t, testConfig(fault))
	info := mustTake(t, s, Meta{Base: baseAt(1, 5), Past: codec.Past{Origin: 1, Digest: 50}}, stateOf(1, 100))
	past := codec.Past{Origin: 1, Digest: 60}
	fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
	if err := s.SetPast(info, past); !errors.Is(err, syscall.EIO) {
		t.Fatalf("%v, want EIO", err)
	}
	if err := errors.Join(s.SetPast(info, past), mem.SyncDir(filepath.Dir(s.pastName()))); err != nil {
		t.Fatal(err)
	}
	if got, _ := open(t, testConfig(mem.Crash(vfstest.LoseAll()))).Newest(); got.Past != past {
		t.Errorf("after a reboot the past is %+v, want %+v", got.Past, past)
	}
}

func TestPastsOfAHardLinkedCopyAreLeftAlone(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfs.OS{})
	cfg.Dir = filepath.Join(t.TempDir(), "snapshots")
	s := open(t, cfg)
	first := mustTake(t, s, Meta{Base: baseAt(1, 5), Past: codec.Past{Origin: 1, Digest: 50}}, stateOf(1, 100))
	backup := s.pastName() + ".backup"
	if err := os.Link(s.pastName(), backup); err != nil || !vfs.Linked(cfg.FS, backup) {
		t.Skipf("SKIPPED: hard links can't be made or counted here: %v", err)
	}
	mustTake(t, s, Meta{Base: baseAt(1, 6), Past: codec.Past{Origin: 1, Digest: 60}}, stateOf(2, 100))
	if got, err := os.ReadFile(backup); err != nil || !bytes.Equal(got, appendPasts(nil, []Info{first})) {
		t.Errorf("the copy holds %v, %v; want only the first past", parsePasts(got), err)
	}
}
