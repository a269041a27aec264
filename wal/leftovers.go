package wal

import (
	"errors"
	"time"
)

// retryPause is the time between two attempts at housekeeping that the system has refused.
const retryPause = time.Second

// refusedError is an error after which nothing is in doubt: a file could not be created or renamed.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

func isRefused(err error) bool { return errors.As(err, new(refusedError)) }

// deleteLeftovers tries again to delete the files that the system has refused to delete, and
// reports whether any is gone now.
func (l *Log) deleteLeftovers() (freed bool) {
	if !l.leftovers.Any() {
		return false
	}
	l.unlinking.Lock()
	defer l.unlinking.Unlock()
	return l.leftovers.Retry()
}

// hasRefused reports whether refused housekeeping waits for [Log.retryRefused].
func (l *Log) hasRefused() bool { return l.leftovers.Any() || l.reclaimer.paused.Load() }

// retryRefused deletes the leftovers, and lets the reclaimer's next step write the mark again.
func (l *Log) retryRefused() {
	l.deleteLeftovers()
	l.reclaimer.paused.Store(false)
}
