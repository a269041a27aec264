//go:build !linux

package netio

import (
	"net"
	"time"
)

// setUserTimeout does nothing, because only Linux has TCP_USER_TIMEOUT. Elsewhere a dead peer with
// unacknowledged bytes is noticed at the system's retransmission limit. The stream's queue stays
// bounded meanwhile.
func setUserTimeout(*net.TCPConn, time.Duration) error { return nil }
