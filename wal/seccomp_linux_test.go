package wal

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A filter that was made for an earlier version may end the process for pwritev.
func TestLargeFramesUnderSeccomp(t *testing.T) {
	const variable, frames = "MILLRACE_TEST_FILTERED_WRITES", 50
	mode := WriteMode(os.Getenv(variable))
	if mode == "" {
		if _, err := os.Stat("/proc/self/io"); err != nil {
			t.Skipf("SKIPPED: this kernel counts no writes: %v", err)
		}
		for _, mode := range []WriteMode{WritesAuto, WritesNoIOUring} {
			child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			child.Env = append(os.Environ(), variable+"="+string(mode))
			if out, err := child.CombinedOutput(); err != nil {
				t.Errorf("%s: %v: %s", mode, err, out)
			}
		}
		return
	}
	cfg := testConfig(t.TempDir())
	cfg.Writes, cfg.SegmentBytes, cfg.SpareBytes = mode, 4*frames*gapBytesMin, -1
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	d, _ := drive(t, l, 1)
	killFor(t, unix.SYS_PWRITEV, unix.SYS_PWRITEV2)
	before := writeCalls(t)
	for range frames {
		d.must(d.append(1, 2*gapBytesMin))
	}
	mustClose(t, l)
	if calls := writeCalls(t) - before; calls >= 2*frames {
		t.Errorf("%d calls wrote %d frames, want about one for each", calls, frames)
	}
}

func writeCalls(t *testing.T) int {
	counts, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Fatal(err)
	}
	calls, err := strconv.Atoi(string(regexp.MustCompile(`syscw: (\d+)`).FindSubmatch(counts)[1]))
	if err != nil {
		t.Fatal(err)
	}
	return calls
}

func killFor(t *testing.T, calls ...uint32) {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}}
	for _, call := range calls {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_KILL_PROCESS})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Skipf("SKIPPED: no seccomp here: %v", errors.Join(err, errno))
	}
}
