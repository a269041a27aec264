package engine_test

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// limitConnections makes a server close the connections beyond a limit, without reading them.
func limitConnections(server *http.Server, limit int64) {
	var open atomic.Int64
	server.IdleTimeout = 10 * time.Second // idle connections count too
	server.ConnState = func(conn net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			if open.Add(1) > limit {
				conn.Close()
			}
		case http.StateClosed, http.StateHijacked:
			open.Add(-1)
		}
	}
}
