package pebblestate

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func countReads(fs vfs.FS, reads *atomic.Int64) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt {
			reads.Add(1)
		}
		return nil
	}))
}

// growMemTables brings the memtables to their full size, and adds only one key to the tables.
func growMemTables(t testing.TB, s *Store) {
	command := "filler=" + strings.Repeat("x", 32<<10)
	for range 2 * int(s.options.MemTableSize) / len(command) {
		set(t, s, nextIndex(s), command)
	}
	_, err := s.Sync()
	check(t, err)
}

func mustFind(t testing.TB, s *Store, key []byte) {
	check(t, s.Read(func(v *View) error {
		if _, found := v.Get(key); !found {
			return fmt.Errorf("key %q is missing", key)
		}
		return nil
	}))
}

// The stores share their options, as on a host. The memtables of neither may displace the blocks.
func TestRepeatedReadsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		options := &pebble.Options{FS: countReads(vfs.NewMem(), &reads), DisableAutomaticCompactions: true}
		for _, dir := range []string{"first", "second"} {
			s, err := Open(dir, options)
			check(t, err)
			defer s.Close()
			set(t, s, 1, "key=value")
			growMemTables(t, s)
			mustFind(t, s, []byte("key"))
			synctest.Wait()
			reads.Store(0)
			mustFind(t, s, []byte("key"))
			if n := reads.Load(); n > 0 {
				t.Errorf("%s store: a repeated Get makes %d file reads", dir, n)
			}
		}
	})
}

func TestCacheHasTheDocumentedSize(t *testing.T) {
	for options, want := range map[*pebble.Options]int64{
		nil:                                 96 << 20,
		{MemTableSize: 4 << 20}:             24 << 20,
		{MemTableSize: 1 << 20}:             8 << 20,
		{MemTableStopWritesThreshold: 1000}: 96 << 20,
		{CacheSize: 1 << 20}:                1 << 20,
	} {
		if got := withDefaults(options).CacheSize; got != want {
			t.Errorf("the cache has %d bytes, want %d", got, want)
		}
	}
}

func TestStoresShareOneBudgetForBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value := strings.Repeat("x", 64<<10)
		var size int64
		for range 3 {
			s, err := Open("state", &pebble.Options{FS: vfs.NewMem(), DisableAutomaticCompactions: true})
			check(t, err)
			defer s.Close()
			keys := sharedBlockBytes / 2 / len(value)
			for i := range keys {
				set(t, s, nextIndex(s), fmt.Sprint(i, "=", value))
			}
			_, err = s.Sync()
			check(t, err)
			time.Sleep(2 * measureInterval) // until the memtables are reported
			for i := range keys {
				mustFind(t, s, fmt.Append(nil, i))
			}
			size = s.db.Metrics().BlockCache.Size
		}
		// A cache for each store would hold half the budget, and one without a limit three halves.
		if size < 90<<20 || size > 100<<20 {
			t.Errorf("the blocks take %d MiB, want about 96", size>>20)
		}
	})
}

// The memtables of these stores together exceed the budget for blocks.
func TestManyStoresKeepRoomForBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		options := &pebble.Options{FS: countReads(vfs.NewMem(), &reads), DisableAutomaticCompactions: true}
		var stores []*Store
		for i := range 5 {
			s, err := Open(fmt.Sprint(i), options)
			check(t, err)
			defer s.Close()
			set(t, s, 1, "key=value")
			growMemTables(t, s)
			time.Sleep(2 * measureInterval) // until the memtables are reported
			mustFind(t, s, []byte("key"))
			stores = append(stores, s)
		}
		for i, s := range stores {
			reads.Store(0)
			mustFind(t, s, []byte("key"))
			if n := reads.Load(); n > 0 {
				t.Errorf("store %d: a repeated Get makes %d file reads", i, n)
			}
			check(t, s.Close()) // which must not cost the others their blocks
		}
	})
}

func TestSharedCacheSize(t *testing.T) {
	for name, c := range map[string]struct {
		stores                          int
		aloneMiB, memTablesMiB, wantMiB int64
	}{
		"one store":         {1, 96, 32, 96},
		"one small store":   {1, 8, 2, 8},
		"one large store":   {1, 384, 128, 384},
		"idle stores":       {4, 96, 0, 96},
		"busy stores":       {4, 96, 80, 384},
		"many small stores": {100, 8, 2, 296},
	} {
		cache := sharedCache{users: map[*cacheUser]cacheUse{}}
		for range c.stores {
			cache.users[new(cacheUser)] = cacheUse{c.aloneMiB << 20, c.memTablesMiB << 20}
		}
		if got := cache.size() >> 20; got != c.wantMiB {
			t.Errorf("%s: %d MiB, want %d", name, got, c.wantMiB)
		}
	}
}

// Neither a failed Open nor a store with its own cache keeps the shared one.
func TestLastStoreFreesTheCache(t *testing.T) {
	fs := vfs.NewMem()
	own, err := Open("own", &pebble.Options{FS: fs, CacheSize: 1 << 20})
	check(t, err)
	defer own.Close()
	s, err := Open("state", &pebble.Options{FS: fs})
	check(t, err)
	if _, err := Open("missing", &pebble.Options{FS: fs, ErrorIfNotExists: true}); err == nil {
		t.Error("a missing store was opened")
	}
	check(t, s.Close())
	if processCache.cache != nil {
		t.Errorf("the cache is kept for %d stores", len(processCache.users))
	}
}
