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

// BenchmarkPropose is a closed loop: each client proposes one entry at a time and waits until it is
// applied.
func BenchmarkPropose(b *testing.B) {
	for _, o := range []testbed.Options{{Memory: true}, {TCP: true}} {
		for _, clients := range []int{1, 256} {
			b.Run(fmt.Sprintf("memory=%v/clients=%d", o.Memory, clients), func(b *testing.B) {
				o.Nodes, o.Blind = 3, true
				c := testbed.Start(b, o)
				closedLoop(b, c.Leader(), clients)
			})
		}
	}
}

// closedLoop makes clients propose b.N entries.
func closedLoop(b *testing.B, leader *engine.Raft, clients int) {
	data := make([]byte, 128)
	b.ReportAllocs()
	b.ResetTimer()
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for n := client; n < b.N; n += clients {
				if _, err := leader.Propose(context.Background(), data); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "put/s")
}

// BenchmarkStages is a closed loop of 256 clients with and without stage times, to show their cost.
// It is less than the noise, so one variant samples a hundred times as many. The observer adds up
// under a lock, which costs about as much as a histogram.
func BenchmarkStages(b *testing.B) {
	for _, memory := range []bool{true, false} {
		for _, interval := range []time.Duration{-1, 5 * time.Microsecond, 500 * time.Microsecond} {
			b.Run(fmt.Sprintf("memory=%v/interval=%v", memory, interval), func(b *testing.B) {
				o := testbed.Options{Nodes: 3, Memory: memory, TCP: !memory, Blind: true}
				var recorder testbed.StageRecorder
				if interval > 0 {
					o.Adjust = func(cfg *engine.Config) { cfg.Stages, cfg.StageInterval = recorder.Observe, interval }
				}
				c := testbed.Start(b, o)
				closedLoop(b, c.Leader(), 256)
				b.ReportMetric(float64(recorder.Counts()[engine.StageAnswer])/b.Elapsed().Seconds(), "followed/s")
			})
		}
	}
}
