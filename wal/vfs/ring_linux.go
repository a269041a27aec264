package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ring is an io_uring with one request at a time. Its caller waits in Go's poller, like one that reads a socket.
// The layouts and constants are those of <linux/io_uring.h>; see io_uring_setup(2) and io_uring_enter(2).
//
// Owner: the [Syncer].
type ring struct {
	fd      int
	file    *os.File // has fd, and registers it with the poller
	poller  syscall.RawConn
	done    func(uintptr) bool // completed, bound once
	mapped  [][]byte
	request *submission

	// The kernel shares these with the process.
	submitTail, resultHead, resultTail *atomic.Uint32
	results                            []completion
}

// ringParams is struct io_uring_params.
type ringParams struct {
	submissions, completions uint32
	_                        [3]uint32
	features                 uint32
	_                        [4]uint32
	submit                   struct {
		head, tail, mask, entries, flags, dropped, array uint32
		_                                                [3]uint32
	}
	result struct {
		head, tail, mask, entries, overflow, array uint32
		_                                          [4]uint32
	}
}

// submission is struct io_uring_sqe.
type submission struct {
	operation uint8
	_         [3]uint8
	fd        int32
	_         [5]uint32 // offset, address and size; zeros mean the whole file
	syncFlags uint32
	_         [4]uint64
}

// completion is struct io_uring_cqe.
type completion struct {
	_      uint64
	result int32 // a negative errno on failure
	_      uint32
}

const (
	opFsync           = 3          // IORING_OP_FSYNC
	fsyncDataOnly     = 1 << 0     // IORING_FSYNC_DATASYNC
	offsetSubmissions = 0x10000000 // IORING_OFF_SQES
	// featuresWanted are IORING_FEAT_SINGLE_MMAP and IORING_FEAT_NATIVE_WORKERS, of Linux 5.12. Since then the workers
	// are threads of the process: they count in its cgroup, and it has not ended until they have.
	featuresWanted = 1<<0 | 1<<9
)

func openRing() (_ *ring, err error) {
	if filtered() {
		return nil, errors.New("the process has a seccomp filter")
	}
	var p ringParams
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil, os.NewSyscallError("io_uring_setup", errno)
	}
	err = unix.SetNonblock(int(fd), true) // otherwise package os does not poll it
	r := &ring{fd: int(fd), file: os.NewFile(fd, "io_uring")}
	r.done = r.completed
	if err == nil && p.features&featuresWanted != featuresWanted {
		err = errors.New("io_uring is older than Linux 5.12")
	}
	if err == nil {
		err = r.attach(&p)
	}
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// attach maps the ring's queues.
func (r *ring) attach(p *ringParams) error {
	size := max(p.submit.array+4*p.submissions, p.result.array+p.completions*uint32(unsafe.Sizeof(completion{})))
	queues, err := r.mmap(0, int(size))
	if err != nil {
		return err
	}
	requests, err := r.mmap(offsetSubmissions, int(unsafe.Sizeof(submission{})))
	if err != nil {
		return err
	}
	word := func(offset uint32) *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&queues[offset])) }
	r.submitTail, r.resultHead, r.resultTail = word(p.submit.tail), word(p.result.head), word(p.result.tail)
	r.results = unsafe.Slice((*completion)(unsafe.Pointer(&queues[p.result.array])), p.completions)
	r.request = (*submission)(unsafe.Pointer(&requests[0]))     // the only one, which the zeros in p.submit.array name
	if err := r.file.SetReadDeadline(time.Time{}); err != nil { // it fails for a file that the poller did not take
		return err
	}
	r.poller, err = r.file.SyscallConn()
	return err
}

func (r *ring) mmap(offset int64, size int) ([]byte, error) {
	b, err := unix.Mmap(r.fd, offset, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		return nil, fmt.Errorf("map io_uring: %w", err)
	}
	r.mapped = append(r.mapped, b)
	return b, nil
}

// fdatasync syncs a file. It returns [errRingUnusable] if the kernel did not take the request or gave it up, so that
// nothing is known about the file, and the ring must be closed.
func (r *ring) fdatasync(fd uintptr) error {
	*r.request = submission{operation: opFsync, fd: int32(fd), syncFlags: fsyncDataOnly}
	r.submitTail.Add(1)
	// The kernel leaves every sync to a worker, so this call does not block and the scheduler needn't know of it.
	if n, _, errno := unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), 1, 0, 0, 0, 0); errno != 0 || n != 1 {
		return errRingUnusable
	}
	if err := r.poller.Read(r.done); err != nil {
		return err
	}
	head := r.resultHead.Load()
	result := r.results[head%uint32(len(r.results))].result
	r.resultHead.Store(head + 1)
	switch errno := syscall.Errno(-result); {
	case result >= 0:
		return nil
	case errno == unix.ECANCELED, errno == unix.EINTR: // no worker could be started, or the submitting thread has ended
		return errRingUnusable
	default:
		return errno
	}
}

func (r *ring) completed(uintptr) bool { return r.resultTail.Load() != r.resultHead.Load() }

func (r *ring) close() (err error) {
	for _, b := range r.mapped {
		err = errors.Join(err, unix.Munmap(b))
	}
	return errors.Join(err, r.file.Close())
}

// filtered reports whether the process may have a seccomp filter. That can end it for a call that it does not list,
// and most filters don't list io_uring.
func filtered() bool {
	status, err := os.ReadFile("/proc/self/status")
	return err != nil || (bytes.Contains(status, []byte("\nSeccomp:")) && !bytes.Contains(status, []byte("\nSeccomp:\t0\n")))
}
