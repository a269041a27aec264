package hosts

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// The leader's group is closed. Its host keeps the connections, so nothing else tells a follower
// that its write has found no group there.
func TestForwardToAClosedGroupIsRefused(t *testing.T) {
	for _, async := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("async=", async), func(t *testing.T) {
			h := testbed.StartHostsWith(t, func(cfg *engine.Config) { cfg.NoTransferOnClose = true }, 1, 2)
			h.Initialize(1, 2)
			h.Write(0, 1, "first")
			h.Lead(0, 1)
			h.Write(1, 1, "second")
			if err := h.Rafts[0][1].Close(); err != nil {
				t.Fatal(err)
			}

			follower, p := h.Rafts[1][1], engine.Proposal{Data: []byte("third"), Forward: true}
			ended := make(chan error, 1)
			if !async {
				// Goroutine: one write; ends with it, which the test awaits.
				go func() { ended <- testbed.Err(follower.Submit(h.Context(), p)) }()
			} else if err := follower.SubmitAsync(h.Context(), p, func(_ engine.Result, err error) { ended <- err }); err != nil {
				t.Fatal(err)
			}
			// The others may elect a leader before the follower gives up.
			began := time.Now()
			if err := <-ended; engine.FateOf(err) == engine.FateUnknown || time.Since(began) > 3*time.Second {
				t.Errorf("after %v: %v; want a known outcome soon", time.Since(began), err)
			}
		})
	}
}
