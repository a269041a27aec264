package simdisk

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestMain plays a node if its argument says so.
func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == "sync" {
		_ = os.Stdin.Sync() // only the call matters
		return
	}
	m.Run()
}

func needDisks(t *testing.T) {
	t.Helper()
	if err := Check(); err != nil {
		t.Skip(err)
	}
}

func TestSyncsAreHeldAndKeepTheirResults(t *testing.T) {
	needDisks(t)
	d := &Disks{SyncTime: 5 * time.Millisecond}
	least := d.SyncTime - overheadMax
	used, err := d.Run(t.TempDir(), func() {
		for _, sync := range []func(int) error{unix.Fsync, unix.Fdatasync} {
			begun := time.Now()
			if err := sync(-1); err != unix.EBADF || time.Since(begun) < least {
				t.Errorf("%v after %v, want EBADF after %v", err, time.Since(begun), least)
			}
		}
		if _, _, err := unix.Syscall(unix.SYS_IO_URING_SETUP, 0, 0, 0); err != unix.ENOSYS {
			t.Errorf("io_uring: %v, want ENOSYS", err)
		}
		if err := exec.Command(os.Args[0], "sync").Run(); err != nil {
			t.Error(err)
		}
	})
	if err != nil || used.Syncs != 3 || used.SyncTime < least {
		t.Errorf("%+v, %v; want 3 syncs", used, err)
	}
	// On a thread that still had the filter, this would fail with ENOSYS.
	if err := unix.Fsync(-1); err != unix.EBADF {
		t.Errorf("a sync after the run: %v", err)
	}
}

// TestSyncsOverlapAndOutliveAKilledNode drives a holder by hand, so that no time has to pass.
func TestSyncsOverlapAndOutliveAKilledNode(t *testing.T) {
	needDisks(t)
	var h holder
	h.hold.Store(int64(time.Hour))
	start := func() (*exec.Cmd, error) {
		node := exec.CommandContext(t.Context(), os.Args[0], "sync")
		err := node.Start()
		for before := len(h.held); err == nil && len(h.held) == before; {
			err = h.receive()
		}
		return node, err
	}
	var killed, other *exec.Cmd
	err := onOwnThread(func() (err error) {
		if h.listener, err = filterThread(); err != nil {
			return err
		}
		if killed, err = start(); err == nil {
			other, err = start()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(h.listener)
	if err := h.release(); err != nil || len(h.held) != 2 || time.Until(h.held[1].due) > time.Hour {
		t.Fatalf("held are %v, %v; want two syncs, both due within an hour", h.held, err)
	}
	_, _ = killed.Process.Kill(), killed.Wait()
	h.held[0].due, h.held[1].due = time.Now(), time.Now()
	if err := h.release(); err != nil {
		t.Fatal(err)
	}
	if err := other.Wait(); err != nil {
		t.Error(err)
	}
}

func TestFolderNeedsRoom(t *testing.T) {
	if dir, err := Folder(t.TempDir(), 1<<30); err == nil || !strings.Contains(err.Error(), "MiB of tmpfs") {
		t.Errorf("%q, %v", dir, err)
	}
}

// TestThreadOfAHelperDoesNotEnd: the kernel kills a helper when the thread that started it ends.
func TestThreadOfAHelperDoesNotEnd(t *testing.T) {
	err := onOwnThread(func() error {
		helper := exec.Command(os.Args[0], "sync")
		if err := helper.Start(); err != nil {
			return err
		}
		if threadMayEnd() {
			t.Error("a thread with a child may end")
		}
		return helper.Wait()
	})
	if err != nil {
		t.Error(err)
	}
}
