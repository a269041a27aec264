package repair

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// Result describes a finished repair.
type Result struct {
	Reason
	// Folders have the old data, one on each volume. The one in the data directory is first.
	Folders []string
}

// move is a directory with files of the node, and the folder to which they go.
type move struct {
	fs       vfs.FS
	from, to string
}

func (n Node) logMove(m *marker, to destination) move {
	if to == onVolume {
		return move{n.FS, n.logDir(), filepath.Join(n.logDir(), m.folder())}
	}
	return move{n.FS, n.logDir(), filepath.Join(n.Dir, m.folder(), datadir.LogFolder)}
}

func (n Node) snapshotMove(m *marker, to destination) move {
	fsys, dir := n.snapshots()
	if to == onVolume {
		return move{fsys, dir, filepath.Join(dir, m.folder())}
	}
	return move{fsys, dir, filepath.Join(n.Dir, m.folder(), datadir.SnapshotFolder)}
}

// Finish carries out the repair that [Node.Begin] has decided, in this process or an earlier one.
// It durably leaves directories in which a new node can start. After an error it can be called
// again.
func (n Node) Finish() (Result, error) {
	m, err := n.readMarker()
	if err != nil {
		return Result{}, err
	}
	if err := n.carryOut(m); err != nil {
		return Result{}, err
	}
	// The pins go only now: while the marker exists, checkVolumes needs their folders. An empty
	// folder that stays does no harm, and the next repair deletes it.
	_ = n.removeUnused(m)
	done := Result{Reason: Reason{Cause: m.Cause, LogLost: m.LogLost, Groups: m.Groups}}
	for _, p := range n.places(m.folder()) {
		if exists(p.fs, p.dir) {
			done.Folders = append(done.Folders, p.dir)
		}
	}
	return done, nil
}

// carryOut moves the files and deletes the marker. If a crash leaves the marker behind, the next
// start runs all steps again, so each must be safe to repeat.
func (n Node) carryOut(m *marker) error {
	if err := n.checkVolumes(m); err != nil {
		return err
	}
	// Make the marker durable before any file moves. Otherwise a power cut could bring the old
	// identity back, beside a log that lacks some of its files.
	if err := n.FS.SyncDir(n.Dir); err != nil {
		return err
	}
	if err := n.moveFiles(m); err != nil {
		return err
	}
	// Record the time while the marker still exists. In the other order, a crash could leave a
	// finished repair without a record, and [Node.CheckInterval] might allow the next one at once.
	if err := record(n.FS, n.Dir, m.Time); err != nil {
		return err
	}
	// All moves are durable by now, so a new node finds none of the old files, even after a crash.
	if err := n.FS.Remove(n.markerName()); err != nil {
		return err
	}
	return n.FS.SyncDir(n.Dir)
}

// apart returns the moves whose files stay outside of the folder in the data directory.
func (n Node) apart(m *marker) (moves []move) {
	if m.Log == onVolume {
		moves = append(moves, n.logMove(m, m.Log))
	}
	if m.Snapshots == onVolume {
		moves = append(moves, n.snapshotMove(m, m.Snapshots))
	}
	return moves
}

// checkVolumes returns an error if a volume with old files is not there, as after a reboot. Its
// files would turn up beside those of the new node later.
func (n Node) checkVolumes(m *marker) error {
	if (m.SnapshotDir == "") != (n.SnapshotDir == "") {
		return fmt.Errorf("SnapshotDir is %q, want %q until the repair is finished: %w",
			n.SnapshotDir, m.SnapshotDir, wal.ErrIdentity)
	}
	for _, mv := range n.apart(m) {
		if !exists(mv.fs, mv.to) {
			return fmt.Errorf("%s is missing; mount the volume of %s, or create that folder if the volume is lost "+
				"for good: %w", mv.to, mv.from, wal.ErrNoLog)
		}
	}
	return nil
}

func (n Node) moveFiles(m *marker) error {
	d, err := n.Read()
	if err == nil && m.Log != nowhere {
		err = n.logMove(m, m.Log).run(d.log)
	}
	if err == nil && m.Snapshots != nowhere {
		err = n.snapshotMove(m, m.Snapshots).run(d.snapshots)
	}
	if err != nil {
		return err
	}
	top := move{n.FS, n.Dir, filepath.Join(n.Dir, m.folder())}
	err = vfs.MkdirAll(n.FS, top.to, folderPerm)
	if err != nil {
		return err
	}
	n.saveIdentity(m, top.to)
	// IDENTITY is the marker now. It stays, so that a crash here still leads to the repair.
	names := slices.DeleteFunc(d.node, func(name string) bool { return name == datadir.Identity })
	err = top.files(names)
	if err != nil {
		return err
	}
	return top.sync(".")
}

// saveIdentity puts the old identity beside the old log if it can. It is the only step that writes
// data. It ignores errors, because a complete copy of a damaged log is not worth keeping the node
// out of its cluster when the disk is full.
func (n Node) saveIdentity(m *marker, folder string) {
	if m.Identity == nil {
		return
	}
	name := filepath.Join(folder, datadir.Identity)
	err := vfs.WriteFile(n.FS, name, m.Identity)
	if err != nil {
		_ = remove(n.FS, name) // it may be torn
	}
}

// run moves files durably. It syncs all folders, also those that it finds empty: a process that was
// killed may have moved their files.
func (mv move) run(names []string) error {
	err := mv.files(names)
	if err != nil {
		return err
	}
	groups, err := foldersIn(mv.fs, mv.to, datadir.IsGroupFolder)
	if err != nil {
		return err
	}
	for _, folder := range append(groups, ".") {
		err := mv.sync(folder)
		if err != nil {
			return err
		}
	}
	return nil
}

// files moves files in the given order. The caller makes that durable with [move.sync].
func (mv move) files(names []string) error {
	made := map[string]bool{}
	for _, name := range names {
		from, to := filepath.Join(mv.from, name), filepath.Join(mv.to, name)
		info, err := mv.fs.Stat(from)
		// Begin has created the folder, but an operator may have deleted it since.
		if err == nil && !made[filepath.Dir(to)] {
			made[filepath.Dir(to)] = true
			err = vfs.MkdirAll(mv.fs, filepath.Dir(to), folderPerm)
		}
		switch {
		case err != nil:
		case info.Size == 0 && exists(mv.fs, to):
			// A power cut has brought the marker back after the new log had created its first
			// segment. A rename would replace the old segment of that name with the empty one.
			err = mv.fs.Remove(from)
		default:
			err = mv.fs.Rename(from, to)
		}
		// A spare holds no data, and the new log deletes it if it stays.
		if err != nil && !datadir.IsLogTemp(name) {
			return err
		}
	}
	return nil
}

// sync makes the new names in a folder durable, and only then the absence of the old ones. In the
// other order, a power cut in between could leave a file with neither name.
func (mv move) sync(folder string) error {
	for _, dir := range []string{filepath.Join(mv.to, folder), filepath.Join(mv.from, folder)} {
		if !exists(mv.fs, dir) {
			continue
		}
		err := mv.fs.SyncDir(dir)
		if err != nil {
			return err
		}
	}
	return nil
}
