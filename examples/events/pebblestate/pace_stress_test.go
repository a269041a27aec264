package pebblestate

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestPausesWithTightLimits: every write of a table pauses, and pebble stops updates as early as it
// can. Nothing hangs, and each completed flush survives a power cut.
func TestPausesWithTightLimits(t *testing.T) {
	for _, memTables := range []int{2, 4} {
		synctest.Test(t, func(t *testing.T) {
			mem, random := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
			options := small(mem)
			options.MemTableStopWritesThreshold, options.L0CompactionThreshold, options.L0StopWritesThreshold = memTables, 2, 2*memTables-2
			s, err := Open("state", options)
			check(t, err)
			s.pacer.work = 0
			index := 0
			update := func() {
				for range random.IntN(20) {
					index++
					set(t, s, index, fmt.Sprint(random.IntN(50), "=", strings.Repeat("x", random.IntN(150<<10))))
					time.Sleep(time.Duration(random.IntN(3)) * time.Millisecond)
				}
			}
			for round := range 40 {
				update()
				wait, err := s.StartFlush()
				check(t, err)
				update()
				durable, err := wait()
				check(t, err)
				after, err := Open("state", small(mem.CrashClone(vfs.CrashCloneCfg{})))
				check(t, err)
				held, err := after.Applied()
				check(t, errors.Join(err, after.Close()))
				if held.Index < durable.Index {
					t.Fatalf("it holds %v after a power cut, want at least %v", held, durable)
				}
				if round%8 == 7 {
					check(t, s.Restore(bytes.NewReader(saved(t, s))))
				}
			}
			update()
			wait, err := s.StartFlush()
			check(t, errors.Join(err, s.Close()))
			_, err = wait()
			check(t, err)
		})
	}
}
