package load

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// slowNodes answers a write at node n after n milliseconds, unless its caller has left.
type slowNodes struct{ Source }

func (slowNodes) ProposerAt(node int) (Proposer, error) {
	return slowNode{takes: time.Duration(node) * time.Millisecond}, nil
}

type slowNode struct {
	Proposer
	takes time.Duration
}

func (n slowNode) Propose(ctx context.Context, _ []byte) (contract.Result, error) {
	select {
	case <-time.After(n.takes):
		return contract.Result{}, nil
	case <-ctx.Done():
		return contract.Result{}, &contract.UnknownError{Cause: ctx.Err()}
	}
}

// TestSharesAddUpToTheWhole runs the clients of three nodes together, and then node by node. Those
// of node 3 always miss their deadline.
func TestSharesAddUpToTheWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measure := func(only int) Measurement {
			r := Start(Config{
				Clients: 7, Inflight: 1, Batch: 1, Payload: 16, Nodes: 3, Only: only,
				Deadline: 2500 * time.Microsecond, Duration: time.Second, Intervals: true,
			}, slowNodes{})
			r.Drain(t.Context())
			return r.Measurement()
		}
		whole, sum := measure(0), measure(1)
		for node := 2; node <= 3; node++ {
			m := measure(node)
			var received Share
			text, err := json.Marshal(m.Share())
			if err = errors.Join(err, json.Unmarshal(text, &received)); err != nil {
				t.Fatal(err)
			}
			sum.Add(received)
		}
		if whole.Ops != 3*999+2*499 || whole.Errors == 0 || !errors.Is(whole.FirstError, context.DeadlineExceeded) {
			t.Errorf("%d writes, %d errors, the first: %v", whole.Ops, whole.Errors, whole.FirstError)
		}
		got, _ := json.Marshal(sum.Share())
		want, _ := json.Marshal(whole.Share())
		if string(got) != string(want) {
			t.Errorf("the shares add up to\n%s, want\n%s", got, want)
		}
	})
}
