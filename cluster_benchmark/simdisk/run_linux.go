package simdisk

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// correction makes up for the simulation's own time.
type correction struct {
	known    bool
	overhead time.Duration
}

const (
	// overheadMax bounds the correction, since a longer delay comes from a machine that is busy at
	// the moment.
	overheadMax = 150 * time.Microsecond
	// A probe ends after probeSyncs syncs, or after probeTime.
	probeSyncs = 101
	probeTime  = 50 * time.Millisecond
)

// Check says why this system can't simulate disks, or returns nil.
func Check() error {
	return onOwnThread(func() error {
		listener, err := filterThread()
		if err != nil {
			return err
		}
		return unix.Close(listener)
	})
}

// Run calls f. The processes that f's own goroutine starts have simulated disks, and must end
// before f returns. They should keep their files in dir, a directory below [Folder].
func (d *Disks) Run(dir string, f func()) (used Usage, err error) {
	err = onOwnThread(func() (err error) {
		listener, err := filterThread()
		if err != nil {
			return err
		}
		h, err := startHolder(listener)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, h.stop()) }()
		if used.SyncTime, err = d.adjust(h, dir); err != nil {
			return err
		}
		before := h.syncs.Load()
		f()
		used.Syncs = h.syncs.Load() - before
		return nil
	})
	return used, err
}

// adjust sets how long syncs are held, and returns the time that they then take.
func (d *Disks) adjust(h *holder, dir string) (time.Duration, error) {
	if !d.known {
		h.hold.Store(int64(d.SyncTime))
		took, err := probe(dir)
		if err != nil {
			return 0, err
		}
		d.correction = correction{known: true, overhead: min(took-d.SyncTime, overheadMax)}
	}
	h.hold.Store(int64(max(0, d.SyncTime-d.overhead)))
	return probe(dir)
}

// probe returns the median time of a sync on this thread.
func probe(dir string) (time.Duration, error) {
	file, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	var times []time.Duration
	for total := time.Duration(0); len(times) < probeSyncs && total < probeTime; {
		begun := time.Now()
		if err := file.Sync(); err != nil {
			return 0, err
		}
		took := time.Since(begun)
		times = append(times, took)
		total += took
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}

// onOwnThread calls f on a thread that ends afterwards, so that f may change it for good.
func onOwnThread(f func() error) error {
	done := make(chan error, 1)
	// Goroutine: calls f; awaited below.
	go func() {
		runtime.LockOSThread()
		if threadMayEnd() {
			done <- f()
			return
		}
		// While this thread is locked, the next goroutine gets another one.
		defer runtime.UnlockOSThread()
		done <- onOwnThread(f)
	}()
	return <-done
}

// threadMayEnd reports whether this thread can be given up. The main thread never ends, and a
// filter on it would turn io_uring off for all later measurements. A thread that has started a
// helper, such as the relay, would take that process with it.
func threadMayEnd() bool {
	const onlyAsk = unix.WEXITED | unix.WNOHANG | unix.WNOWAIT | unix.WNOTHREAD
	hasChildren := unix.Waitid(unix.P_ALL, 0, new(unix.Siginfo), onlyAsk, nil) == nil
	return unix.Gettid() != unix.Getpid() && !hasChildren
}
