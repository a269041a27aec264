package search

import (
	"context"
	"log/slog"
	"maps"
	"time"
)

// The pause before a reason is logged again doubles from repeatPauseMin to repeatPauseMax. One that
// returns after another waits at most returnPauseMax, so that the last line isn't wrong for long.
const (
	repeatPauseMin = 5 * time.Second
	returnPauseMax = time.Minute
	repeatPauseMax = 10 * time.Minute
)

// waitLog logs what a node waits for: a new reason at once, and a known one at growing intervals.
// Reasons may take turns, since the members answer in any order.
type waitLog struct {
	log     *slog.Logger
	began   time.Time
	reasons map[string]repetition
	newest  string // the reason in the last line
}

// repetition says when a reason was last logged, and for how long it is not logged again.
type repetition struct {
	at    time.Time
	pause time.Duration
}

func (w *waitLog) note(waits string, conflict bool) {
	now, last := time.Now(), w.reasons[waits]
	pause := last.pause
	if waits != w.newest {
		pause = min(pause, returnPauseMax)
	}
	if waits == "" || now.Sub(last.at) < pause {
		return
	}
	w.newest = waits
	maps.DeleteFunc(w.reasons, func(_ string, r repetition) bool { return now.Sub(r.at) > 2*repeatPauseMax })
	w.reasons[waits] = repetition{at: now, pause: min(max(2*last.pause, repeatPauseMin), repeatPauseMax)}
	level, words := slog.LevelInfo, "node is waiting to join a cluster"
	if conflict {
		level, words = slog.LevelWarn, "node is waiting for an operator, or for a member of its cluster"
	}
	w.log.Log(context.Background(), level, words, "awaits", waits, "waited", now.Sub(w.began).Round(time.Millisecond))
}
