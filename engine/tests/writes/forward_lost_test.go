package writes

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// A write or its answer is lost, and the follower's transport reports nothing. Its caller must not
// wait for ForwardTimeout, and the write must not be sent again.
func TestLostForwardIsReportedSoon(t *testing.T) {
	for _, async := range []bool{false, true} {
		for _, lost := range []string{"write", "answer"} {
			testbed.RunVirtually(t, fmt.Sprint(lost, ",async=", async), func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
				leader, follower := c.Follower()
				p := engine.Proposal{Data: []byte("x"), Forward: true}
				if _, err := follower.Submit(t.Context(), p); err != nil {
					t.Fatal(err)
				}
				c.Cables.Silent.Store(true)
				applied := 1
				if lost == "write" {
					c.Cables.CutOneWay(follower.NodeID(), leader.NodeID())
				} else {
					c.Cables.CutOneWay(leader.NodeID(), follower.NodeID())
					applied++
				}
				time.AfterFunc(100*time.Millisecond, c.Cables.Heal)

				began, ended := time.Now(), make(chan error, 1)
				if !async {
					ended <- testbed.Err(follower.Submit(t.Context(), p))
				} else if err := follower.SubmitAsync(t.Context(), p, func(_ engine.Result, err error) { ended <- err }); err != nil {
					t.Fatal(err)
				}
				if err := <-ended; engine.ClassOf(err) != engine.ClassUnknown || time.Since(began) > time.Second {
					t.Fatalf("after %v: %v; want an unknown outcome within a second", time.Since(began), err)
				}
				if _, err := follower.Submit(t.Context(), engine.Proposal{Data: []byte("y"), Forward: true}); err != nil {
					t.Fatal(err)
				}
				c.Agree(applied + 1)
			})
		}
	}
}
