package consensus

import "time"

// window limits the unacknowledged bytes per peer. It starts at the maximum and shrinks when
// acknowledgements are late, because the data then only waits in queues. It is halved when a stream
// breaks with frames in flight. While it holds the leader back and acknowledgements are in time, it
// doubles per round trip, and grows more slowly above half the size that was too much (slow start
// and congestion avoidance as in RFC 5681, with delay as the signal as in RFC 6817).
//
// Owner: the [Core] it is part of.
type window struct {
	// bytes is the current size. Invariant: between windowMin and Config.WindowBytesMax.
	bytes int
	// slow is the size up to which the window doubles per round trip.
	slow int
	// limits says that the window has held back a frame since the last acknowledgement.
	limits   bool
	shrunkAt Instant
	// base is the shortest round trip of the current stream and path, 0 if unknown.
	base time.Duration
	// late is the round trip for which the window last shrank, 0 once one was in time.
	late time.Duration
}

// windowParts is the ratio of the maximum window to the minimum, and also the fraction by which a
// window grows per round trip after slow start.
const windowParts = 64

func newWindow(cfg *Config) window {
	return window{bytes: cfg.WindowBytesMax, slow: cfg.WindowBytesMax}
}

func windowMin(cfg *Config) int { return max(1, cfg.WindowBytesMax/windowParts) }

// lateAfter is how far an acknowledgement may exceed the shortest round trip before it counts as
// late.
func lateAfter(cfg *Config) time.Duration { return cfg.ElectionTimeoutMin / 4 }

// groupCommitsMin is how many of a peer's group commits the window has room for: one that is being
// synced, one that waits, and as much again to catch up after a slow one.
const groupCommitsMin = 4

// acknowledged adapts the window to an acknowledgement of that many frames and bytes, the newest of
// which were sent at stamp.
func (w *window) acknowledged(cfg *Config, frames, bytes int, stamp, now Instant) {
	trip := max(1, time.Duration(now-stamp))
	if w.base == 0 || trip < w.base {
		w.base = trip
	}
	isLate := trip > w.base+lateAfter(cfg)
	if !isLate {
		w.late = 0
	}
	switch {
	case isLate && stamp < w.shrunkAt:
		// The frames were sent before the window last shrank, so they say nothing about its size.
	case isLate && (trip-w.late).Abs() < trip/16:
		// A queue would have shrunk with the window, or gone on growing. So the path has become
		// longer, and no window would be small enough.
		w.base, w.slow = trip, cfg.WindowBytesMax
	case isLate && frames > 1 && bytes >= w.bytes/groupCommitsMin:
		// These frames have waited for a sync, and not for the link. With a smaller window each
		// sync would carry less, and the acknowledgements would be as late.
		w.late = 0
		if w.limits {
			w.bytes = min(cfg.WindowBytesMax, w.bytes+w.bytes/4)
		}
	case isLate:
		w.bytes = max(windowMin(cfg), w.bytes-w.bytes/4)
		w.slow, w.shrunkAt = w.bytes, now
		w.late = trip
	case !w.limits:
		// The window has held nothing back, so it has no reason to grow.
	case w.bytes < w.slow:
		w.bytes = min(cfg.WindowBytesMax, w.bytes+bytes)
	default:
		w.bytes = min(cfg.WindowBytesMax, w.bytes+max(1, bytes*windowMin(cfg)/w.bytes))
	}
	w.limits = false
}

func (w *window) broken(cfg *Config, inflight bool) {
	w.base, w.late = 0, 0
	if inflight {
		w.bytes = max(windowMin(cfg), w.bytes/2)
		w.slow = w.bytes
	}
}
