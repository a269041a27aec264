package netio

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/logging"
)

// reporter logs at most one line per key and interval, so that a peer that fails ten times a second
// doesn't flood the log. For an ongoing condition the interval grows up to a day.
//
// Owner: shared. A lock and not an owner, because every goroutine of the transport reports, rarely.
type reporter struct {
	log   *slog.Logger
	limit logging.Limiter

	mu sync.Mutex
	// newcomers counts the reports with a new cause and address. The first newcomersMax get a line
	// of their own.
	newcomers int
	since     time.Time // when that count began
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
	return &reporter{log: log, limit: logging.Limiter{PauseMin: reportInterval, PauseMax: reportIntervalMax, KeysMax: reportKeysMax}}
}

// report logs the line unless one with the same key was logged within the interval. The next line
// says how many were skipped.
func (r *reporter) report(level slog.Level, key, message string, args ...any) {
	r.reportNews(level, key, "", message, args)
}

// reportNews is report with a reason: after a change of it, the line waits for at most
// [reportInterval].
func (r *reporter) reportNews(level slog.Level, key, reason, message string, args []any) {
	r.limit.Log(r.log, level, message, key, reason, args)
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
	if !r.limit.Knows(key) {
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

// reportShortage logs a shortage as defined by [isShortage], with one key for all failures, and
// reports whether err is one.
func (t *TCP) reportShortage(err error) bool {
	if !isShortage(err) {
		return false
	}
	t.report.report(slog.LevelError, "shortage",
		"out of file descriptors or memory for connections to peers; trying again; raise ulimit -n, and look for a leak",
		"listen", t.Addr(), "error", err)
	return true
}
