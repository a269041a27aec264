package hosts

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/relay"
)

// dialTimeout leaves time for two lost packets. A firewall that drops them all gives no other sign.
const dialTimeout = 4 * time.Second

// listen greets each connection with the task's data and then echoes it, until the task is stopped.
func listen(t *task) error {
	for _, address := range t.Addresses {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return fmt.Errorf("%w; want an address of this host with free ports, as in NAME=ADDRESS:PORT", err)
		}
		defer listener.Close()
		// Goroutine: accepts probes; ends with the listener.
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				_, _ = conn.Write(t.Data) // the other end reports any failure
				// Goroutine: echoes; ends with the connection, or at its deadline.
				go relay.Echo(conn)
			}
		}()
	}
	t.note(nil)
	<-t.stopped.Done()
	return nil
}

// dial checks that [listen] answers at the task's addresses, and returns the round trip to the
// first.
func dial(t *task) (trip time.Duration, err error) {
	for i, address := range t.Addresses {
		conn, err := greeted(t.stopped, address, t.Data)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		if i == 0 {
			if trip, err = relay.MedianTrip(conn); err != nil {
				return 0, err
			}
		}
	}
	return trip, nil
}

// greeted returns a connection on which a greeting has arrived.
func greeted(ctx context.Context, address string, greeting []byte) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	got := make([]byte, len(greeting))
	if err = conn.SetDeadline(time.Now().Add(dialTimeout)); err == nil {
		_, err = io.ReadFull(conn, got)
	}
	if err == nil && !bytes.Equal(got, greeting) {
		err = fmt.Errorf("another program answers at %s", address)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// loopbackOf returns the loopback address that an address means on this host, or nothing.
func loopbackOf(address string) []byte {
	if resolved, err := net.ResolveTCPAddr("tcp", address); err == nil && resolved.IP.IsLoopback() {
		return []byte(resolved.IP.String())
	}
	return nil
}
