package pebblestate

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func cpuNanoseconds(b *testing.B) int64 {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// BenchmarkReadsBesideWrites compares pebble's default cache with ours, interleaved, on a database
// of ten times our cache. Nine of ten Gets go to 2,000 scattered keys, and the tenth to any key,
// with a write of another. The figures include those writes and their compactions.
//
//	go test ./pebblestate -run '^$' -bench ReadsBesideWrites -benchtime 200000x
func BenchmarkReadsBesideWrites(b *testing.B) {
	const valueBytes, hotKeys = 1 << 10, 2000
	cache := withDefaults(nil).CacheSize
	keys := int(10 * cache / valueBytes)
	key := func(i int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }
	noise, value := rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
	write := func(b *testing.B, s *Store, i int) {
		noise.Read(value)
		check(b, s.Update(idAt(nextIndex(s)), func(batch *Batch) error {
			batch.Set(key(i), value)
			return nil
		}))
	}
	dir := b.TempDir()
	s, err := Open(dir, nil)
	check(b, err)
	for i := range keys {
		write(b, s, i)
	}
	check(b, s.Close())

	random := rand.New(noise)
	for _, size := range []int64{cacheBytesMin, cache, cache, cacheBytesMin} {
		b.Run(fmt.Sprintf("cache=%dMiB", size>>20), func(b *testing.B) {
			var reads atomic.Int64
			s, err := Open(dir, &pebble.Options{FS: countReads(vfs.Default, &reads), CacheSize: size})
			check(b, err)
			defer s.Close()
			growMemTables(b, s)
			reads.Store(0)
			began := cpuNanoseconds(b)
			for i := 0; b.Loop(); i++ {
				wanted := random.IntN(hotKeys) * (keys / hotKeys)
				if i%10 == 0 {
					wanted = random.IntN(keys)
					write(b, s, random.IntN(keys))
				}
				mustFind(b, s, key(wanted))
			}
			b.ReportMetric(float64(cpuNanoseconds(b)-began)/float64(b.N), "cpu-ns/op")
			b.ReportMetric(float64(reads.Load())/float64(b.N), "file-reads/op")
		})
	}
}
