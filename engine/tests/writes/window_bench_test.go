package writes

import (
	"context"
	"sync"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// BenchmarkProposeWindow is a durable closed loop of 256 clients with 16 proposals in flight each.
func BenchmarkProposeWindow(b *testing.B) {
	const clients, window = 256, 16
	c := testbed.Start(b, testbed.Options{Nodes: 3, TCP: true, Blind: true})
	leader := c.Leader()
	data := make([]byte, 128)
	b.ReportAllocs()
	b.ResetTimer()
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			missing := 0
			done := make(chan struct{}, 1)
			fn := func(_ engine.Result, err error) {
				if err != nil {
					b.Error(err)
				}
				if missing--; missing == 0 {
					done <- struct{}{}
				}
			}
			for n := client * window; n < b.N; n += clients * window {
				missing = window
				for range window {
					for leader.SubmitAsync(context.Background(), engine.Proposal{Data: data}, fn) != nil {
					}
				}
				<-done
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "put/s")
}
