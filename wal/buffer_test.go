package wal

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"weak"
)

// largeBatch uses a shared buffer, and returns its identity without keeping it alive.
func largeBatch(b *buffer) weak.Pointer[byte] {
	defer b.release()
	return weak.Make(&b.get(bufferBytesKept + 1)[0])
}

// stopCollector leaves collections to the test, which must not be parallel.
func stopCollector(t *testing.T) {
	percent := debug.SetGCPercent(-1)
	t.Cleanup(func() { debug.SetGCPercent(percent) })
}

// Logs that take turns need one buffer, on whichever processors their writers run.
func TestLargeBuffersDoNotMultiply(t *testing.T) {
	const logs = 4
	stopCollector(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(logs))
	used := map[weak.Pointer[byte]]bool{}
	var turn atomic.Int64
	var writers sync.WaitGroup
	for i := range int64(logs) {
		writers.Go(func() {
			var b buffer
			for mine := i; mine < 2*logs; mine += logs {
				for turn.Load() != mine {
					// Spin, so that each writer occupies a processor of its own.
				}
				used[largeBatch(&b)] = true
				turn.Add(1)
			}
		})
	}
	writers.Wait()
	if len(used) != 1 {
		t.Errorf("%d buffers were used, want 1", len(used))
	}
}

func TestLargeBufferHasOneUserAtATime(t *testing.T) {
	var a, b buffer
	largeBatch(&a)
	defer a.release()
	if held := weak.Make(&a.get(bufferBytesShared)[0]); largeBatch(&b) == held {
		t.Error("two logs got the same buffer")
	}
}

func TestLargeBufferIsKeptOnlyWhileTheLogIsBusy(t *testing.T) {
	stopCollector(t)
	var b buffer
	first := largeBatch(&b)
	for collections := range 3 {
		for range 32 { // with the race detector, a sync.Pool drops items at random
			if largeBatch(&b) != first {
				t.Fatalf("a new buffer after %d collections", collections)
			}
		}
		runtime.GC()
	}
	runtime.GC()
	if first.Value() != nil {
		t.Error("an idle log still has its buffer after two collections")
	}
	runtime.KeepAlive(&b)
}
