package netio

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// nextAddressAfter is how long an address of a name may be silent before the next one is tried
// beside it (RFC 8305, section 5).
const nextAddressAfter = 250 * time.Millisecond

// dial connects to host:port and calls use, which closes a connection that it doesn't need. A name
// may have several addresses. use gets a connection to each that answers, one after the other,
// until it returns nil.
//
// [net.Dialer] can't do that: it returns the first connection, even if another node answers there,
// and an address that drops packets uses up all of DialTimeout.
func (t *TCP) dial(ctx context.Context, address string, use func(net.Conn) error) error {
	if t.cfg.Dialer != nil {
		c, err := t.dialOwn(ctx, address)
		if err != nil {
			return &net.OpError{Op: "dial", Net: "Config.Dial", Err: err}
		}
		return use(c)
	}
	found, err := t.resolve(ctx, address)
	if err != nil {
		return &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return race(ctx, found, t.dialOne, func(c *net.TCPConn) error { return use(c) })
}

// dialOwn calls [Config].Dialer.
func (t *TCP) dialOwn(ctx context.Context, address string) (c net.Conn, err error) {
	defer t.contain("Dial", func() { c, err = nil, errors.New("it panicked") })
	ctx, cancel := context.WithTimeout(ctx, t.cfg.DialTimeout)
	defer cancel()
	c, err = t.cfg.Dialer.Dial(ctx, address)
	if c == nil && err == nil {
		err = errors.New("it returned neither a connection nor an error")
	}
	return c, err
}

func (t *TCP) resolve(ctx context.Context, address string) ([]*net.TCPAddr, error) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.DialTimeout)
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return nil, err
	}
	return lookup(ctx, host, number)
}

func lookup(ctx context.Context, host string, port int) (all []*net.TCPAddr, err error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, a := range found {
		all = append(all, &net.TCPAddr{IP: a.IP, Zone: a.Zone, Port: port})
	}
	return all, err
}

// dialOne connects to one address. A connection to loopback comes from 127.0.0.1 by default. It is
// made from the address that this node listens on instead, since the peer will look for the node
// where its connections come from.
func (t *TCP) dialOne(ctx context.Context, to *net.TCPAddr) (*net.TCPConn, error) {
	dialer := net.Dialer{Timeout: t.cfg.DialTimeout, KeepAliveConfig: t.keepAlive()}
	// A longer timeout is meant for links that need repeated SYNs, which refuseAtOnce turns off
	// on Windows.
	if t.cfg.DialTimeout <= dialTimeoutDefault {
		dialer.Control = refuseAtOnce
	}
	var own net.IP
	if len(t.listen) > 0 {
		own = t.listen[0].IP.To4()
	}
	listensOnOtherLoopback := own.IsLoopback() && !own.Equal(net.IPv4(127, 0, 0, 1))
	if listensOnOtherLoopback && to.IP.To4().IsLoopback() {
		dialer.LocalAddr = &net.TCPAddr{IP: own}
	}
	c, err := dialer.DialContext(ctx, "tcp", to.String())
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

// race dials all addresses, each when the one before has failed or was silent for nextAddressAfter.
func race(
	ctx context.Context, to []*net.TCPAddr,
	dial func(context.Context, *net.TCPAddr) (*net.TCPConn, error), use func(*net.TCPConn) error,
) (failed error) {
	type result struct {
		conn *net.TCPConn
		err  error
	}
	results := make(chan result)
	var dialing sync.WaitGroup
	defer dialing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := time.NewTimer(0)
	defer next.Stop()
	for waits := len(to); waits > 0; {
		select {
		case <-next.C:
			if len(to) == 0 {
				continue
			}
			address := to[0]
			to = to[1:]
			// Goroutine: dials one address; awaited before this function returns.
			dialing.Go(func() {
				c, err := dial(ctx, address)
				select {
				case results <- result{c, err}:
				case <-ctx.Done():
					if err == nil {
						_ = c.Close()
					}
				}
			})
			next.Reset(nextAddressAfter)
		case r := <-results:
			if r.err == nil {
				r.err = use(r.conn)
			}
			if r.err == nil {
				return nil
			}
			failed = alsoFailed(failed, r.err)
			waits--
			next.Reset(0)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return failed
}

// alsoFailed adds the error of a further attempt.
func alsoFailed(before, err error) error {
	if before == nil {
		return err
	}
	return fmt.Errorf("%w; %w", before, err)
}
