package netio

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// These are SIO_TCP_INITIAL_RTO and its values, from mstcpip.h.
const (
	sioInitialRTO        = windows.IOC_IN | windows.IOC_VENDOR | 17
	unspecifiedRTT       = 0xffff
	noSYNRetransmissions = 0xfe
	// noSYNRetransmissionsSince is the first build that knows that value. Older ones take it for a
	// count.
	noSYNRetransmissionsSince = 16299
)

// initialRTO is TCP_INITIAL_RTO_PARAMETERS.
type initialRTO struct {
	rtt                   uint16
	synRetransmissionsMax uint8
}

// refuseAtOnce makes a socket's connect fail at the first reset. By default, Windows repeats the
// SYN every half second and reports the refusal after one or two, when the election timeout has
// passed. Package net turns that off only for loopback. A lost SYN then fails the attempt too, and
// the stream dials again.
func refuseAtOnce(_, _ string, socket syscall.RawConn) error {
	parameters := initialRTO{rtt: unspecifiedRTT, synRetransmissionsMax: noSYNRetransmissions}
	if _, _, build := windows.RtlGetNtVersionNumbers(); build < noSYNRetransmissionsSince {
		parameters.synRetransmissionsMax = 1 // 0 would select the system's default
	}
	return socket.Control(func(fd uintptr) {
		var returned uint32
		// Without the option, the socket still connects.
		_ = windows.WSAIoctl(windows.Handle(fd), sioInitialRTO,
			(*byte)(unsafe.Pointer(&parameters)), uint32(unsafe.Sizeof(parameters)), nil, 0, &returned, nil, 0)
	})
}
