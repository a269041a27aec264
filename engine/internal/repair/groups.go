package repair

import (
	"errors"
	"fmt"
	"maps"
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
// which groups those are. So the data directory has an empty file for each: GROUP-7, or
// GROUP-7.manual if the group's state machine keeps files of its own, or is not known yet.
//
// A version before 0.5 creates groups without listing them. So the list counts as complete only
// beside [datadir.GroupsListed], which each opening of the log deletes.
const groupPrefix, manualSuffix = "GROUP-", ".manual"

// groupFile returns the name of a group's plainFile or manualFile.
func groupFile(group codec.GroupID, k kind) string {
	if k == manualFile {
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
	// It is safe to miss a list after an error: one that is not kept up counts as incomplete.
	names, _ := filesIn(fsys, dir, isGroupFile)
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
// A goroutine writes all waiting changes as one batch, so that many groups share a sync of the
// directory.
//
// A host must open on a full disk. So if a change fails, the list marks itself as incomplete and
// ignores further changes. The host then can't repair a damaged log until it has been opened again.
type GroupList struct {
	fs     vfs.FS
	dir    string
	failed func(error)
	// files has the names that exist, and is nil after a failure. It belongs to the goroutine.
	files map[string]bool

	// mu guards the fields below. There is no single owner: groups are opened independently.
	mu sync.Mutex
	// kinds has the files of each group as they are once all changes are written.
	kinds map[codec.GroupID]kind
	// next has the changes that wait, and writing those that the goroutine has taken. Each may be
	// nil.
	next, writing *batch
	writer        chan struct{} // closed when the goroutine ends; nil while there is none
}

// kind says which files a group has. After a crash, it may have both.
type kind uint8

const (
	plainFile kind = 1 << iota
	manualFile
)

// batch is changes that are written together.
type batch struct {
	kinds map[codec.GroupID]kind
	then  []func() // called once they are durable, or the list is marked as incomplete
}

func (b *batch) has(group codec.GroupID) bool {
	if b == nil {
		return false
	}
	_, has := b.kinds[group]
	return has
}

// OpenGroupList makes the list agree with the groups in the log. failed is called at most once.
func OpenGroupList(fsys vfs.FS, dir string, logged []codec.GroupID, failed func(error)) *GroupList {
	l := &GroupList{fs: fsys, dir: dir, failed: failed, files: map[string]bool{}, kinds: map[codec.GroupID]kind{}}
	names, err := filesIn(fsys, dir, isGroupFile)
	if err != nil {
		l.giveUp(err)
		return l
	}
	for _, name := range names {
		l.files[name] = true
		group, _, _ := parseGroupFile(name)
		// The group's files are deleted, unless the next loop finds it in the log.
		l.kinds[group] = 0
	}
	for _, group := range logged {
		switch {
		case !l.files[groupFile(group, plainFile)]:
			// The group's state machine is on disk or not known yet. Either rules out a repair.
			l.kinds[group] = manualFile
		case l.files[groupFile(group, manualFile)]:
			// A change of its kind was interrupted. Both files stay until the group is opened.
			l.kinds[group] = plainFile | manualFile
		default:
			l.kinds[group] = plainFile
		}
	}
	l.write(l.kinds)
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
	// A process that was killed may have created some of the files without a sync. They must be
	// durable first, or a power cut could leave a list that counts as complete but lacks a group.
	err := l.fs.SyncDir(l.dir)
	if err == nil {
		err = touch(l.fs, filepath.Join(l.logDir(), datadir.GroupsListed))
	}
	if err != nil {
		return err
	}
	return l.fs.SyncDir(l.logDir())
}

// Opening notes a group before it is opened. onDisk says that its state machine keeps files of its
// own. The group must not write to the log before [GroupList.WhenListed] says so.
func (l *GroupList) Opening(group codec.GroupID, onDisk bool) {
	if !onDisk {
		l.change(group, plainFile)
		return
	}
	// The group may have data, which opening it passes to the state machine at once. From then on,
	// the list must rule out a repair.
	if was := l.change(group, manualFile); was != 0 {
		l.await(group)
	}
}

// Removed notes that a group was removed from the log, and returns once that is durable.
func (l *GroupList) Removed(group codec.GroupID) {
	l.change(group, 0)
	l.await(group)
}

// WhenListed calls then once the changes of a group are durable, or the list is marked as
// incomplete. then must not block.
func (l *GroupList) WhenListed(group codec.GroupID, then func()) {
	if l == nil {
		then()
		return
	}
	if postponed := l.postpone(group, then); !postponed {
		then()
	}
}

// postpone adds then to the last batch that changes a group, and reports whether there is one.
func (l *GroupList) postpone(group codec.GroupID, then func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range []*batch{l.next, l.writing} {
		if b.has(group) {
			b.then = append(b.then, then)
			return true
		}
	}
	return false
}

func (l *GroupList) await(group codec.GroupID) {
	listed := make(chan struct{})
	l.WhenListed(group, func() { close(listed) })
	<-listed
}

// Wait returns once all changes are written. No other call may run at the same time.
func (l *GroupList) Wait() {
	if l == nil {
		return
	}
	l.mu.Lock()
	writer := l.writer
	l.mu.Unlock()
	if writer != nil {
		<-writer
	}
}

// change queues a change of a group's files, unless they stay the same.
func (l *GroupList) change(group codec.GroupID, to kind) (was kind) {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	was = l.kinds[group]
	if was == to {
		return was
	}
	l.kinds[group] = to
	if to == 0 {
		delete(l.kinds, group)
	}
	if l.next == nil {
		l.next = &batch{kinds: map[codec.GroupID]kind{}}
	}
	l.next.kinds[group] = to
	if l.writer == nil {
		l.writer = make(chan struct{})
		// Goroutine: writes the changes; ends when none waits, which Wait awaits.
		go l.run()
	}
	return was
}

func (l *GroupList) run() {
	for {
		b := l.take()
		if b == nil {
			return
		}
		l.write(b.kinds)
		// Hide the batch from postpone before reading b.then, or a late callback would be lost.
		l.mu.Lock()
		l.writing = nil
		l.mu.Unlock()
		for _, then := range b.then {
			then()
		}
	}
}

// take returns the changes that wait. If there are none, the goroutine must end.
func (l *GroupList) take() *batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing, l.next = l.next, nil
	if l.writing == nil {
		close(l.writer)
		l.writer = nil
	}
	return l.writing
}

// write durably gives groups their files.
func (l *GroupList) write(kinds map[codec.GroupID]kind) {
	if l.files == nil {
		return
	}
	var added, removed []string
	for _, group := range slices.Sorted(maps.Keys(kinds)) {
		for _, k := range []kind{plainFile, manualFile} {
			name := groupFile(group, k)
			if kinds[group]&k != 0 {
				added = append(added, name)
			} else {
				removed = append(removed, name)
			}
		}
	}
	// Create the new files first. If a group changes its kind, a crash in between then leaves it
	// with both files. In the other order it would have none, and a repair would overlook it.
	err := l.set(added, present, touch)
	if err == nil {
		err = l.set(removed, absent, remove)
	}
	if err != nil {
		l.giveUp(err)
	}
}

// These are the states that [GroupList.set] can give a file.
const present, absent = true, false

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
		changed = true
		if wanted {
			l.files[name] = true
		} else {
			delete(l.files, name)
		}
	}
	if !changed {
		return nil
	}
	return l.fs.SyncDir(l.dir)
}

// giveUp marks the list as incomplete, so that no repair trusts it, and stops writing changes.
func (l *GroupList) giveUp(cause error) {
	l.files = nil
	err := remove(l.fs, filepath.Join(l.logDir(), datadir.GroupsListed))
	l.failed(errors.Join(cause, err, l.fs.SyncDir(l.logDir())))
}
