package engine_test

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// TestWriteRowsOutrunsTheQueue: the function that users copy loses no row to a BusyError.
func TestWriteRowsOutrunsTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := site.New(t, site.Spec{ApplyTime: time.Millisecond})
		s.Adjust = func(cfg *engine.Config) { cfg.IntakeBytesMax, cfg.Compare = 1<<20, engine.CompareOff }
		leader := s.Start(1)[0]
		before := leader.Metrics().Applied

		rows := slices.Repeat([][]byte{bytes.Repeat([]byte("x"), 4<<10)}, 1000)
		done, err := writeRows(t.Context(), leader, rows)
		synctest.Wait()
		if applied := int(leader.Metrics().Applied - before); err != nil || done != len(rows) || applied != done {
			t.Errorf("%d rows are done and %d applied, with %v; want %d", done, applied, err, len(rows))
		}
	})
}
