package repair

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

// A host may be repaired only if each of its groups can do without it, and a damaged log can't tell
// which groups those are. So the data directory has an empty file for each: GROUP-7, or GROUP-7.manual
// if the group's state machine keeps files of its own, or is not known yet.
//
// A version before 0.5 creates groups without listing them. So the list counts as complete only beside
// [datadir.GroupsListed], which each opening of the log deletes.
const groupPrefix, manualSuffix = "GROUP-", ".manual"

func groupFile(group codec.GroupID, manual bool) string {
	if manual {
		return fmt.Sprint(groupPrefix, uint64(group), manualSuffix)
	}
	return fmt.Sprint(groupPrefix, uint64(group))
}

func parseGroupFile(name string) (group codec.GroupID, manual, ok bool) {
	number, ok := strings.CutPrefix(name, groupPrefix)
	number, manual = strings.CutSuffix(number, manualSuffix)
	if !ok || !datadir.IsGroupFolder(number) {
		return 0, false, false
	}
	return parseGroup(number), manual, true
}

func isGroupFile(name string) bool {
	_, _, ok := parseGroupFile(name)
	return ok
}

// parseGroup converts a name for which [datadir.IsGroupFolder] is true.
func parseGroup(name string) codec.GroupID {
	group, _ := strconv.ParseUint(name, 10, 64)
	return codec.GroupID(group)
}

// HasGroupList reports whether a data directory has a list, complete or not.
func HasGroupList(fsys vfs.FS, dir string) bool {
	names, _ := filesIn(fsys, dir, isGroupFile) // a list that is not kept counts as incomplete
	return len(names) > 0
}

// CheckListed returns an error unless the list names all groups in the log of a host.
func (d Data) CheckListed() error {
	complete := slices.ContainsFunc(d.node, isGroupFile) && slices.Contains(d.log, datadir.GroupsListed)
	if !complete {
		return errors.New("its groups are unknown, because they were not listed when its log was last opened, " +
			"for example by an older version")
	}
	return nil
}

// CheckManual returns an error if a group rules out every repair.
func (d Data) CheckManual() error {
	for _, name := range d.node {
		group, manual, _ := parseGroupFile(name)
		if manual {
			return fmt.Errorf("according to %s, the state machine of group %d keeps its state on disk, or the "+
				"group was not opened with this version", name, group)
		}
	}
	return nil
}

// GroupList keeps the files that name the groups of an open host. A nil list does nothing.
//
// A host must open on a full disk. So if a change fails, the list marks itself as incomplete and ignores
// further changes. The host then can't repair a damaged log until it has been opened again.
type GroupList struct {
	fs     vfs.FS
	dir    string
	failed func(error)

	// mu guards the field below and the files. There is no single owner: groups are opened independently.
	mu    sync.Mutex
	files map[string]bool // nil after a failure
}

// OpenGroupList makes the list agree with the groups in the log. failed is called at most once.
func OpenGroupList(fsys vfs.FS, dir string, logged []codec.GroupID, failed func(error)) *GroupList {
	l := &GroupList{fs: fsys, dir: dir, failed: failed, files: map[string]bool{}}
	names, err := filesIn(fsys, dir, isGroupFile)
	if err != nil {
		l.giveUp(err)
		return l
	}
	inLog := map[codec.GroupID]bool{}
	for _, group := range logged {
		inLog[group] = true
	}
	var added, stale []string
	for _, name := range names {
		l.files[name] = true
		if group, _, _ := parseGroupFile(name); !inLog[group] {
			stale = append(stale, name)
		}
	}
	for _, group := range logged {
		if !l.files[groupFile(group, false)] {
			added = append(added, groupFile(group, true))
		}
	}
	l.change(added, stale)
	if l.files == nil {
		return l
	}
	err = l.markComplete()
	if err != nil {
		l.giveUp(err)
	}
	return l
}

func (l *GroupList) logDir() string { return filepath.Join(l.dir, datadir.LogFolder) }

func (l *GroupList) markComplete() error {
	err := l.fs.SyncDir(l.dir) // a process that was killed may have created some of the files
	if err == nil {
		err = touch(l.fs, filepath.Join(l.logDir(), datadir.GroupsListed))
	}
	if err != nil {
		return err
	}
	return l.fs.SyncDir(l.logDir())
}

// Opened notes a group before it is opened. onDisk says that its state machine keeps files of its own.
func (l *GroupList) Opened(group codec.GroupID, onDisk bool) {
	l.change([]string{groupFile(group, onDisk)}, []string{groupFile(group, !onDisk)})
}

// Removed notes that a group was removed from the log.
func (l *GroupList) Removed(group codec.GroupID) {
	l.change(nil, []string{groupFile(group, false), groupFile(group, true)})
}

func (l *GroupList) change(added, removed []string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files == nil {
		return
	}
	err := l.set(added, true, touch) // first, so that a crash leaves no group out
	if err == nil {
		err = l.set(removed, false, remove)
	}
	if err != nil {
		l.giveUp(err)
	}
}

// set durably creates or deletes the files that are not in the wanted state.
func (l *GroupList) set(names []string, wanted bool, change func(vfs.FS, string) error) error {
	changed := false
	for _, name := range names {
		if l.files[name] == wanted {
			continue
		}
		err := change(l.fs, filepath.Join(l.dir, name))
		if err != nil {
			return err
		}
		l.files[name], changed = wanted, true
	}
	if !changed {
		return nil
	}
	return l.fs.SyncDir(l.dir)
}

func (l *GroupList) giveUp(cause error) {
	l.files = nil
	err := remove(l.fs, filepath.Join(l.logDir(), datadir.GroupsListed))
	l.failed(errors.Join(cause, err, l.fs.SyncDir(l.logDir())))
}
