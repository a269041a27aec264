//go:build root

package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

// mounted creates a small file system on a loop device and unmounts it after the test. It skips the
// test if that is not possible.
func mounted(t *testing.T, megabytes int64, make []string, options string) (dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root, to mount a file system")
	}
	if _, err := exec.LookPath(make[0]); err != nil {
		t.Skip("needs the program", make[0])
	}
	image := filepath.Join(testenv.DiskDir(t), "image")
	dir = testenv.DiskDir(t)
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, megabytes<<20)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(make[0], append(make[1:], image)...).CombinedOutput(); err != nil {
		t.Skipf("%v: %v: %s", make, err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop"+options, image, dir).CombinedOutput(); err != nil {
		t.Skipf("can't mount it: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir
}

func noise(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

func fillUp(t *testing.T, dir string, leave int) {
	t.Helper()
	write := func(name string, bytes int) error {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		_, err = f.Write(noise(bytes))
		return errors.Join(err, f.Sync(), f.Close())
	}
	if err := write("free", leave); err != nil {
		t.Fatal(err)
	}
	for i, piece := 0, 1<<20; piece >= 4<<10; i++ {
		if err := write(fmt.Sprint("ballast", i), piece); err != nil {
			if piece /= 4; !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
		}
	}
	if err := os.Remove(filepath.Join(dir, "free")); err != nil {
		t.Fatal(err)
	}
	syscall.Sync()
}

// A log that filled its disk can be opened again any number of times, also on file systems that
// compress zeros or never write in place.
func TestLogOnAFullDiskOfEachKind(t *testing.T) {
	for _, c := range []struct {
		name      string
		megabytes int64
		make      []string
		options   string
		batch     int // frames per batch
	}{
		{"btrfs with compression", 128, strings.Fields("mkfs.btrfs -q -f"), ",compress=zstd", 1},
		{"btrfs with mixed block groups", 64, strings.Fields("mkfs.btrfs -q -f --mixed"), "", 1},
		{"btrfs with both", 64, strings.Fields("mkfs.btrfs -q -f --mixed"), ",compress-force=zstd", 1},
		{"btrfs with both, large batches", 64, strings.Fields("mkfs.btrfs -q -f --mixed"), ",compress-force=zstd", 64},
	} {
		for _, backend := range []Backend{BackendDirect, BackendTidwall} {
			t.Run(c.name+" "+string(backend), func(t *testing.T) {
				t.Parallel()
				dir := mounted(t, c.megabytes, c.make, c.options)
				fillUp(t, dir, 4<<20)
				cfg := testConfig(filepath.Join(dir, "node"))
				cfg.Backend = backend
				last := codec.Index(0)
				for life := range 6 {
					l, err := Open(cfg)
					if err != nil {
						t.Fatalf("run %d, after %d entries: %v", life, last, err)
					}
					a := newAwaiter()
					g, state, err := l.Group(1, a.flushed)
					if err != nil {
						t.Fatal(err)
					}
					held := codec.Index(0)
					if n := len(state.Frames); n > 0 {
						held = state.Frames[n-1].Last()
					}
					if held < last {
						t.Fatalf("run %d holds %d entries, %d were durable", life, held, last)
					}
					size := 20_000
					if life > 0 {
						size = 100
					}
					for seq := uint64(0); life%3 != 2; { // otherwise only open it
						for range c.batch {
							held++
							seq++
							leader := codec.LeaderID{Term: 1, Node: 7}
							g.Submit(&codec.LogWrite{Seq: seq, Frame: makeFrame(t, 1, leader, held, codec.EntryNormal, noise(size))})
						}
						if err := a.wait(seq); err != nil {
							if !errors.Is(err, syscall.ENOSPC) {
								t.Fatal(err)
							}
							break
						}
						last = held
					}
					if err := l.Close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
						t.Fatal(err)
					}
				}
			})
		}
	}
}

// After a crash nothing proves the newest records durable, and other files have filled the disk.
// The log opens even if the file system has no room to rewrite these records.
func TestLogOpensWhereOthersFilledTheDisk(t *testing.T) {
	const frames, size = 40, 100_000
	leader := codec.LeaderID{Term: 1, Node: 7}
	for _, c := range []struct {
		name    string
		make    []string
		options string
	}{
		{"btrfs", strings.Fields("mkfs.btrfs -q -f"), ""},
		{"btrfs with compression", strings.Fields("mkfs.btrfs -q -f"), ",compress=zstd"},
		{"btrfs with mixed block groups", strings.Fields("mkfs.btrfs -q -f --mixed"), ""},
	} {
		for _, backend := range []Backend{BackendDirect, BackendTidwall} {
			t.Run(c.name+" "+string(backend), func(t *testing.T) {
				t.Parallel()
				dir := mounted(t, 160, c.make, c.options)
				cfg := testConfig(filepath.Join(testenv.DiskDir(t), "node"))
				cfg.Backend, cfg.SegmentBytes = backend, 16<<20
				l, err := Open(cfg)
				if err != nil {
					t.Fatal(err)
				}
				a := newAwaiter()
				g, _, err := l.Group(1, a.flushed)
				if err != nil {
					t.Fatal(err)
				}
				for i := range uint64(frames) {
					g.Submit(&codec.LogWrite{Seq: i + 1, Frame: makeFrame(t, 1, leader, codec.Index(i+1), codec.EntryNormal, noise(size))})
				}
				if err := a.wait(frames); err != nil {
					t.Fatal(err)
				}
				crashed := filepath.Join(dir, "node")
				if out, err := exec.Command("cp", "-r", cfg.Dir, crashed).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				mustClose(t, l)
				fillUp(t, dir, 0)
				cfg.Dir = crashed
				for life := range 4 {
					l, err := Open(cfg)
					if err != nil {
						t.Fatalf("run %d: %v", life, err)
					}
					if _, state, err := l.Group(1, newAwaiter().flushed); err != nil || len(state.Frames) != frames {
						t.Errorf("run %d: %d frames, %v", life, len(state.Frames), err)
					}
					if err := l.Close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
						t.Error(err)
					}
				}
			})
		}
	}
}
