package netio

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestPendingDialEndsWhenThePeerIsBack: a dial to a machine that was off may hang for seconds.
func TestPendingDialEndsWhenThePeerIsBack(t *testing.T) {
	t.Parallel()
	var pending atomic.Int32
	cfg := testConfig(1)
	cfg.Dialer = DialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		if pending.Add(1) <= int32(streams) {
			if <-ctx.Done(); ctx.Err() == context.DeadlineExceeded {
				t.Error("the dial has run into its timeout")
			}
			return nil, ctx.Err()
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	waiting, back := start(t, cfg, newSink()), start(t, testConfig(2), newSink())
	waiting.SetPeers([]codec.Node{{ID: 2, Address: back.Addr()}})
	until(t, "the dials", func() bool { return pending.Load() == int32(streams) })

	connect(t, back, 1, waiting.Addr())
	waitAllUp(t, waiting, 2)
}
