package pebblestate

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestMemTablesWhileTheDiskPauses: only a program that syncs in the background, or asks for them,
// gets more than two.
func TestMemTablesWhileTheDiskPauses(t *testing.T) {
	for _, c := range []struct{ threshold, startFlushes, want int }{{0, 0, 2}, {0, 1, 4}, {3, 0, 3}, {2, 1, 2}} {
		synctest.Test(t, func(t *testing.T) {
			resume := make(chan struct{})
			options := small(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
					<-resume
				}
				return nil
			})))
			options.MemTableStopWritesThreshold = c.threshold
			s, err := Open("state", options)
			check(t, err)
			for range c.startFlushes {
				_, err := s.StartFlush()
				check(t, err)
			}
			const valueBytes = 1 << 10
			var taken atomic.Uint64
			go func() {
				synctest.Wait()
				if got := int((taken.Load() + options.MemTableSize/2) / options.MemTableSize); got != c.want {
					t.Errorf("%+v: updates stop after %d memtables", c, got)
				}
				close(resume)
			}()
			for i := 1; taken.Load() < 6*options.MemTableSize; i++ {
				set(t, s, i, fmt.Sprint(i, "=", strings.Repeat("x", valueBytes)))
				taken.Add(valueBytes)
			}
			check(t, s.Close())
		})
	}
}
