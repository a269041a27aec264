package search

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/logging"
)

// waitLog logs what a node waits for: a new reason at once, and a known one at growing intervals.
// Reasons may take turns, since the members answer in any order. One that returns after another
// waits at most [logging.Quiet], so that the last line isn't wrong for long.
type waitLog struct {
	log    *slog.Logger
	began  time.Time
	limit  logging.Limiter
	newest string // the reason in the last line
	turns  int    // how often that has changed
}

func newWaitLog(log *slog.Logger, began time.Time) *waitLog {
	return &waitLog{log: log, began: began, limit: logging.Limiter{PauseMin: 5 * time.Second, PauseMax: 10 * time.Minute, KeysMax: 256}}
}

func (w *waitLog) note(waits string, conflict bool) {
	if waits == "" {
		return
	}
	level, words := slog.LevelInfo, "node is waiting to join a cluster"
	if conflict {
		level, words = slog.LevelWarn, "node is waiting for an operator, or for a member of its cluster; "+
			`see "A new node never joins" in docs/operations.md`
	}
	turn := w.turns
	if waits != w.newest {
		turn++
	}
	args := []any{"awaits", waits, "waited", time.Since(w.began).Round(time.Millisecond)}
	if w.limit.Log(w.log, level, words, waits, strconv.Itoa(turn), args) {
		w.newest, w.turns = waits, turn
	}
}
