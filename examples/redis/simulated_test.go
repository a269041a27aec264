package main

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

// TestStoreSimulated: nodes that crash, start again and load snapshots give the same answers to
// random commands.
func TestStoreSimulated(t *testing.T) {
	storagetest.Simulate(t, storagetest.Simulation{
		New: func() engine.StateMachine { return newStore(0, 1) },
		Command: func(r *rand.Rand) []byte {
			g := generator{Rand: r}
			q := request{now: time.Now().UnixMilli(), seed: r.Uint64()}
			for len(q.calls) < 5 {
				args := g.command()
				if c := commands[args[0]]; c != nil && accepts(c.arity, len(args)) {
					q.calls = append(q.calls, args)
				}
			}
			return q.encode()
		},
		Runs: 200,
	})
}
