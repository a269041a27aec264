package live

import (
	"context"
	"testing"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/node"
)

// TestAnswerAtTheEndOfItsContext: if the answer arrives as the context ends, the answer counts.
func TestAnswerAtTheEndOfItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := &Server{Done: make(chan struct{}), Box: node.NewMailbox(nil, 0, nil)}
	r.Box.Close()
	for range 100 { // select takes either
		c := r.newForwardCall()
		c.Answer(contract.Result{Data: []byte("x")}, nil)
		if got, err := r.awaitForward(ctx, c, nil); err != nil || string(got.Data) != "x" {
			t.Fatalf("got %q, %v", got.Data, err)
		}
	}
}
