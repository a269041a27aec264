package vfs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openSyncer returns a syncer that has a ring.
func openSyncer(t *testing.T) *Syncer {
	t.Helper()
	r, err := openRing()
	if err != nil {
		t.Skipf("SKIPPED: no io_uring here: %v", err)
	}
	s := &Syncer{ring: r}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func openFile(t *testing.T, name string) File {
	t.Helper()
	f, err := OS{}.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// TestSyncerWritesBack: after a sync or an overwrite, no page of the file is dirty.
func TestSyncerWritesBack(t *testing.T) {
	s, f := openSyncer(t), openFile(t, filepath.Join(t.TempDir(), "file"))
	dirty := func() uint64 {
		var stat unix.Cachestat_t
		if err := unix.Cachestat(uint(f.(osFile).Fd()), &unix.CachestatRange{}, &stat, 0); err != nil {
			t.Skipf("SKIPPED: dirty pages can't be counted: %v", err)
		}
		return stat.Dirty + stat.Writeback
	}
	write := func(i int) {
		if _, err := f.WriteAt(make([]byte, 5000), int64(i)*4000); err != nil {
			t.Fatal(err)
		}
	}
	write(0)
	if before, err := dirty(), f.Sync(); err != nil || before == 0 || dirty() != 0 {
		t.Skipf("SKIPPED: this file system does not show what a sync does: %v", err)
	}
	for i := range 20 { // more than the ring has places
		write(i)
		s.retryAt = time.Time{} // the last sync may have been slow
		if err := s.Sync(f); err != nil || dirty() != 0 || !s.HasRing() {
			t.Fatalf("sync %d: %v, %d dirty pages, ring %v", i, err, dirty(), s.HasRing())
		}
		s.retryAt = time.Time{}
		if err := s.Overwrite(f, make([]byte, 5000), int64(i)*4000); err != nil || dirty() != 0 || !s.HasRing() {
			t.Fatalf("overwrite %d: %v, %d dirty pages, ring %v", i, err, dirty(), s.HasRing())
		}
	}
}

// TestSlowRequestPausesTheRing: while all processors compute, each result waits for the poller.
func TestSlowRequestPausesTheRing(t *testing.T) {
	s, f := openSyncer(t), openFile(t, filepath.Join(t.TempDir(), "file"))
	began := time.Now()
	if s.took(began, 15*time.Millisecond); !s.open(began.Add(15 * time.Millisecond)) {
		t.Error("the ring is paused after a request that took as long as a large batch")
	}
	s.took(began, 25*time.Millisecond)
	if s.open(began.Add(100*time.Millisecond)) || !s.open(began.Add(time.Second)) {
		t.Errorf("after 25 ms the ring is paused for %v, want 100 ms to 1 s", s.retryAt.Sub(began))
	}
	if s.took(began, time.Hour); !s.open(began.Add(time.Hour + ringRetry)) {
		t.Errorf("after a disk has hung, the ring is paused for more than %v", ringRetry)
	}
	if err := s.Sync(f); err != nil || s.HasRing() {
		t.Errorf("a sync in the pause: %v, ring %v", err, s.HasRing())
	}
	if err := s.Overwrite(f, []byte{1}, 0); err != nil || s.HasRing() {
		t.Errorf("a write in the pause: %v, ring %v", err, s.HasRing())
	}
}

// TestSyncerReturnsTheErrorsOfASync, and works afterwards.
func TestSyncerReturnsTheErrorsOfASync(t *testing.T) {
	s, device := openSyncer(t), openFile(t, os.DevNull)
	if got, want := s.Sync(device), device.Sync(); !errors.Is(got, syscall.EINVAL) || got.Error() != want.Error() {
		t.Errorf("%v, want %v", got, want)
	}
	if err := s.Sync(openFile(t, filepath.Join(t.TempDir(), "file"))); err != nil || s.ring == nil {
		t.Errorf("afterwards: %v, ring %v", err, s.ring != nil)
	}
}

// TestFailedSyncIsNotRepeated: network file systems can fail a sync with EAGAIN, and Linux reports
// a lost page only once.
func TestFailedSyncIsNotRepeated(t *testing.T) {
	if _, err := outcome(opFsync, -int32(unix.EAGAIN)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("a sync: %v, want %v", err, unix.EAGAIN)
	}
	if _, err := outcome(opWrite, -int32(unix.EAGAIN)); !errors.Is(err, errRingUnusable) {
		t.Errorf("a write, which brings its data again: %v, want %v", err, errRingUnusable)
	}
}

// TestSyncerBesideEndingThreads: the kernel cancels the requests of a thread that ends, which is no
// failed sync.
func TestSyncerBesideEndingThreads(t *testing.T) {
	s, f := openSyncer(t), openFile(t, filepath.Join(t.TempDir(), "file"))
	for i := range 200 {
		go runtime.LockOSThread() // takes its thread with it
		s.retryAt = time.Time{}
		if err := s.Sync(f); err != nil {
			t.Fatalf("sync %d: %v", i, err)
		}
	}
}

// TestSyncerUnderSeccomp: a process that would be killed for io_uring does not try it, even if it
// had a ring before.
func TestSyncerUnderSeccomp(t *testing.T) {
	const child = "MILLRACE_TEST_SECCOMP"
	if os.Getenv(child) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	var before, after Syncer
	f := openFile(t, filepath.Join(t.TempDir(), "file"))
	err := before.Sync(f) // opens a ring, if there is io_uring
	before.retryAt = time.Time{}
	forbidRings(t)
	if err := errors.Join(err, before.Sync(f), before.Overwrite(f, []byte{1}, 0), after.Sync(f)); err != nil {
		t.Fatal(err)
	}
}

// A program without rings may install a filter that ends it for prctl, too. Only PrefetchAgain
// needs that call.
func TestHintsMakeNoCallThatALaterFilterForbids(t *testing.T) {
	const variable = "MILLRACE_TEST_PRCTL"
	prctl := os.Getenv(variable)
	if prctl == "" {
		for _, prctl := range []string{"allowed", "forbidden"} {
			cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), variable+"="+prctl)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("with prctl %s: %v: %s", prctl, err, out)
			}
		}
		return
	}
	f := openFile(t, filepath.Join(t.TempDir(), "file")).(osFile)
	if err := f.Evict(); (err != nil) != filtered() {
		t.Errorf("before the filter, Evict returns %v", err)
	}
	const firstArgument = 16 // offset of its low half in the filter's input, if little-endian
	prctlAction := uint32(unix.SECCOMP_RET_KILL_PROCESS)
	if prctl == "allowed" {
		prctlAction = unix.SECCOMP_RET_ALLOW
	}
	installFilter(t, []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_PRCTL, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: firstArgument},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.PR_GET_SECCOMP, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: prctlAction},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	})
	errs := []error{f.Prefetch(0, 1), f.Evict()}
	if prctl == "allowed" {
		errs = append(errs, f.PrefetchAgain(0, 1))
	}
	for _, err := range errs {
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("under the filter, a hint returns %v", err)
		}
	}
}

// TestSyncerOverwrites: the bytes arrive, and errors are those of a write.
func TestSyncerOverwrites(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	s, f := openSyncer(t), openFile(t, name)
	if err := errors.Join(f.Truncate(8), f.Sync(), s.Overwrite(f, []byte("abc"), 2)); err != nil || !s.HasRing() {
		t.Fatalf("%v, ring %v", err, s.HasRing())
	}
	if got, err := os.ReadFile(name); string(got) != "\x00\x00abc\x00\x00\x00" {
		t.Errorf("the file holds %q, %v", got, err)
	}
	s.retryAt = time.Time{}
	if err := s.Overwrite(openFile(t, "/dev/full"), []byte("abc"), 0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("on a full device: %v", err)
	}
}

// TestRingsDoNotShareOneWorker: otherwise a request on a hung disk holds up all rings of its
// thread.
func TestRingsDoNotShareOneWorker(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var limits [2]uint32 // zeros ask for the current ones
	fd := uintptr(openSyncer(t).ring.fd)
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, fd, registerWorkers, uintptr(unsafe.Pointer(&limits)), 2, 0, 0)
	if errno != 0 || limits[0] < 64 {
		t.Errorf("the thread may have %d workers for files, %v", limits[0], errno)
	}
}

// forbidRings makes the kernel kill this process if it calls io_uring_setup or io_uring_enter.
func forbidRings(t *testing.T) {
	installFilter(t, []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_IO_URING_ENTER, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_IO_URING_SETUP, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_KILL_PROCESS},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	})
}

// installFilter gives all threads of this process a seccomp filter.
func installFilter(t *testing.T, filter []unix.SockFilter) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Skipf("SKIPPED: no seccomp here: %v", err)
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Skipf("SKIPPED: no seccomp here: %v", errno)
	}
}
