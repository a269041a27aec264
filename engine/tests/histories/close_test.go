package histories

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// A host whose log fails closes itself, perhaps while its program closes it too. If the second call
// waited for a mutex, virtual time would stop, and this test would hang.
func TestSecondCloseWaitsInVirtualTime(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		s := site.New(t, site.Spec{SyncTime: time.Millisecond})
		node := s.Start(1)[0]
		host := s.Machine(2).OpenHost(engine.HostConfig{})
		if _, err := host.Open(1, engine.GroupConfig{}, &site.Counter{Cost: &site.Cost{}}); err != nil {
			t.Fatal(err)
		}
		for _, closer := range []io.Closer{node, host} {
			calls := site.Burst(2, func(context.Context) error { return closer.Close() }).Wait()
			if len(calls.Failed()) > 0 || calls[0].Took == 0 || calls[0].Took != calls[1].Took {
				t.Errorf("%T: got %v, want two calls that both wait for the disk", closer, calls)
			}
		}
	})
}

func TestRequestKeepsItsDeadlineWhileCloseWaitsForApply(t *testing.T) {
	const deadline = 10 * time.Second
	testbed.Watched(t, func(t *testing.T) {
		s := site.New(t, site.Spec{})
		node := s.Start(1)[0]
		s.Machine(1).Cost.Stall(time.Minute)
		if err := node.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("slow")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		barrier := site.Burst(1, site.Call(func(ctx context.Context) error {
			_, err := node.Barrier(ctx)
			return err
		}).Timeout(deadline))
		time.Sleep(time.Second)
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		got := barrier.Wait()[0]
		if got.Took != deadline || !errors.Is(got.Err, context.DeadlineExceeded) || engine.FateOf(got.Err) != engine.FateUnknown {
			t.Errorf("got %v after %v, want an unknown outcome after %v", got.Err, got.Took, deadline)
		}
	})
}
