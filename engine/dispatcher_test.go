package engine_test

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// TestDispatcher: watchers wake only for their keys, delay no write, and get the newest value.
func TestDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWatchedStore()
		node := memoryCluster(t, netio.NewNetwork(), s)[0]
		put := func(command string) {
			_, err := write(t.Context(), node, []byte(command))
			failOn(t, err)
			synctest.Wait()
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var watchers sync.WaitGroup
		follow := func(key string) chan string {
			values := make(chan string)
			watchers.Go(func() {
				s.follow(ctx, key, func(value string) error { values <- value; return nil })
			})
			return values
		}
		expect := func(values chan string, want string) {
			t.Helper()
			var got []string
			for more := true; more; {
				synctest.Wait()
				select {
				case value := <-values:
					got = append(got, value)
				default:
					more = false
				}
			}
			if fmt.Sprint(got) != want {
				t.Errorf("a watcher got %v, want %s", got, want)
			}
		}

		put("a=0")
		put("b=0")
		var saved bytes.Buffer
		snapshot, err := s.Snapshot()
		failOn(t, err)
		_, err = snapshot.WriteTo(&saved)
		failOn(t, err)

		quick, slow, idle := follow("a"), follow("a"), follow("b")
		expect(quick, "[0]")
		for _, value := range []string{"1", "2", "3"} {
			put("a=" + value)
			expect(quick, "["+value+"]")
		}
		expect(slow, "[0 3]")
		expect(idle, "[0]")

		failOn(t, s.Restore(&saved))
		for _, values := range []chan string{quick, slow, idle} {
			expect(values, "[0]")
		}
		cancel()
		watchers.Wait()
		if n := len(s.watchers.waiting); n != 0 {
			t.Errorf("%d keys are still registered", n)
		}
	})
}

// BenchmarkIdleWatchers has 64 writers on three nodes in memory. Each node has 1,000 watchers of
// keys that never change, which wait in the named way.
func BenchmarkIdleWatchers(b *testing.B) {
	for _, way := range []string{"none", "dispatcher", "WaitApplied"} {
		b.Run(way, func(b *testing.B) {
			stores := []*watchedStore{newWatchedStore(), newWatchedStore(), newWatchedStore()}
			nodes := memoryCluster(b, netio.NewNetwork(), stores[0], stores[1], stores[2])
			ctx := b.Context()
			leader, err := nodes[0].WaitLeader(ctx)
			failOn(b, err)
			var started, watchers, writers sync.WaitGroup
			b.Cleanup(watchers.Wait)
			for i := range 3000 {
				started.Add(1)
				watchers.Go(func() {
					started.Done()
					switch node := nodes[i%3]; way {
					case "dispatcher":
						stores[i%3].follow(ctx, fmt.Sprint("idle", i), func(string) error { return nil })
					case "WaitApplied":
						for node.WaitApplied(ctx, node.Metrics().Applied+1) == nil {
						}
					}
				})
			}
			started.Wait()
			b.ResetTimer()
			for first := range 64 {
				writers.Go(func() {
					p := engine.Proposal{Data: fmt.Appendf(nil, "key%d=1", first), Forward: true}
					for i := first; i < b.N; i += 64 {
						if _, err := nodes[leader.ID-1].Submit(ctx, p); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			writers.Wait()
		})
	}
}
