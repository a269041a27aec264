package snapshot

// chanMutex is a mutex that can be held during disk I/O in tests with virtual time: the time of
// testing/synctest advances while goroutines wait for a channel, but not while they wait for a
// sync.Mutex.
type chanMutex chan struct{}

func newChanMutex() chanMutex { return make(chanMutex, 1) }

// Lock locks the mutex.
func (m chanMutex) Lock() { m <- struct{}{} }

// TryLock locks the mutex if it is free, and reports whether it did.
func (m chanMutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock unlocks the mutex.
func (m chanMutex) Unlock() { <-m }
