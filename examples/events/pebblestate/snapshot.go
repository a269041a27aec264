package pebblestate

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/engine"
)

// Snapshot implements [engine.Snapshotter]. It copies nothing: pebble keeps the current version of
// each key until the source is closed.
func (s *Store) Snapshot() (engine.SnapshotSource, error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.leave()
	return &source{store: s, snapshot: s.openView(), applied: s.applied}, nil
}

// source is a captured state.
type source struct {
	store    *Store
	snapshot *pebble.Snapshot
	applied  engine.LogID
}

// WriteTo implements [engine.SnapshotSource].
func (c *source) WriteTo(w io.Writer) (int64, error) {
	if err := c.store.enter(); err != nil {
		return 0, err
	}
	defer c.store.leave()
	out := newWriter(w, c.applied)
	v := &View{source: func() pebble.Reader { return c.snapshot }}
	for key, value := range v.scan(nil, nil, (*pebble.Iterator).First, (*pebble.Iterator).Next) {
		if err := out.Add(key, value); err != nil {
			return out.sink.bytes, err
		}
	}
	if v.err != nil {
		return out.sink.bytes, v.err
	}
	err := out.Close()
	return out.sink.bytes, err
}

// Close implements [engine.SnapshotSource].
func (c *source) Close() error { return c.store.closeView(c.snapshot) }

// CheckState implements [engine.StateChecker]. It checks the format of a state, not the meaning of
// its keys. Errors are those of r, or wrap [ErrInvalidState].
func (s *Store) CheckState(r io.Reader) error {
	_, err := readState(r, func(_, _ []byte) error { return nil })
	return err
}

// Restore implements [engine.Snapshotter]. The new state is durable when it returns. After an error
// of r, or one that wraps [ErrInvalidState], the old state is unchanged.
func (s *Store) Restore(r io.Reader) error { return s.replace(r, nil) }

// Adopt implements [engine.Adopter]. It works like [Store.Restore], but stores the log ID at.
func (s *Store) Adopt(r io.Reader, at engine.LogID) error { return s.replace(r, &at) }

// replace loads a state with the log ID at, or with its own if at is nil.
func (s *Store) replace(r io.Reader, at *engine.LogID) (err error) {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if err := s.options.FS.MkdirAll(s.incoming, dirPerm); err != nil {
		return err
	}
	t := &tables{store: s, from: []byte(keyPrefix)}
	defer func() { err = errors.Join(err, t.discard()) }()

	id, err := readState(r, t.add)
	if err != nil {
		return err
	}
	if at != nil {
		id = *at
	}
	if err := t.finish(id); err != nil {
		return err
	}
	defer s.pacer.hurry()()
	// The ingestion would flush as well, but with readers locked out, and forever if the disk
	// fails.
	if err := s.flush(); err != nil {
		return err
	}
	s.mu.Lock()
	err = s.db.Ingest(context.Background(), t.paths)
	s.mu.Unlock()
	if err != nil {
		return fmt.Errorf("pebblestate: replace the state: %w", err)
	}
	s.applied = id
	s.notify()
	return nil
}

// tables writes a state as a series of pebble tables. Each covers a range of keys that begins where
// the previous one ends, and deletes the older keys in that range.
//
// Owner: the call of replace.
type tables struct {
	store *Store
	paths []string
	open  *sstable.Writer // nil between two tables
	from  []byte          // where the range of the open table begins
	bytes int             // of keys and values in the open table
	key   []byte          // reused for the stored form of each key
}

// add adds a key of the program.
func (t *tables) add(key, value []byte) error {
	t.key = append(append(t.key[:0], keyPrefix...), key...)
	return t.set(t.key, value)
}

// finish adds the log ID, and completes the last table.
func (t *tables) finish(id engine.LogID) error {
	if err := t.set([]byte(appliedKey), appendLogID(nil, id)); err != nil {
		return err
	}
	return t.endTable([]byte(keysEnd))
}

func (t *tables) set(key, value []byte) error {
	if t.bytes >= t.store.tableBytes {
		if err := t.endTable(key); err != nil {
			return err
		}
	}
	if t.open == nil {
		if err := t.beginTable(); err != nil {
			return err
		}
	}
	t.bytes += len(key) + len(value)
	return t.open.Set(key, value)
}

func (t *tables) beginTable() error {
	options := t.store.options
	path := options.FS.PathJoin(t.store.incoming, fmt.Sprintf("%06d.sst", len(t.paths)))
	file, err := options.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// Syncing as it goes keeps one long sync from delaying the Raft log on the same disk.
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: options.BytesPerSync})
	t.paths = append(t.paths, path)
	t.open = sstable.NewWriter(objstorageprovider.NewFileWritable(file), options.MakeWriterOptions(0, t.store.db.TableFormat()))
	return nil
}

// endTable ends the range of the open table before a key, and syncs the table. The deletion spares
// the table's own keys, since an ingestion gives them all the same sequence number.
func (t *tables) endTable(before []byte) error {
	end := append([]byte(nil), before...)
	err := errors.Join(t.open.DeleteRange(t.from, end), t.open.Close())
	t.open, t.from, t.bytes = nil, end, 0
	return err
}

// discard removes the files that pebble has not taken.
func (t *tables) discard() error {
	if t.open != nil {
		_ = t.open.Close() // the table is incomplete and about to be removed
	}
	return t.store.options.FS.RemoveAll(t.store.incoming)
}
