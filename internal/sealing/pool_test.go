// Under the race detector, a pool drops items at random.

//go:build !race

package sealing

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
)

// Goroutines on different processors use a pool in turn, so one item is enough for all.
func TestProcessorsShareTheItemsOfAPool(t *testing.T) {
	const processors = 8
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var built, arrived, turn atomic.Int32
	pool := sync.Pool{New: func() any {
		built.Add(1)
		return new([]byte)
	}}
	var users sync.WaitGroup
	for i := range int32(processors) {
		users.Go(func() {
			// Spinning keeps each goroutine on a processor of its own.
			for arrived.Add(1); arrived.Load() < processors || turn.Load() != i; {
			}
			putShared(&pool, getShared[[]byte](&pool))
			turn.Add(1)
		})
	}
	users.Wait()
	// A goroutine that moves in the middle of putShared can cost a second one.
	if built.Load() > 2 {
		t.Errorf("%d items were built for one user at a time", built.Load())
	}
}
