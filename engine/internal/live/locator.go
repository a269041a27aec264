package live

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/netio"
)

// locateTimeout is how long a connection attempt waits for Config.PeerAddress.
const locateTimeout = 2 * time.Second

const (
	// locateLogInterval is the least time between two log records about failures of that function.
	locateLogInterval = time.Minute
)

// locator calls Config.PeerAddress for the transport. That function may be slow, wrong or panic;
// the transport then uses the other addresses that it knows.
type locator struct {
	ask    func(context.Context, codec.NodeID) string
	check  func(address string) error // the transport's
	log    *slog.Logger
	asking singleflight.Group // by peer, so that calls that hang don't accumulate

	// mu guards logged. A mutex, because the transport asks on several goroutines.
	mu     sync.Mutex
	logged time.Time
}

// locator returns the function for [codec.Link].Locate, nil without PeerAddress.
func (n *Network) locator(transport *netio.TCP) func(context.Context, codec.NodeID) string {
	if n.PeerAddress == nil {
		return nil
	}
	l := &locator{ask: n.PeerAddress, check: transport.CheckAddress, log: n.Logger}
	return l.locate
}

// locate returns the current address of a peer, "" if it is not known in time.
func (l *locator) locate(ctx context.Context, id codec.NodeID) string {
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	answer := l.asking.DoChan(fmt.Sprint(id), func() (any, error) { return l.call(ctx, id), nil })
	select {
	case found := <-answer:
		return found.Val.(string)
	case <-ctx.Done():
		if ctx.Err() == context.DeadlineExceeded {
			l.logMistake(id, fmt.Errorf("no answer within %v", locateTimeout))
		}
		return ""
	}
}

// call calls PeerAddress once. It returns "" if PeerAddress panics, or if its address can't be
// dialed.
func (l *locator) call(ctx context.Context, id codec.NodeID) (address string) {
	defer func() {
		if p := recover(); p != nil {
			l.logMistake(id, fmt.Errorf("panic: %v", p))
		}
	}()
	if address = l.ask(ctx, id); address != "" {
		if err := l.check(address); err != nil {
			l.logMistake(id, err)
			return ""
		}
	}
	return address
}

// logMistake logs a failure of PeerAddress, at most once per locateLogInterval.
func (l *locator) logMistake(id codec.NodeID, err error) {
	l.mu.Lock()
	now := time.Now()
	due := l.logged.IsZero() || now.Sub(l.logged) >= locateLogInterval
	if due {
		l.logged = now
	}
	l.mu.Unlock()
	if due {
		l.log.Warn("Config.PeerAddress returned no usable address for a peer; using the one in the membership; correct the function",
			"peer", id, "error", err)
	}
}
