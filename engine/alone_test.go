package engine_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestFirstStartAlone: Initialize waits for members of an earlier cluster only if they could find
// the node. The node's clock stands still, so a wait never ends.
func TestFirstStartAlone(t *testing.T) {
	t.Parallel()
	for advertise, waits := range map[string]bool{"": false, "127.0.0.1:0": true} {
		r, err := engine.Open(engine.Config{
			NodeID: 1, ClusterID: "test", Log: engine.MemoryLog(), Listen: "127.0.0.1:0", Advertise: advertise,
			Clock: func() time.Duration { return 0 },
		}, testbed.NewRegister())
		if err != nil {
			t.Fatal(err)
		}
		waitTimeout := time.Minute
		if waits {
			waitTimeout = 100 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		err = r.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: r.Addr()}))
		cancel()
		if waits != errors.Is(err, context.DeadlineExceeded) || (!waits && err != nil) {
			t.Errorf("with Advertise %q, Initialize returns %v, want it to wait: %t", advertise, err, waits)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}
