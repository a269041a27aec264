package sealing

import "sync"

// A sync.Pool keeps the first item that a processor puts for that processor alone. With 64 of them,
// a single goroutine that moves among them would build 64 encoders of zstd. These functions give
// that place to a placeholder, so the number of items follows the number of concurrent users.

type placeholder struct{}

// getShared returns an item of a pool that has a New function.
func getShared[T any](pool *sync.Pool) *T {
	for {
		if item, found := pool.Get().(*T); found {
			return item
		}
	}
}

// putShared adds an item that every processor can get.
func putShared[T any](pool *sync.Pool, item *T) {
	//lint:ignore SA6002 An empty struct needs no allocation.
	pool.Put(placeholder{})
	pool.Put(item)
}
