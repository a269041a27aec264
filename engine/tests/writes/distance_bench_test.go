package writes

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// BenchmarkDistance has round trips of 0, 1 and 30 ms between the nodes, with a closed loop and
// with a steady rate of proposals. It shows whether the leader delays proposals too long to batch
// them.
func BenchmarkDistance(b *testing.B) {
	for _, away := range []time.Duration{0, time.Millisecond, 30 * time.Millisecond} {
		open := func(b *testing.B) *engine.Raft {
			return testbed.Start(b, testbed.Options{Nodes: 3, Memory: true, Away: away, Blind: true}).Leader()
		}
		b.Run(fmt.Sprintf("away=%v/clients=256", away), func(b *testing.B) { closedLoop(b, open(b), 256) })
		b.Run(fmt.Sprintf("away=%v/rate=2000", away), func(b *testing.B) { steadily(b, open(b), 2000) })
	}
}

// steadily proposes b.N entries at a rate, and reports their latency.
func steadily(b *testing.B, leader *engine.Raft, rate int) {
	var mu sync.Mutex
	var sum time.Duration
	var wg sync.WaitGroup
	begin := time.Now()
	for n := range b.N {
		due := begin.Add(time.Duration(n) * time.Second / time.Duration(rate))
		time.Sleep(time.Until(due))
		wg.Go(func() {
			from := time.Now()
			if _, err := leader.Propose(context.Background(), []byte("x")); err != nil {
				b.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			sum += time.Since(from)
		})
	}
	wg.Wait()
	b.ReportMetric(float64(sum.Microseconds())/float64(b.N), "us/answer")
}
