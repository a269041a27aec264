package offline

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// Export names an export to import. engine.GroupExport has the same fields, and explains them.
type Export struct {
	Dir       string
	Group     codec.GroupID
	ResetTime bool
}

// plannedImport is a verified export, with the group, snapshot and vote that it becomes.
type plannedImport struct {
	dir   string
	hash  [32]byte
	group codec.GroupID
	meta  snapshot.Meta
	vote  codec.Vote
}

// Import makes a node whose groups start from the snapshots of exported states, and returns the
// groups. If an earlier call has made the node, and that has not run yet, it adds the groups.
//
// A new node gets all groups or none. An added group exists once its vote is in the log, which is
// written after its snapshot. A repeated call skips the groups that it has already added.
func (t *Target) Import(fsys vfs.FS, exports []Export, m codec.Membership) (groups []codec.GroupID, err error) {
	if err := t.ClearUnfinished(fsys); err != nil {
		return nil, err
	}
	// The directory is checked before the exports, which take long to read.
	occupied := MustBeEmpty(fsys, t.Log.Dir)
	if occupied != nil {
		if err := t.mayAdd(fsys, occupied); err != nil {
			return nil, err
		}
	}
	planned, err := planImports(exports, m)
	if err != nil {
		return nil, err
	}
	for _, p := range planned {
		groups = append(groups, p.group)
	}
	if occupied != nil {
		return groups, t.add(fsys, planned)
	}
	return groups, t.make(fsys, func(log *wal.Log) error { return t.writeImports(log, planned) })
}

// planImports verifies all exports, so that a bad one is found before anything is written. It
// leaves none open, since a host may have more groups than a process may have files.
func planImports(exports []Export, m codec.Membership) (planned []plannedImport, err error) {
	sources := map[codec.GroupID]string{}
	for _, e := range exports {
		p, err := planImport(e, m)
		if err != nil {
			return nil, err
		}
		if other, taken := sources[p.group]; taken {
			return nil, fault.Argument("Import", fmt.Sprint("two exports of group ", p.group),
				fmt.Sprintf("another group for %s or for %s", brief.Value(other), brief.Value(e.Dir)))
		}
		sources[p.group] = e.Dir
		planned = append(planned, p)
	}
	return planned, nil
}

func planImport(e Export, m codec.Membership) (plannedImport, error) {
	from, err := snapshot.OpenExport(vfs.OS{}, e.Dir)
	if err != nil {
		return plannedImport{}, err
	}
	defer from.Close() // it was only read
	_, named := from.Cluster()
	p := plannedImport{dir: e.Dir, hash: from.Info().Hash, group: cmp.Or(e.Group, named)}
	if p.group == 0 {
		return p, fault.Argument("Import", brief.Value(e.Dir)+", which does not name its group", "the group to be given")
	}
	p.vote = origin.ImportVote(from.Info().Base.ID)
	describe := snapshots.Imported
	if e.ResetTime {
		describe = snapshots.ImportedWithoutTime
	}
	p.meta, err = describe(from, m)
	return p, err
}

func (t *Target) writeImports(log *wal.Log, planned []plannedImport) error {
	for i := range planned {
		p := &planned[i]
		// The snapshot comes first, because the vote makes the group exist. A crash in between
		// leaves only a snapshot, which a repeated call deletes. In the other order, it would leave
		// a group without its state.
		err := t.writeImportedState(p)
		if err == nil {
			// The node makes its log begin at the snapshot when it is opened.
			err = writeGroup(log, p.group, &codec.LogWrite{HasVote: true, Vote: p.vote})
		}
		if err != nil {
			return inGroup(p.group, len(planned), err)
		}
	}
	return nil
}

func (t *Target) writeImportedState(p *plannedImport) error {
	from, err := snapshot.OpenExport(vfs.OS{}, p.dir)
	if err != nil {
		return err
	}
	defer from.Close() // it was only read
	// The export was closed after planImport had verified it, so this may be another one.
	if from.Info().Hash != p.hash {
		return fmt.Errorf("%s was replaced during the import", brief.Value(p.dir))
	}
	return snapshots.WriteImport(t.snapshots(p.group), p.meta, from)
}

// mayAdd checks, without changing it, that a directory with files is that of the target and holds
// only imports. occupied is the error to return if the directory does not belong to a node.
func (t *Target) mayAdd(fsys vfs.FS, occupied error) error {
	if !exists(fsys, filepath.Join(t.Log.Dir, identityFile)) {
		return occupied
	}
	f, err := Open(fsys, Source{Dir: t.Log.Dir})
	if errors.Is(err, vfs.ErrLocked) {
		return errors.Join(occupied, err)
	}
	if err != nil {
		return occupied
	}
	defer f.Close() // nothing was written
	if f.Missing != nil {
		return occupied
	}
	if f.Owner.ClusterID != t.Log.ClusterID || f.Owner.Node != t.Log.Node {
		return fmt.Errorf("it belongs to node %d of cluster %s: %w",
			f.Owner.Node, brief.Value(f.Owner.ClusterID), occupied)
	}
	_, err = t.importedGroups(f.Log)
	return err
}

// importedGroups returns the first entry of each group in a log, whose ID has the fingerprint of
// its import. The error wraps [fs.ErrExist] unless all groups are as an import has left them.
func (t *Target) importedGroups(log *wal.Log) (map[codec.GroupID]codec.LogID, error) {
	used := fmt.Errorf("%s belongs to a node that has run, want an empty directory, or one with imports only: %w",
		t.Log.Dir, fs.ErrExist)
	// An import leaves at least one group, and removes none. It records no peers either, whereas a
	// node records its own epoch among them when it starts.
	if len(log.Groups()) == 0 || len(log.GroupsRemoved()) > 0 || len(log.Peers()) > 0 {
		return nil, used
	}
	first := map[codec.GroupID]codec.LogID{}
	for _, group := range log.Groups() {
		_, state, err := log.Group(group, func(uint64, error) {})
		if err != nil {
			return nil, err
		}
		// [Target.Import] writes nothing but its vote to the log.
		if !origin.IsImportVote(state.Vote) || !state.Base.ID.IsZero() || len(state.Frames) > 0 {
			return nil, used
		}
		base, err := t.newestSnapshot(group)
		if err != nil {
			return nil, err
		}
		if !origin.IsImport(base.ID) {
			return nil, fmt.Errorf(
				"%s has no snapshot of group %d, want the directory for snapshots of the earlier import: %w",
				t.Snapshots.Dir, group, fs.ErrExist)
		}
		first[group] = base.Membership.ID
	}
	return first, nil
}

// newestSnapshot returns the base of a group's newest snapshot, zero for none, and changes nothing.
func (t *Target) newestSnapshot(group codec.GroupID) (codec.LogBase, error) {
	cfg := t.snapshots(group)
	cfg.FS, cfg.Logger = newOverlay(cfg.FS), nil
	store, err := snapshot.Open(cfg)
	if err != nil {
		return codec.LogBase{}, err
	}
	info, _ := store.Newest()
	return info.Base, store.Close()
}

// add imports further groups into a node that holds only imports.
func (t *Target) add(fsys vfs.FS, planned []plannedImport) (err error) {
	log, err := wal.OpenSimulation(t.Log, wal.Simulation{FS: fsys, Random: rand.Reader})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	t.inheritOwner()
	if t.Apart {
		lock, err := t.Snapshots.FS.Lock(filepath.Join(t.Snapshots.Dir, LockFile), 0o600)
		if err != nil {
			return err
		}
		defer lock.Close() // nothing was written to it
	}
	// Check again: the node may have run since mayAdd released the lock.
	held, err := t.importedGroups(log)
	if err != nil {
		return err
	}
	var missing []plannedImport
	for _, p := range planned {
		first, has := held[p.group]
		switch {
		case !has:
			missing = append(missing, p)
		case first != p.meta.Base.Membership.ID:
			return fmt.Errorf("%s has another import as group %d, want an empty directory, or another group: %w",
				t.Log.Dir, p.group, fs.ErrExist)
		}
	}
	if len(missing) == 0 {
		return fmt.Errorf("%s already has this import, want an empty directory, or another group: %w",
			t.Log.Dir, fs.ErrExist)
	}
	for _, p := range missing {
		if err := t.clearInterrupted(p.group); err != nil {
			return err
		}
	}
	return t.writeImports(log, missing)
}

// clearInterrupted deletes the snapshot of a group whose import ended before its vote was written.
func (t *Target) clearInterrupted(group codec.GroupID) error {
	cfg := t.snapshots(group)
	base, err := t.newestSnapshot(group)
	if err != nil {
		return err
	}
	if !base.ID.IsZero() && !origin.IsImport(base.ID) {
		return fmt.Errorf("%s has a snapshot that is no import, want an empty directory: %w", cfg.Dir, fs.ErrExist)
	}
	return clearSnapshots(cfg.FS, cfg.Dir)
}
