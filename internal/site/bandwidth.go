package site

import (
	"sync"
	"time"
)

// bandwidth is a resource that moves bytes in the order in which they come.
//
// Owner: shared by all connections of a link, or all files of a disk; mu guards it.
type bandwidth struct {
	mu sync.Mutex
	// rate is in bytes per second, or 0 for no limit.
	rate float64
	// free is when all reserved bytes will have been moved.
	free  time.Time
	total int64
}

func (b *bandwidth) set(rate float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rate = rate
}

// reserve returns the time at which these bytes will have been moved.
func (b *bandwidth) reserve(bytes int) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total += int64(bytes)
	b.free = later(b.free, time.Now())
	if b.rate > 0 {
		b.free = b.free.Add(time.Duration(float64(bytes) * float64(time.Second) / b.rate))
	}
	return b.free
}

func (b *bandwidth) moved() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
