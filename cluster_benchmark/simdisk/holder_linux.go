package simdisk

import (
	"errors"
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// holder receives the syncs of filtered threads, and lets each go on after a time.
//
// Owner: its goroutine, except for the atomic fields.
type holder struct {
	hold  atomic.Int64 // nanoseconds
	syncs atomic.Uint64

	listener int
	held     []heldSync // in the order in which they are due
	stopper  int        // a pipe whose closing ends the goroutine
	ended    chan error
}

type heldSync struct {
	id  uint64
	due time.Time
}

// notification is struct seccomp_notif.
type notification struct {
	id uint64
	_  [72]byte
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

// startHolder takes over a listener. It is closed if the holder fails, so that syncs then fail too
// instead of waiting for ever.
func startHolder(listener int) (*holder, error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return nil, errors.Join(os.NewSyscallError("pipe2", err), unix.Close(listener))
	}
	h := &holder{listener: listener, stopper: pipe[1], ended: make(chan error, 1)}
	// Goroutine: holds syncs; ended and awaited by stop.
	go func() {
		err := onOwnThread(func() error { return h.serve(pipe[0]) })
		h.ended <- errors.Join(err, unix.Close(listener), unix.Close(pipe[0]))
	}()
	return h, nil
}

// stop ends the holder and returns its failure.
func (h *holder) stop() error { return errors.Join(unix.Close(h.stopper), <-h.ended) }

// serve holds syncs until the descriptor stopped is readable.
func (h *holder) serve(stopped int) error {
	wakePromptly()
	events := make([]unix.PollFd, 2)
	for {
		if err := h.release(); err != nil {
			return err
		}
		var timeout *unix.Timespec
		if len(h.held) > 0 {
			timeout = new(unix.NsecToTimespec(int64(max(0, time.Until(h.held[0].due)))))
		}
		events[0] = unix.PollFd{Fd: int32(h.listener), Events: unix.POLLIN}
		events[1] = unix.PollFd{Fd: int32(stopped), Events: unix.POLLIN}
		if _, err := unix.Ppoll(events, timeout, nil); err != nil && err != unix.EINTR {
			return os.NewSyscallError("ppoll", err)
		}
		if events[1].Revents != 0 {
			return nil
		}
		if events[0].Revents&unix.POLLIN != 0 {
			if err := h.receive(); err != nil {
				return err
			}
		}
	}
}

// wakePromptly asks the kernel not to round this thread's timers up by 50 µs, and for the shortest
// time slice, with which the thread preempts busy ones from Linux 6.12 on.
func wakePromptly() {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // the correction makes up for a failure
	if attributes, err := unix.SchedGetAttr(0, 0); err == nil {
		attributes.Runtime = uint64(100 * time.Microsecond)
		_ = unix.SchedSetAttr(0, attributes, 0) // a failure leaves the slice of older kernels
	}
}

// receive starts to hold a sync.
func (h *holder) receive() error {
	var n notification
	waits, err := h.control(unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
	if waits {
		h.held = append(h.held, heldSync{n.id, time.Now().Add(time.Duration(h.hold.Load()))})
		h.syncs.Add(1)
	}
	return err
}

// release lets the syncs that are due go on.
func (h *holder) release() error {
	for len(h.held) > 0 && time.Until(h.held[0].due) <= 0 {
		r := response{id: h.held[0].id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if _, err := h.control(unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r)); err != nil {
			return err
		}
		h.held = h.held[1:]
	}
	return nil
}

// control makes a request about a sync, and reports whether its thread was still waiting. It may
// have been killed or, before its sync was received, interrupted.
func (h *holder) control(request uintptr, argument unsafe.Pointer) (waits bool, err error) {
	for {
		switch _, _, failure := unix.Syscall(unix.SYS_IOCTL, uintptr(h.listener), request, uintptr(argument)); failure {
		case 0:
			return true, nil
		case unix.ENOENT:
			return false, nil
		case unix.EINTR:
		default:
			return false, os.NewSyscallError("ioctl of seccomp", failure)
		}
	}
}
