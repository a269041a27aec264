package pebblestate

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// fill stores about a megabyte that doesn't compress, durably.
func fill(t *testing.T, s *Store) {
	t.Helper()
	check(t, s.Update(idAt(1), func(b *Batch) error {
		for i := range 1000 {
			value := make([]byte, 1000)
			rand.Read(value)
			b.Set(fmt.Appendf(nil, "%04d", i), value)
		}
		return nil
	}))
	_, err := s.Sync()
	check(t, err)
}

func TestIdleStoreFreesADeletedRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, vfs.NewMem())
		fill(t, s)
		check(t, s.Update(idAt(2), func(b *Batch) error {
			b.DeleteRange(nil, nil)
			return nil
		}))
		time.Sleep(time.Minute)
		if size := s.db.Metrics().Total().TablesSize; size > 100<<10 {
			t.Errorf("the tables still have %d bytes", size)
		}
	})
}

func TestDamagedBlockIsAnError(t *testing.T) {
	dir, logger := t.TempDir(), fatalLogger{make(chan string, 100)}
	s, err := Open(dir, nil)
	check(t, err)
	fill(t, s)
	check(t, s.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	check(t, err)
	table, err := os.ReadFile(tables[0])
	check(t, err)
	table[len(table)/3]++
	check(t, os.WriteFile(tables[0], table, 0o600))

	s, err = Open(dir, &pebble.Options{Logger: logger})
	check(t, err)
	defer s.Close()
	source, err := s.Snapshot()
	check(t, err)
	defer source.Close()
	_, reading := contents(s)
	_, saving := source.WriteTo(io.Discard)
	if !pebble.IsCorruptionError(reading) || !pebble.IsCorruptionError(saving) {
		t.Errorf("a read returned %v and a snapshot %v, want the damage", reading, saving)
	}
	if len(logger.said) > 0 {
		t.Errorf("the process would have ended: %s", <-logger.said)
	}
}
