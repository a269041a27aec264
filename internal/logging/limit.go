package logging

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// Quiet is the time without a report after which a condition counts as ended.
const Quiet = time.Minute

// Limiter keeps a condition that is reported ten times a second from flooding the log. It logs the
// first report of a key at once, and later ones at growing intervals.
//
// Owner: shared. A lock and not an owner, because many goroutines report, rarely.
type Limiter struct {
	// The pause between two lines of a key doubles from PauseMin to PauseMax.
	PauseMin, PauseMax time.Duration
	// KeysMax bounds the memory, because unknown peers influence some keys.
	KeysMax int

	mu    sync.Mutex
	seen  map[string]*reported
	swept time.Time
}

// reported is the history of one key.
type reported struct {
	at      time.Time     // when the last line was logged
	tried   time.Time     // when the key was last reported, whether logged or skipped
	pause   time.Duration // from the last line to the next
	reason  string
	skipped int // reports since the last line
}

// Log logs a line unless its key has to pause, and reports whether it did. The next line says how many
// were skipped. If the reason differs from that of the last line, the pause is at most [Quiet].
func (l *Limiter) Log(log *slog.Logger, level slog.Level, message, key, reason string, args []any) bool {
	if !log.Enabled(context.Background(), level) {
		return false // an invisible line must not suppress a visible one
	}
	skipped, due := l.admit(key, reason)
	if !due {
		return false
	}
	if skipped > 0 {
		args = append(args, "repeated", skipped)
	}
	log.Log(context.Background(), level, message, args...)
	return true
}

func (l *Limiter) admit(key, reason string) (skipped int, due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, last := time.Now(), l.seen[key]
	if last == nil {
		l.makeRoom(now)
		last = &reported{reason: reason}
		l.seen[key] = last
	}
	longest := l.PauseMax
	if last.reason != reason {
		longest = Quiet
	}
	hadEnded := now.Sub(last.tried) >= Quiet
	last.tried, last.pause = now, min(last.pause, longest)
	if now.Sub(last.at) < last.pause {
		last.skipped++
		return 0, false
	}
	if hadEnded {
		last.pause = 0
	}
	skipped = last.skipped
	*last = reported{at: now, tried: now, reason: reason, pause: min(max(2*last.pause, l.PauseMin), longest)}
	return skipped, true
}

// Knows reports whether a key has been reported lately.
func (l *Limiter) Knows(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen[key] != nil
}

func (l *Limiter) makeRoom(now time.Time) {
	if l.seen == nil {
		l.seen = map[string]*reported{}
	}
	if len(l.seen) < l.KeysMax {
		return
	}
	// A sweep visits all keys. If every new key caused one, an unknown peer could keep this node
	// busy.
	if now.Sub(l.swept) >= time.Second {
		maps.DeleteFunc(l.seen, func(_ string, last *reported) bool { return now.Sub(last.tried) >= Quiet })
		l.swept = now
	}
	for key := range l.seen {
		if len(l.seen) < l.KeysMax {
			return
		}
		delete(l.seen, key)
	}
}
