package wal

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// waiting is a log output that signals when the log starts to wait for a file descriptor.
type waiting struct {
	once  sync.Once
	begun chan struct{}
}

func (w *waiting) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("out of file descriptors")) {
		w.once.Do(func() { close(w.begun) })
	}
	return len(line), nil
}

// lacking writes until the log needs a new segment, while the process has no file descriptor left.
func lacking(t *testing.T, p place) (l *Log, d *driver, told uint64, free func()) {
	t.Helper()
	line := &waiting{begun: make(chan struct{})}
	p.cfg.Logger = slog.New(slog.NewTextHandler(line, nil))
	l, err := Open(p.cfg)
	if err != nil {
		t.Fatal(err)
	}
	d, _ = drive(t, l, 1)
	d.must(d.append(1, 100))
	told = d.seq
	free = takeDescriptors(t)
	for range 100 {
		d.append(1, 500)
	}
	<-line.begun
	return l, d, told, free
}

// takeDescriptors uses up all file descriptors of the process until free is called. No other test
// may run at the same time.
func takeDescriptors(t *testing.T) (free func()) {
	t.Helper()
	t.Setenv("NO_TEST_BESIDE", "this one") // panics in a parallel test
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	none := syscall.Rlimit{Cur: 0, Max: before.Max}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &none); err != nil {
		t.Fatal(err)
	}
	free = sync.OnceFunc(func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(free)
	if _, err := os.Open(os.DevNull); !errors.Is(err, syscall.EMFILE) {
		t.Fatalf("a file opens without a descriptor: %v", err)
	}
	return free
}

func TestLogWaitsForAFileDescriptor(t *testing.T) {
	eachOnDisk(t, func(t *testing.T, p place) {
		l, d, _, free := lacking(t, p)
		free()
		d.must(d.seq)
		d.check(d.read)
		mustClose(t, l)
		holds(t, p, []*driver{d}, true)
	})
}

// Close ends a log that is waiting. It returns the reason, and no acknowledged write is lost.
func TestCloseWhileTheLogWaitsForAFileDescriptor(t *testing.T) {
	eachOnDisk(t, func(t *testing.T, p place) {
		l, d, told, free := lacking(t, p)
		if err := l.Close(); !errors.Is(err, syscall.EMFILE) || !errors.Is(err, ErrPoisoned) {
			t.Errorf("closed with %v, want EMFILE", err)
		}
		if _, err := p.open(); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("opened without a descriptor: %v", err)
		}
		free()
		usable(t, p, d, int(max(told, d.flushed.seq)))
	})
}

// Reads, marks and new segments wait as well.
func TestReclaimWaitsForAFileDescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(1)
		w.cfg.SpareBytes, w.cfg.RecentBytesMax = -1, 1
		var lack atomic.Bool
		l, g := openRunning(t, w)
		for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpCreate, vfstest.OpReadDir} {
			w.fault.InjectIf(op, lack.Load, vfstest.Fail, syscall.ENFILE)
		}
		for round := range 50 {
			lack.Store(true)
			for range 10 {
				g.append(1, 700)
				synctest.Wait()
			}
			if round%5 == 0 {
				g.purge(20)
			}
			synctest.Wait()
			read := make(chan error, 1)
			g.group.ReadFrame(g.last()-3, func(_ codec.Frame, err error) { read <- err })
			time.Sleep(time.Minute)
			lack.Store(false)
			if err := <-read; err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			time.Sleep(time.Second)
			if synctest.Wait(); g.err != nil || g.acked != len(g.states)-1 {
				t.Fatalf("%v, %d of %d states are durable", g.err, g.acked, len(g.states)-1)
			}
		}
		if s := l.Stats(); w.fault.Injected() < 100 || s.ReclaimedSegments < 5 {
			t.Errorf("%d errors, %+v", w.fault.Injected(), s)
		}
		mustClose(t, l)
	})
}
