package crash

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// starved is a log file that notices when the logs of two nodes wait for a file descriptor.
type starved struct {
	mu   sync.Mutex
	dirs []string
	two  chan struct{}
	// waiting counts the file operations that wait for a descriptor. resumed is signaled whenever
	// one of them continues.
	waiting int
	resumed sync.Cond
}

func (s *starved) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes.Contains(line, []byte("out of file descriptors, waiting for one")) {
		s.waiting++
	} else if bytes.Contains(line, []byte("got a file descriptor, continuing")) {
		s.waiting--
		s.resumed.Signal()
	}
	for i, dir := range s.dirs {
		if bytes.Contains(line, []byte("out of file descriptors")) && bytes.Contains(line, []byte(filepath.Join(dir, "wal"))) {
			s.dirs = append(s.dirs[:i:i], s.dirs[i+1:]...)
			if len(s.dirs) == 1 {
				close(s.two)
			}
			break
		}
	}
	return len(line), nil
}

// awaitResumed returns once no file operation waits for a descriptor.
func (s *starved) awaitResumed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.waiting > 0 {
		s.resumed.Wait()
	}
}

// TestNoFileDescriptorForAMoment takes all file descriptors from a process with three nodes whose
// logs reach the end of their segments together. No node stops, and all work again once there are
// descriptors. No other test may run meanwhile, because it would lack them too.
func TestNoFileDescriptorForAMoment(t *testing.T) {
	r := rand.New(rand.NewPCG(newSeed(t), 0))
	dirs := nodeDirs(t.TempDir())
	l, b := layout{Dirs: dirs, Addresses: loopback.Addresses(t, 3), Seed: r.Uint64()}, newAnswerLog()
	line := &starved{dirs: dirs, two: make(chan struct{})}
	line.resumed.L = &line.mu
	s, machines, err := openNodes(&l, slog.New(slog.NewTextHandler(line, nil)))
	if err != nil {
		t.Fatal(errors.Join(err, s.close()))
	}
	ctx, cancel := context.WithCancel(t.Context())
	clients := load{seats: s, record: b, closed: 4, windowed: 2, window: 16, first: 1, failed: func(err error) { t.Error(err) }}
	var running sync.WaitGroup
	running.Go(func() { clients.run(ctx) })
	promisedAfter(t, b, 100)

	t.Setenv("NO_TEST_BESIDE", "this one") // panics in a parallel test
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	<-line.two
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}

	have, _ := b.counts()
	promisedAfter(t, b, have+100)
	cancel()
	running.Wait()
	// Two nodes can commit while the third still pauses before its next attempt. Close would end
	// that wait with an error.
	line.awaitResumed()
	for i := range s {
		if err := s[i].Load().Err(); err != nil {
			t.Errorf("node %d ended: %v", i+1, err)
		}
	}
	endWhole(t, s, machines, b, dirs)
}

// endWhole ends a test in which all nodes run: it checks that the cluster works, closes it, and
// checks that its logs keep every promise. It returns the logs.
func endWhole(t *testing.T, s *seats, machines []*machine, b *answerLog, dirs []string) map[codec.NodeID]diskLog {
	t.Helper()
	if err := errors.Join(finish(t.Context(), s, machines, b, 1000), s.close()); err != nil {
		t.Error(err)
	}
	logs, err := b.checkDirs(dirs)
	if err != nil {
		t.Error(err)
	}
	return logs
}
