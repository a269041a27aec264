package netio

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
)

// reporter logs at most one line per key and interval, so that a peer that fails ten times a second
// doesn't flood the log. For an ongoing condition the interval grows up to a day.
//
// Owner: shared. A lock and not an owner, because every goroutine of the transport reports, rarely.
type reporter struct {
	log   *slog.Logger
	mu    sync.Mutex
	seen  map[string]*reported
	swept time.Time

	// newcomers counts the reports with a new cause and address. The first newcomersMax get a line
	// of their own.
	newcomers int
	since     time.Time // when that count began
}

// reported is the history of one key.
type reported struct {
	at      time.Time     // when the last line was logged
	tried   time.Time     // when the key was last reported, whether logged or skipped
	pause   time.Duration // from the last line to the next
	reason  string
	skipped int // reports since the last line
}

const (
	reportInterval    = time.Minute
	reportIntervalMax = 24 * time.Hour
	// reportKeysMax allows two causes for each stream of each member: all but one node of the
	// largest cluster may be lost.
	reportKeysMax = 2 * int(codec.LaneEnd-1) * codec.MembershipNodesMax
	// newcomersMax limits the new addresses with a line of their own per interval. An attacker with
	// a whole network of addresses could otherwise fill the log.
	newcomersMax = 64
)

func newReporter(log *slog.Logger) *reporter {
	return &reporter{log: log, seen: make(map[string]*reported)}
}

// report logs the line unless one with the same key was logged within the interval. The next line
// says how many were skipped.
func (r *reporter) report(level slog.Level, key, message string, args ...any) {
	r.reportNews(level, key, "", message, args)
}

// reportNews is report with a reason: after a change of it, the line waits for at most
// [reportInterval].
func (r *reporter) reportNews(level slog.Level, key, reason, message string, args []any) {
	if !r.log.Enabled(context.Background(), level) {
		return // an invisible line must not suppress a visible one
	}
	r.mu.Lock()
	now := time.Now()
	last := r.seen[key]
	if last != nil && last.reason != reason {
		last.pause = min(last.pause, reportInterval)
	}
	if last != nil && now.Sub(last.at) < last.pause {
		last.tried = now
		last.skipped++
		r.mu.Unlock()
		return
	}
	if last == nil {
		r.makeRoom(now)
		last = new(reported)
		r.seen[key] = last
	}
	if now.Sub(last.tried) >= reportInterval || last.reason != reason {
		last.pause = 0 // the condition had ended
	}
	last.reason, last.tried = reason, now
	last.pause = min(max(2*last.pause, reportInterval), reportIntervalMax)
	if last.skipped > 0 {
		args = append(args, "repeated", last.skipped)
	}
	last.at, last.skipped = now, 0
	r.mu.Unlock()
	r.log.Log(context.Background(), level, message, args...)
}

// reportRemote is report for events caused by a remote address; err may be nil. After
// [newcomersMax] new addresses in an interval, further ones share one line per cause.
func (r *reporter) reportRemote(level slog.Level, cause Cause, remote string, err error, message string, args ...any) {
	reason := ""
	if err != nil {
		reason, args = causeOf(err), append(args, "error", err)
	}
	key := cause.String() + " " + remote
	r.mu.Lock()
	if r.seen[key] == nil {
		if now := time.Now(); now.Sub(r.since) >= reportInterval {
			r.newcomers, r.since = 0, now
		}
		r.newcomers++
		if r.newcomers > newcomersMax {
			key = cause.String()
		}
	}
	r.mu.Unlock()
	r.reportNews(level, key, reason, message, append([]any{"remote", remote, "cause", cause}, args...))
}

// makeRoom limits the number of keys, because unknown peers influence some of them.
func (r *reporter) makeRoom(now time.Time) {
	if len(r.seen) < reportKeysMax {
		return
	}
	// A sweep visits all keys. If every new key caused one, an unknown peer could keep this node
	// busy.
	if now.Sub(r.swept) >= time.Second {
		maps.DeleteFunc(r.seen, func(_ string, last *reported) bool { return now.Sub(last.tried) >= reportInterval })
		r.swept = now
	}
	for key := range r.seen {
		if len(r.seen) < reportKeysMax {
			return
		}
		delete(r.seen, key)
	}
}

// reportShortage logs a shortage as defined by [isShortage], with one key for all failures, and
// reports whether err is one.
func (t *TCP) reportShortage(err error) bool {
	if !isShortage(err) {
		return false
	}
	t.report.report(slog.LevelError, "shortage",
		"out of file descriptors or memory for connections to peers; trying again", "listen", t.Addr(), "error", err)
	return true
}
