package live

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
)

// TestPeerAddressIsAskedOncePerPeer: hanging calls don't accumulate.
func TestPeerAddressIsAskedOncePerPeer(t *testing.T) {
	synctest.Test(t, testPeerAddressIsAskedOncePerPeer)
}

func testPeerAddressIsAskedOncePerPeer(t *testing.T) {
	calls, hangs := make(chan codec.NodeID, 10), make(chan struct{})
	cfg := Network{Logger: slog.New(slog.DiscardHandler), PeerAddress: func(_ context.Context, id codec.NodeID) string {
		calls <- id
		<-hangs
		return "there:1"
	}}
	locate := cfg.locator(nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 5 {
		if address := locate(ended, 2); address != "" {
			t.Fatalf("found at %q by a call that has not returned", address)
		}
	}
	if id := <-calls; id != 2 || len(calls) != 0 {
		t.Errorf("asked for node %d, and %d times more", id, len(calls))
	}
	close(hangs)
	if address := locate(t.Context(), 2); address != "there:1" {
		t.Errorf("found at %q", address)
	}
}
