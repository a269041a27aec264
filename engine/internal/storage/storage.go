package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/repair"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// Storage is the open log of a process, and the directories around it. Any goroutine may use it.
type Storage struct {
	cfg                     Config
	log                     contract.Log
	logPlace, snapshotPlace space.Place
	lastRepair              time.Time
	list                    *repair.GroupList // nil unless a host keeps its log in files
	// lock is a host's lock on its separate directory for snapshots, or nil.
	lock io.Closer

	// mu guards members. There is no single owner: groups are opened and closed independently, and
	// the log asks for space on goroutines of its own.
	mu sync.Mutex
	// members has the groups whose files are in use. A value is nil until the member can be asked
	// for space.
	members map[codec.GroupID]*Member

	// deleting has the removed groups whose files could not be deleted yet. Each value is a func()
	// that ends the retries.
	deleting sync.Map
}

// LogError is an error of [Open] that came before the log was open.
type LogError struct{ error }

// Unwrap returns the log's error.
func (e LogError) Unwrap() error { return e.error }

// Open opens the log, and prepares the directories for the members. After an error nothing is
// open, not even a custom log.
func Open(c Config) (*Storage, error) {
	log, err := c.openLog()
	if err != nil {
		return nil, LogError{err}
	}
	s := &Storage{
		cfg: c, log: log, logPlace: c.logPlace(), snapshotPlace: c.SnapshotPlace(),
		members: map[codec.GroupID]*Member{},
	}
	if c.OnlyGroup != 0 {
		err = s.prepareForOne()
	} else {
		err = s.prepareForMany()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.offerSpace()
	s.watchDamage()
	return s, nil
}

// FileLog adapts a log of package wal to [contract.Log]: only the type of Group's result differs.
type FileLog struct{ *wal.Log }

// OffersReports lets the storage call Purged and Damage.
func (FileLog) OffersReports() {}

// Group implements [contract.Log].
func (l FileLog) Group(g codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.OpenGroup(g, flushed)
	if err != nil {
		return nil, state, err
	}
	return group, state, nil
}

func (c *Config) openLog() (contract.Log, error) {
	if c.Log != nil {
		return c.Log, nil
	}
	var log *wal.Log
	var err error
	if c.Simulation.FS != nil {
		log, err = wal.OpenSimulation(c.WAL, c.Simulation)
	} else {
		log, err = wal.Open(c.WAL)
	}
	if err != nil {
		return nil, err
	}
	return FileLog{log}, nil
}

// prepareForOne prepares the directories of a lone node. Its member locks and claims those of the
// snapshots, if it takes any.
func (s *Storage) prepareForOne() error {
	c := &s.cfg
	// An import may have any group number, since it can't know whether a host or a lone node
	// will open it. So a single other group may be an import that is meant for this node.
	if others := s.otherGroups(); len(others) == 1 && c.hasLogFiles() && c.Renumber != nil {
		if err := c.Renumber(s.log.(FileLog).Log, others[0]); err != nil {
			return fmt.Errorf("making the import of group %d in %s the only group: %w", others[0], c.WAL.Dir, err)
		}
	}
	if others := s.otherGroups(); len(others) > 0 {
		want := fmt.Sprintf("a directory with one group, or OpenHost: this one has groups %v too", others)
		return fault.Config("Dir", c.WAL.Dir, want)
	}
	if err := s.readLastRepair(); err != nil {
		return err
	}
	// A host that has used the directory may return to it, and would then trust its list.
	if c.hasLogFiles() && repair.HasGroupList(c.DataFS(), c.WAL.Dir) {
		list := s.openGroupList()
		list.Opening(c.OnlyGroup, c.KeepsOwnState)
		list.Wait()
	}
	return nil
}

// otherGroups returns the groups in a lone node's log that are not its own.
func (s *Storage) otherGroups() []codec.GroupID {
	return slices.DeleteFunc(host.Held(s.log), func(id codec.GroupID) bool { return id == s.cfg.OnlyGroup })
}

// prepareForMany prepares the directories of a host, which holds them even while no group is open.
func (s *Storage) prepareForMany() error {
	// Every host keeps the list, since its next start may be the first that is allowed to repair.
	if s.cfg.hasLogFiles() {
		s.list = s.openGroupList()
	}
	if err := s.readLastRepair(); err != nil {
		return err
	}
	if err := s.lockSnapshots(); err != nil {
		return err
	}
	s.claimUnlessInDoubt()

	// A crash may have interrupted the removal of a group that is never opened again.
	_, removed := host.Groups(s.log)
	for _, group := range removed {
		if err := s.deleteRemoved(group); err != nil {
			return err
		}
	}
	return nil
}

func (s *Storage) readLastRepair() (err error) {
	if s.logPlace.Dir != "" {
		s.lastRepair, err = repair.Last(s.logPlace.FS, s.cfg.WAL.Dir)
	}
	return err
}

// openGroupList returns the list that tells a later repair which groups the log has.
func (s *Storage) openGroupList() *repair.GroupList {
	c := &s.cfg
	return repair.OpenGroupList(c.DataFS(), c.WAL.Dir, host.Held(s.log), func(err error) {
		c.WAL.Logger.Warn("the groups of this host could not be listed in its data directory; "+
			"if its log is damaged at the next start, it will not repair itself", "dir", c.WAL.Dir, "error", err)
	})
}

// lockSnapshots locks a separate directory for snapshots. The log's lock covers one inside its own.
func (s *Storage) lockSnapshots() (err error) {
	if s.cfg.SnapshotDir == "" {
		return nil
	}
	p := s.snapshotPlace
	if err := vfs.MkdirAll(p.FS, p.Dir, 0o700); err != nil {
		return err
	}
	s.lock, err = p.FS.Lock(filepath.Join(p.Dir, datadir.Lock), 0o600)
	return err
}

// Log returns the log of all groups.
func (s *Storage) Log() contract.Log { return s.log }

// LastRepair returns when the node last repaired itself, or zero if it never did.
func (s *Storage) LastRepair() time.Time { return s.lastRepair }

// Places returns the directories of the log's segments and of the snapshots.
func (s *Storage) Places() (log, snapshots space.Place) { return s.logPlace, s.snapshotPlace }

// StopWaiting calls [wal.Log.StopWaiting], unless the log is a custom one.
func (s *Storage) StopWaiting() {
	if log, ok := s.log.(FileLog); ok {
		log.StopWaiting()
	}
}

// Close seals the log and unlocks the directories. All groups must be closed.
func (s *Storage) Close() error {
	for group := range s.deleting.Range {
		s.stopDeleting(group.(codec.GroupID))
	}
	// Finish the list before closing the log, since only the log's lock keeps other processes out.
	s.list.Wait()
	err := s.log.Close()
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
	}
	return err
}

// IsLogError reports whether a start has failed because the log did not open.
func IsLogError(err error) bool { return errors.As(err, new(LogError)) }
