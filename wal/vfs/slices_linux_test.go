package vfs

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func numberedSlices(n, size int) (all [][]byte) {
	for i := range n {
		all = append(all, bytes.Repeat([]byte{byte(i)}, size+i%7))
	}
	return all
}

func TestMoreSlicesThanOneCallTakes(t *testing.T) {
	name, parts := filepath.Join(t.TempDir(), "f"), numberedSlices(2*slicesMax+5, 0)
	f := writeSynced(t, OS{}, name, "abc")
	defer f.Close()
	want := "abc" + string(slices.Concat(parts...))
	check(t, WriteSlicesAt(f, parts, 3))
	if got := contents(t, OS{}, name); got != want {
		t.Errorf("the file has %d bytes that differ from the %d written", len(got), len(want))
	}
}

// A limit for the file's size ends pwritev within a slice. The limit applies to the whole process.
func TestPartialWriteOfSlicesIsAnError(t *testing.T) {
	const isChild, limit = "MILLRACE_TEST_FRESH_PROCESS", 2500
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	name, parts := filepath.Join(t.TempDir(), "f"), numberedSlices(4, 1000)
	f := writeSynced(t, OS{}, name, "")
	defer f.Close()
	want := string(slices.Concat(parts...)[:limit])
	signal.Ignore(syscall.SIGXFSZ)
	var before syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before))
	check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: limit, Max: before.Max}))
	err := WriteSlicesAt(f, parts, 0)
	check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before))
	if got := contents(t, OS{}, name); !errors.Is(err, syscall.EFBIG) || got != want {
		t.Errorf("%v after %d bytes, want EFBIG after the first %d", err, len(got), limit)
	}
}

// piecemeal writes at most three bytes at a time, as pwritev may.
type piecemeal struct{ File }

func (p piecemeal) WriteAt(b []byte, at int64) (int, error) {
	return p.File.WriteAt(b[:min(len(b), 3)], at)
}

func TestSlicesContinueAfterAPartialWrite(t *testing.T) {
	mem, parts := NewMem(), numberedSlices(9, 0)
	want := string(slices.Concat(parts...))
	check(t, WriteSlicesAt(piecemeal{writeSynced(t, mem, "/f", "")}, parts, 0))
	if got := contents(t, mem, "/f"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
