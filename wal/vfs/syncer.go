package vfs

import (
	"errors"
	"os"
	"runtime"
	"time"
)

// Syncer syncs files without occupying one of Go's processors. A goroutine in a system call keeps its processor until
// the scheduler notices, which can take longer than the sync.
//
// It uses io_uring, from Linux 5.12 on, in a process without a seccomp filter. Otherwise, and for files that are not
// the operating system's, it calls [File].Sync. That call is also a little faster for a caller that has nothing else
// to do meanwhile.
//
// The zero value is ready for use by one goroutine at a time. It holds a file descriptor from its first use until Close.
type Syncer struct {
	ring    *ring
	retryAt time.Time // when a ring may be opened again after a failure
}

// ringRetry is the time after which a [Syncer] tries io_uring again. A lack of descriptors, threads or memory passes.
const ringRetry = time.Minute

// errRingUnusable says that a ring has not run a request.
var errRingUnusable = errors.New("io_uring did not run the request")

// Sync has the effect and the errors of f.Sync.
func (s *Syncer) Sync(f File) error {
	file, isOS := f.(osFile)
	if !isOS || !s.open() {
		return f.Sync()
	}
	err := s.ring.fdatasync(file.Fd())
	runtime.KeepAlive(file.File)
	switch {
	case err == errRingUnusable:
		s.retryAt = time.Now().Add(ringRetry)
		return errors.Join(s.Close(), f.Sync())
	case err != nil:
		return &os.PathError{Op: "fdatasync", Path: file.Name(), Err: err}
	}
	return nil
}

// open reports whether there is a ring.
func (s *Syncer) open() bool {
	if s.ring != nil {
		return true
	}
	if time.Now().Before(s.retryAt) {
		return false
	}
	var err error
	if s.ring, err = openRing(); err != nil {
		s.retryAt = time.Now().Add(ringRetry)
	}
	return err == nil
}

// Close releases the descriptor.
func (s *Syncer) Close() error {
	if s.ring == nil {
		return nil
	}
	err := s.ring.close()
	s.ring = nil
	return err
}
