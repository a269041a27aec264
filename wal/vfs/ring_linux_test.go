package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestRingIsAskedToSync looks at the requests themselves, since neither a direct write nor a file
// system in memory leaves dirty pages by which to tell.
func TestRingIsAskedToSync(t *testing.T) {
	s, f := openSyncer(t), openFile(t, filepath.Join(t.TempDir(), "file"))
	for _, size := range []int{1, PageBytes, 4 << 20} {
		s.retryAt = time.Time{}
		if err := s.Overwrite(f, Aligned(size), PageBytes); err != nil || !s.HasRing() {
			t.Fatalf("%v, ring %v", err, s.HasRing())
		}
		if r := s.ring.request; r.operationFlags&(unix.RWF_DSYNC|unix.RWF_SYNC) == 0 {
			t.Errorf("the write of %d bytes is %+v, want one that syncs", size, *r)
		}
	}
	s.retryAt = time.Time{}
	if err := s.Sync(f); err != nil || !s.HasRing() {
		t.Fatalf("%v, ring %v", err, s.HasRing())
	}
	if r := s.ring.request; r.operation != opFsync || r.offset != 0 || r.size != 0 {
		t.Errorf("the sync is %+v, want one of the whole file", *r)
	}
}

// TestSyncerSyncsWithoutItsRing: the null device takes writes and refuses syncs, so its error shows
// that a sync was made.
func TestSyncerSyncsWithoutItsRing(t *testing.T) {
	device := openFile(t, os.DevNull)
	for state, change := range map[string]func(*Syncer){
		"off":      func(s *Syncer) { s.NoRing = true },
		"paused":   func(s *Syncer) { s.took(time.Now(), time.Hour) },
		"unusable": func(s *Syncer) { s.ring.fd = -1 },
	} {
		for name, call := range map[string]func(*Syncer) error{
			"Sync":      func(s *Syncer) error { return s.Sync(device) },
			"Overwrite": func(s *Syncer) error { return s.Overwrite(device, []byte{1}, 0) },
		} {
			s := openSyncer(t)
			change(s)
			if err := call(s); !errors.Is(err, unix.EINVAL) || errors.Is(err, ErrBeforeSync) || s.HasRing() {
				t.Errorf("%s, ring %s: %v, used %v, want the error of a plain sync", name, state, err, s.HasRing())
			}
			// Its queue still has the request, whose result would be taken for the next one's.
			if state == "unusable" && s.ring != nil {
				t.Errorf("%s keeps an unusable ring", name)
			}
		}
	}
}

// TestShortWriteIsNoSuccess: the kernel shortens a write that crosses the limit for file sizes.
func TestShortWriteIsNoSuccess(t *testing.T) {
	const limit = 1 << 30 // above any other file of this process
	s, f := openSyncer(t), openFile(t, filepath.Join(t.TempDir(), "file"))
	var old unix.Rlimit
	if err := errors.Join(f.Truncate(limit+PageBytes), unix.Getrlimit(unix.RLIMIT_FSIZE, &old)); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: limit, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	got := s.Overwrite(f, Aligned(2*PageBytes), limit-PageBytes)
	if err := unix.Setrlimit(unix.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(got, unix.EFBIG) {
		t.Errorf("half was written, and Overwrite returned %v, want %v", got, unix.EFBIG)
	}
}

// TestFailedRingWriteIsFinal: the failure may be that of the sync, so nobody may write again.
func TestFailedRingWriteIsFinal(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	s, f := openSyncer(t), openFile(t, name)
	readOnly, err := OS{}.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	for i := range 10 { // each request gets its own result, in every place of the ring
		file, want := f, error(nil)
		if i%3 == 1 {
			file, want = readOnly, unix.EBADF
		}
		s.retryAt = time.Time{}
		if err := s.Overwrite(file, []byte{1}, 0); !errors.Is(err, want) || errors.Is(err, ErrBeforeSync) {
			t.Errorf("write %d: %v, want %v", i, err, want)
		}
	}
	for cause, again := range map[error]bool{unix.EIO: false, unix.EROFS: false, unix.EDQUOT: true} {
		if err := ringWriteError(name, 1, cause); errors.Is(err, ErrBeforeSync) != again {
			t.Errorf("%v, want another attempt to be allowed: %v", err, again)
		}
	}
}

// TestOnlyAbandonedRequestsAreRepeated: an error of the disk reaches the caller.
func TestOnlyAbandonedRequestsAreRepeated(t *testing.T) {
	for _, operation := range []uint8{opFsync, opWrite} {
		for result, want := range map[unix.Errno]error{
			unix.ECANCELED: errRingUnusable, unix.EINTR: errRingUnusable,
			unix.EIO: unix.EIO, unix.ENOSPC: unix.ENOSPC, unix.EDQUOT: unix.EDQUOT,
			unix.EROFS: unix.EROFS, unix.ENOMEM: unix.ENOMEM, unix.EPERM: unix.EPERM,
		} {
			if _, err := outcome(operation, -int32(result)); !errors.Is(err, want) {
				t.Errorf("operation %d ends with %q: %v, want %v", operation, result, err, want)
			}
		}
	}
}
