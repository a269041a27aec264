package wal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/wal/internal/retryfs"
	"github.com/millrace/millrace/wal/vfs"
)

// The log finds the hints by their methods, so no compiler notices if a real file loses them.
func TestRealFilesTakeHints(t *testing.T) {
	t.Parallel()
	checkHints(t)
}

// checkHints checks that a real file takes both hints, or neither if there is a seccomp filter.
func checkHints(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	fsys := retryfs.New(vfs.NewOwned(dir, nil), nil, false)
	f, err := fsys.OpenFile(filepath.Join(dir, "file"), os.O_CREATE|os.O_RDWR, filePerm)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mode, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	var want error
	if mode != 0 {
		want = errors.ErrUnsupported
	}
	r := reader{log: &Log{}}
	for _, hint := range []string{"first", "second"} {
		if taken := r.prefetch(f, 0, pageBytes); taken != (want == nil) {
			t.Errorf("seccomp mode %d: the %s prefetch returns %v", mode, hint, taken)
		}
	}
	if err := retryfs.Unwrap(f).(interface{ Evict() error }).Evict(); !errors.Is(err, want) {
		t.Errorf("seccomp mode %d: Evict returns %v, want %v", mode, err, want)
	}
}
