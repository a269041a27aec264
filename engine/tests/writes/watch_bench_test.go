package writes

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// unhurried sets timeouts with which a leader lasts although thousands of watchers take all CPU
// time for seconds.
func unhurried(cfg *engine.Config) {
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 10*time.Second, 20*time.Second
}

// BenchmarkProposeWatched shows how much watchers cost the writers.
func BenchmarkProposeWatched(b *testing.B) {
	leaderOf := func(m engine.Metrics) codec.Index { return codec.Index(m.Leader) }
	applied := func(m engine.Metrics) codec.Index { return m.Applied }
	for _, of := range []struct {
		what     string
		watchers int
		value    func(engine.Metrics) codec.Index
	}{{"nothing", 0, nil}, {"leader", 1, leaderOf}, {"leader", 1000, leaderOf}, {"leader", 10000, leaderOf}, {"applied", 1, applied}, {"applied", 1000, applied}} {
		b.Run(fmt.Sprintf("%s/watchers=%d", of.what, of.watchers), func(b *testing.B) {
			c := testbed.Start(b, testbed.Options{Nodes: 3, Memory: true, Blind: true, Adjust: unhurried})
			leader := c.Leader()
			ctx, cancel := context.WithCancel(b.Context())
			begun, ended := make(chan struct{}, of.watchers), make(chan uint64, of.watchers)
			for range of.watchers {
				go func() {
					values := uint64(0)
					for range engine.Watch(ctx, leader, of.value) {
						if values++; values == 1 {
							begun <- struct{}{}
						}
					}
					ended <- values
				}()
			}
			for range of.watchers {
				<-begun
			}
			closedLoop(b, leader, 256)
			cancel()
			values := uint64(0)
			for range of.watchers {
				values += <-ended
			}
			b.ReportMetric(float64(values)/b.Elapsed().Seconds(), "values/s")
		})
	}
}

// BenchmarkWait is the time from the leader's answer until a call of Wait on a follower sees the
// entry applied, while others wait there for an index that never comes. A follower learns of a
// commit with the next message, here a heartbeat or an append.
func BenchmarkWait(b *testing.B) {
	for _, others := range []int{0, 1000} {
		for _, own := range []bool{false, true} {
			b.Run(fmt.Sprintf("others=%d/own=%t", others, own), func(b *testing.B) {
				c := testbed.Start(b, testbed.Options{Nodes: 3, Memory: true, Blind: true, Adjust: unhurried})
				leader := c.Leader()
				ctx, cancel := context.WithCancel(b.Context())
				ended := make(chan struct{}, others)
				for range others {
					go func() {
						_, _ = leader.Wait(ctx, engine.AppliedAtLeast(1<<40))
						ended <- struct{}{}
					}()
				}
				waited := time.Duration(0)
				for b.Loop() {
					index := leader.Metrics().Last.Index + 1
					condition := engine.AppliedAtLeast(index)
					if own {
						condition = engine.When("an index", func(m engine.Metrics) bool { return m.Applied >= index })
					}
					at := make(chan time.Time, 1)
					go func() {
						if _, err := leader.Wait(ctx, condition); err != nil {
							b.Error(err)
						}
						at <- time.Now()
					}()
					if _, err := leader.Propose(ctx, []byte("x")); err != nil {
						b.Fatal(err)
					}
					answered := time.Now()
					waited += max(0, (<-at).Sub(answered))
				}
				b.ReportMetric(float64(waited.Microseconds())/float64(b.N), "µs/wait")
				cancel()
				for range others {
					<-ended
				}
			})
		}
	}
}
