package pebblestate

import (
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// sharedBlockBytes limits the blocks of all stores together. It is the cache of one default
	// store.
	sharedBlockBytes = (memTablesInBackground + 2) * memTableBytesDefault
	// measureInterval is the least time between two measurements of a store's memtables.
	measureInterval = 50 * time.Millisecond
	// resizeStepBytes is the unit of a reservation. Pebble takes one of -1 byte per shard for
	// released.
	resizeStepBytes = 64 << 10
)

// processCache is global because stores are opened independently, but use the same memory.
var processCache sharedCache

// sharedCache is the block cache of the stores whose options name no cache.
//
// Pebble subtracts every store's memtables from the cache, so a fixed size would leave many stores
// no room for blocks. A fixed allowance per store would fill with blocks while its memtables are
// small. The size therefore follows the memtables that exist.
//
// Owner: none, since any store may be the last to close; mu guards all fields.
type sharedCache struct {
	mu sync.Mutex
	// cache is nil while there are no users.
	cache *pebble.Cache
	users map[*cacheUser]cacheUse
	// release ends the reservation that gives the cache its present size.
	release func()
}

// cacheUse has the size of the cache that a store would have alone, and that of its memtables.
type cacheUse struct{ aloneBytes, memTableBytes int64 }

// size returns the room for all memtables and for blocks. The stores pool the room for blocks that
// each would have alone, up to sharedBlockBytes or the largest such room.
func (c *sharedCache) size() int64 {
	var memTables, blocks int64
	blocksMax := int64(sharedBlockBytes)
	for _, use := range c.users {
		room := max(use.aloneBytes-use.memTableBytes, 0)
		memTables += use.memTableBytes
		blocks += room
		blocksMax = max(blocksMax, room)
	}
	return memTables + min(blocks, blocksMax)
}

// resize applies [sharedCache.size]. Pebble can't resize a cache, but a reservation shrinks it and
// a negative one enlarges it. Only the former is documented; TestManyStoresKeepRoomForBlocks checks
// the latter.
func (c *sharedCache) resize() {
	excess := int((c.cache.MaxSize() - c.size()) / resizeStepBytes * resizeStepBytes)

	// Pebble evicts at once, so the cache must not be too small between the two steps.
	releaseOld := c.release
	if excess < 0 {
		c.release = c.cache.Reserve(excess)
		releaseOld()
	} else {
		releaseOld()
		c.release = c.cache.Reserve(excess)
	}
}

// set adds or updates a user, and returns the cache.
func (c *sharedCache) set(u *cacheUser, use cacheUse) *pebble.Cache {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache == nil {
		c.cache = pebble.NewCache(use.aloneBytes)
		c.users = map[*cacheUser]cacheUse{}
		c.release = func() {}
	}
	if c.users[u] != use {
		c.users[u] = use
		c.resize()
	}
	return c.cache
}

// remove frees the cache with its last user.
func (c *sharedCache) remove(u *cacheUser) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.users, u)
	if len(c.users) > 0 {
		c.resize()
		return
	}
	c.cache.Unref()
	c.cache, c.release = nil, nil
}

// cacheUser reports one store's memtables to processCache. It is nil for a store whose options
// name a cache, and its methods then do nothing.
//
// Owner: none; its fields never change.
type cacheUser struct {
	aloneBytes int64
	touched    chan struct{}
}

// joinCache returns the user for the given options, which may be nil, and completes those in use.
func joinCache(given, options *pebble.Options) *cacheUser {
	if given != nil && (given.Cache != nil || given.CacheSize != 0) {
		return nil
	}
	u := &cacheUser{aloneBytes: options.CacheSize, touched: make(chan struct{}, 1)}
	options.Cache = processCache.set(u, cacheUse{aloneBytes: u.aloneBytes})
	options.AddEventListener(pebble.EventListener{FlushEnd: func(pebble.FlushInfo) { u.touch() }})
	return u
}

// touch notes that memtables may have been allocated or freed.
func (u *cacheUser) touch() {
	if u == nil {
		return
	}
	select {
	case u.touched <- struct{}{}:
	default:
	}
}

// measure reports the memtables after each touch, until ctx ends. It needs its own goroutine:
// pebble's metrics cost too much for each call, and take a lock that pebble holds during events.
func (u *cacheUser) measure(ctx context.Context, db *pebble.DB) {
	if u == nil {
		return
	}
	for ctx.Err() == nil {
		m := db.Metrics().MemTable
		// Zombies are flushed memtables that an iterator still reads, or that are kept for reuse.
		processCache.set(u, cacheUse{aloneBytes: u.aloneBytes, memTableBytes: int64(m.Size + m.ZombieSize)})
		select {
		case <-time.After(measureInterval):
		case <-ctx.Done():
		}
		select {
		case <-u.touched:
		case <-ctx.Done():
		}
	}
}

// close is called after the database has closed, and freed its memtables.
func (u *cacheUser) close() {
	if u != nil {
		processCache.remove(u)
	}
}
