package snapshot

import (
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
)

// DeleteUnreachable frees space in a directory whose store is not open. It deletes the oldest
// snapshot that ends before base, the last entry that the log has durably purged, and returns that
// snapshot, or false if there is none. It never deletes the newest one, nor one of another cluster
// or group. It writes nothing, and the store may be opened at the same time.
func DeleteUnreachable(cfg Config, base codec.Index) (Info, bool) {
	return deleteClosed(cfg, func(s *Store) codec.Index { return min(base, s.files[0].info.Base.ID.Index) })
}

// DeleteOlder is like [DeleteUnreachable], but needs no log: it deletes the oldest snapshot if a
// newer one has a state and is intact. It reads all of the newer one to verify that, and syncs
// the directory before it deletes.
func DeleteOlder(cfg Config) (Info, bool) {
	return deleteClosed(cfg, func(s *Store) codec.Index {
		all := s.List()
		needed := all[0].Base.ID.Index
		for _, info := range all[:len(all)-1] {
			needed = min(needed, info.Base.ID.Index)
			if !info.Stateless && s.Verify(info) == nil {
				// A killed process may have left the newer name visible but not durable. Without
				// this sync, a crash could keep the deletion and lose that name too.
				if err := s.fs.SyncDir(s.cfg.Dir); err != nil {
					s.cfg.Logger.Warn("older snapshots were kept, because their directory could not be synced",
						"dir", s.cfg.Dir, "error", err)
					return 0
				}
				return needed
			}
		}
		return 0
	})
}

// deleteClosed deletes the oldest snapshot that ends before the index that needed returns. needed
// gets a store with at least two snapshots.
func deleteClosed(cfg Config, needed func(*Store) codec.Index) (Info, bool) {
	cfg = cfg.withDefaults()
	names, _ := cfg.FS.ReadDir(cfg.Dir) // only the first snapshot creates the directory
	names = slices.DeleteFunc(names, func(name string) bool {
		return filepath.Ext(name) != snapshotSuffix || datadir.IsDesktopFile(name)
	})
	if len(names) < 2 {
		return Info{}, false
	}
	cfg.Keep = len(names) // otherwise the end of a read would delete the surplus
	// The store holds nothing open between calls, so it is not closed.
	s := newStore(cfg)
	for _, name := range names {
		info, err := s.inspect(name)
		if err == nil && snapshotName(info.ID()) == name { // Open deals with the others
			s.files = append(s.files, &file{info: info})
		}
	}
	if len(s.files) < 2 {
		return Info{}, false
	}
	s.sort()
	info, found := s.DeleteBefore(needed(s))
	if !found {
		return Info{}, false
	}
	_, err := s.fs.Stat(s.path(snapshotName(info.ID())))
	return info, err != nil // a file that can't be deleted would be found again and again
}
