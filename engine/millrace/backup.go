package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal/vfs"
)

func backupCommand() *cobra.Command {
	var c cluster
	cmd := &cobra.Command{
		Use:   "backup DIRECTORY",
		Short: "Save the state of a running cluster",
		Long: `Save the state of a running cluster, including every write acknowledged so far, as an export in DIRECTORY, which must be empty or not exist. The
state is read from a follower, to keep load off the leader. The cluster keeps serving clients. If the state machines of nodes have diverged,
the backup comes from one that agrees with the leader, and the command fails after it has saved that.

All data is verified. DIRECTORY gets its name only when it is complete and durable; an interrupted backup leaves at most a directory that ends in
.partial and can be deleted. If only the renaming fails, the error says where the complete backup is.

With --group all, DIRECTORY gets an export of each group, in group-1, group-2 and so on. Up to four are taken at a time, so they are not of
one instant. The groups are then listed again, and new ones are saved too, since a saved catalog may name them. If one group can't be saved, no
backup is made.

"millrace restore" puts the state back, and "millrace import" makes a new cluster from it.`,
		Example: "  millrace backup backup/$(date +%F-%H%M%S)",
		Args:    exactly(1, "the directory for the backup"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			all, err := c.save(ctx, cmd.ErrOrStderr(), args[0])
			for _, saved := range all {
				if c.asJSON {
					err = errors.Join(err, printJSON(cmd.OutOrStdout(), saved))
				} else {
					fmt.Fprintln(cmd.OutOrStdout(), saved)
				}
				if saved.Diverged != "" {
					err = errors.Join(err, fmt.Errorf("%s is complete, with the state of node %d, but %s", saved.Directory, saved.Node, saved.Diverged))
				}
			}
			return err
		}),
	}
	completeDirectory(cmd)
	c.addFlags(cmd, whileStuck)
	c.acceptsAll(cmd)
	return cmd
}

// completeDirectory makes the shell complete the name of one directory.
func completeDirectory(cmd *cobra.Command) {
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveFilterDirs
	}
}

// saved describes a finished backup. Its JSON form is part of the interface of this program.
type saved struct {
	Directory string        `json:"directory"`
	Cluster   string        `json:"cluster"`
	Node      engine.NodeID `json:"node"` // the node that sent it
	Last      engine.Index  `json:"last"` // the last entry that it contains
	Bytes     int64         `json:"bytes"`
	// Rules is the version of the state machine that it needs.
	Rules engine.RuleVersion `json:"needed_rules"`

	Group engine.GroupID `json:"group,omitempty"` // with --group all
	// Diverged says where the nodes' state machines differed, if they did.
	Diverged string `json:"diverged,omitempty"`
}

func (s *saved) String() string {
	text := fmt.Sprintf("%s has the state of cluster %s up to entry %d, %s", oneLine(s.Directory), oneLine(s.Cluster), s.Last, size(s.Bytes))
	if s.Rules > 1 {
		text += fmt.Sprintf("; it needs rule version %d", s.Rules)
	}
	return text
}

// groupPrefix and the ID of a group are the name of its export in a backup of all groups.
const groupPrefix = "group-"

func groupDir(backup string, group engine.GroupID) string {
	return filepath.Join(backup, fmt.Sprint(groupPrefix, group))
}

// lateFile names the empty file that marks a group as created during a backup. The saved catalog
// may be older than that group, and then does not know that its ID is used.
func lateFile(backup string, group engine.GroupID) string {
	return filepath.Join(backup, fmt.Sprint("late-", group))
}

// olderFile lists the IDs that were in use when a backup began. A saved catalog doesn't know of any
// other, so it may hand that out again.
const olderFile = "older-groups.json"

// writeOlder writes that file, unless the saved group is the only one.
func writeOlder(backup string, groups []engine.GroupID) error {
	if len(groups) < 2 {
		return nil
	}
	var list bytes.Buffer
	if err := printJSON(&list, groups); err != nil {
		return err
	}
	return writeFile(filepath.Join(backup, olderFile), &list)
}

// readOlder returns nil for a backup without that file.
func readOlder(backup string) (groups []engine.GroupID, err error) {
	name := filepath.Join(backup, olderFile)
	list, err := readSmallFile(name, recordBytesMax)
	if err == nil {
		err = json.Unmarshal(list, &groups)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w; the backup can be restored without that file", name, err)
	}
	slices.Sort(groups)
	return groups, nil
}

// groupsIn returns the groups in a backup of all groups, in ascending order, and none for any other
// directory.
func groupsIn(backup string) (groups []engine.GroupID) {
	if exists(filepath.Join(backup, manifestFile)) || exists(filepath.Join(backup, identityFile)) {
		return nil
	}
	if filepath.Ext(filepath.Clean(backup)) == ".partial" {
		return nil // it may lack groups
	}
	files, _ := os.ReadDir(backup) // opening it as an export reports the error
	for _, f := range files {
		id, err := strconv.ParseUint(strings.TrimPrefix(f.Name(), groupPrefix), 10, 64)
		if err == nil && id > 0 && f.Name() == fmt.Sprint(groupPrefix, id) {
			groups = append(groups, engine.GroupID(id))
		}
	}
	slices.Sort(groups)
	return groups
}

// exportsOfBackups replaces each backup of all groups in a list of directories by its exports.
func exportsOfBackups(dirs []string) (all []string) {
	for _, dir := range dirs {
		groups := groupsIn(dir)
		if len(groups) == 0 {
			all = append(all, dir)
		}
		for _, group := range groups {
			all = append(all, groupDir(dir, group))
		}
	}
	return all
}

// save saves the state in a new directory, with --group all that of each group.
func (c *cluster) save(ctx context.Context, stderr io.Writer, dir string) ([]*saved, error) {
	dir = filepath.Clean(dir) // shells complete names with a slash, and the temporary directory is beside it
	if err := (&newNode{cfg: engine.Config{Dir: dir}}).checkEmpty(); err != nil {
		return nil, err
	}
	if info, err := os.Stat(dir); err == nil && len(desktopFiles(dir)) == 0 { // fail before a long transfer
		if err := os.Remove(dir); err != nil {
			return nil, usagef("%s can't be replaced, perhaps because a disk is mounted there: %v; name a directory below it", oneLine(dir), err)
		}
		if err := os.Mkdir(dir, info.Mode().Perm()); err != nil {
			return nil, err
		}
	}
	if c.allGroups {
		return c.saveAll(ctx, stderr, dir)
	}
	var older []engine.GroupID
	if c.group != 0 { // otherwise it is the only one
		// Without the list, a restore is only more cautious, so the backup goes on.
		if in, err := c.takeInventory(ctx); err == nil {
			older = in.all()
		}
	}
	one, err := c.saveGroup(ctx, displayOn(stderr), dir, older)
	if err != nil {
		return nil, err
	}
	return []*saved{one}, nil
}

// openWithin is the time that hosts get to open a group once a catalog names it.
const openWithin = time.Second

// saveAll saves all groups. A backup that lacks a group must not pass for a complete one, so the
// directory gets its name only after the last.
func (c *cluster) saveAll(ctx context.Context, stderr io.Writer, dir string) (all []*saved, err error) {
	first, err := c.takeInventory(ctx)
	if err != nil {
		return nil, err
	}
	done := map[engine.GroupID]*saved{}
	err = writeAtomically(dir, func(partial string) error {
		// Saving a group syncs the directory, and with it this name.
		if err := writeOlder(partial, first.all()); err != nil {
			return err
		}
		if err := c.saveRest(ctx, stderr, first, partial, done); err != nil {
			return err
		}
		// Any of these exports may be a catalog that names groups which were created since the
		// inventory. Those that are created from now on are in no saved catalog.
		if err := pause(ctx, openWithin); err != nil {
			return err
		}
		second, err := c.takeInventory(ctx)
		if err != nil {
			return err
		}
		for _, group := range second.where(groupPresence.deleted) {
			if _, known := first.groups[group]; !known {
				return fmt.Errorf("no backup was made: group %d was created and deleted meanwhile, and a saved catalog may name it; repeat the command", group)
			}
		}
		warnOfGaps(stderr, second, done)
		for _, group := range second.where(groupPresence.running) {
			if done[group] == nil {
				// Saving the group syncs the directory, and with it this name.
				if err := writeFile(lateFile(partial, group), strings.NewReader("")); err != nil {
					return err
				}
			}
		}
		return c.saveRest(ctx, stderr, second, partial, done)
	})
	if err != nil {
		return nil, err
	}
	for _, group := range slices.Sorted(maps.Keys(done)) {
		one := done[group]
		one.Directory, one.Group = groupDir(dir, group), group
		all = append(all, one)
	}
	return all, nil
}

// saveRest saves the groups of an inventory that are not in done, and adds them to it.
func (c *cluster) saveRest(ctx context.Context, stderr io.Writer, in *inventory, dir string, done map[engine.GroupID]*saved) error {
	if in.smallest > 0 && len(in.silent) >= in.smallest {
		return fmt.Errorf("no backup was made: the hosts %d don't answer, and could hold all members of a group, since the smallest has %d; "+
			"start them, or save the known groups with --group ID", in.silent, in.smallest)
	}
	isDone := func(group engine.GroupID) bool { return done[group] != nil }
	if stopped := slices.DeleteFunc(in.where(groupPresence.stopped), isDone); len(stopped) > 0 {
		return fmt.Errorf("no backup was made: the groups %d have data, but are open on no host; "+
			`open them, delete them with "millrace delete-group", or save the others with --group ID`, stopped)
	}
	if err := c.saveGroups(ctx, stderr, in, slices.DeleteFunc(in.where(groupPresence.running), isDone), dir, done); err != nil {
		return err
	}
	if len(done) == 0 {
		return errors.New("no backup was made: all groups were deleted; " + bringBack)
	}
	return nil
}

// savesMax is how many groups are saved at a time. A small group mostly waits for round trips and
// syncs, which then overlap. It is as many as a host writes snapshots of at a time.
const savesMax = 4

// saveGroups saves groups of an inventory, and adds them to done. The first failure ends all.
func (c *cluster) saveGroups(
	ctx context.Context, stderr io.Writer, in *inventory, groups []engine.GroupID, dir string, done map[engine.GroupID]*saved,
) error {
	progress := &groupsProgress{total: len(groups)}
	end := startProgress(stderr, "saving the groups", progress.String)
	defer end()
	var mu sync.Mutex // guards done, since the groups finish in any order
	saves, ctx := errgroup.WithContext(ctx)
	saves.SetLimit(savesMax)
	for _, group := range groups {
		// Goroutine: saves one group; awaited below.
		saves.Go(func() error {
			if ctx.Err() != nil {
				return errors.New("no backup was made: interrupted")
			}
			one, err := c.inGroup(group).saveGroup(ctx, progress.displayFor(group), groupDir(dir, group), nil)
			if kept, ok := errors.AsType[*keptError](err); ok {
				err = kept.cause // the export is deleted with the incomplete backup around it
			}
			if err != nil {
				return fmt.Errorf("group %d: %w%s", group, err, in.groups[group].advice())
			}
			progress.finishGroup()
			mu.Lock()
			defer mu.Unlock()
			done[group] = one
			return nil
		})
	}
	return saves.Wait()
}

// warnOfGaps says which groups a backup lacks, or may lack, although it succeeds.
func warnOfGaps(stderr io.Writer, in *inventory, done map[engine.GroupID]*saved) {
	for _, address := range slices.Sorted(maps.Keys(in.unlisted)) {
		warnf(stderr, "%s does not list its groups (%v); the backup may lack groups that only it has", address, in.unlisted[address])
	}
	for _, group := range in.where(groupPresence.deleted) {
		if in.groups[group].open && done[group] == nil {
			warnf(stderr, "group %d is left out: it was deleted, although the program still opens it; %s", group, bringBack)
		}
	}
}

// saveGroup saves the state of one group, from the first node that can send it. older is for
// [writeOlder].
func (c *cluster) saveGroup(ctx context.Context, show display, dir string, older []engine.GroupID) (*saved, error) {
	sources, err := c.sources(ctx, show)
	if err != nil {
		return nil, err
	}
	failed, last := []error{errors.New("no backup was made")}, ""
	for _, from := range sources {
		done, err := c.saveFrom(ctx, show, from, dir, older)
		if err == nil {
			for _, v := range sources {
				done.Diverged = cmp.Or(done.Diverged, v.status.Diverged)
			}
			return done, nil
		}
		if errors.As(err, new(*keptError)) {
			return nil, err
		}
		if _, ok := errors.AsType[*fs.PathError](err); ok && !errors.Is(err, fs.ErrNotExist) { // a local error, such as a full disk
			return nil, fmt.Errorf("no backup was made: %w", err)
		}
		if err.Error() != last { // nodes refuse a token in the same words
			failed, last = append(failed, fmt.Errorf("from node %d at %s: %w", from.status.Node, from.address, err)), err.Error()
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(failed...)
}

// sources waits until the cluster has a leader, and returns the nodes from which a backup can come.
// A follower is enough: it asks the leader itself, which this program may not reach.
func (c *cluster) sources(ctx context.Context, show display) ([]view, error) {
	var why reason
	end := show("looking for a node that is ready", why.String)
	defer end()
	for began := time.Now(); ; {
		s, err := c.surveyGroup(ctx)
		if err == nil {
			nodes := s.sources()
			if _, err = s.leader(); err == nil || slices.ContainsFunc(nodes, func(v view) bool { return v.status.NotReady == "" }) {
				return nodes, nil
			}
		}
		if isFinal(err) || errors.As(err, new(*admin.Failure)) {
			return nil, err
		}
		if time.Since(began) > c.timeout {
			return nil, fmt.Errorf("gave up after %v: %w; if the quorum is lost for good, \"millrace recover\" makes a new cluster from the data of a stopped node",
				c.timeout, err)
		}
		why.set(err)
		if ended := pause(ctx, 200*time.Millisecond); ended != nil {
			return nil, fmt.Errorf("%w: %w", ended, err)
		}
	}
}

// sources returns the nodes that have a state: followers that are ready first, the leader last.
func (s *survey) sources() (nodes []view) {
	for i := range s.best.Members {
		if m := &s.best.Members[i]; m.Role != "witness" {
			if v := s.of(m); v.err == nil {
				nodes = append(nodes, v)
			}
		}
	}
	rank := func(v view) int {
		switch {
		case v.status.Node == s.best.Leader:
			return 1
		case v.status.NotReady != "" || v.status.Diverged != "":
			return 2
		}
		return 0
	}
	slices.SortStableFunc(nodes, func(a, b view) int { return cmp.Compare(rank(a), rank(b)) })
	return nodes
}

// saveFrom writes the export of a node, and verifies it.
func (c *cluster) saveFrom(ctx context.Context, show display, from view, dir string, older []engine.GroupID) (*saved, error) {
	done := &saved{Directory: dir, Node: from.status.Node}
	return done, writeAtomically(dir, func(partial string) error {
		moved := newMotion()
		end := show(fmt.Sprintf("saving the state of node %d", from.status.Node), moved.String)
		defer end()
		if err := writeOlder(partial, older); err != nil {
			return err
		}
		if err := c.fetch(ctx, from, partial, moved); err != nil {
			return err
		}
		state, err := engine.OpenExport(partial)
		if err != nil {
			return err
		}
		done.Last, done.Bytes = state.Info().Base.ID.Index, state.Info().Size
		done.Cluster, _ = state.Cluster()
		done.Rules = max(state.Info().Base.Membership.Membership.RuleVersion, 1)
		return state.Close()
	})
}

// writeAtomically lets write fill a directory under a temporary name, and then gives it the name
// dir, which must be empty or not exist.
func writeAtomically(dir string, write func(partial string) error) error {
	if err := vfs.MkdirAll(vfs.OS{}, filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	partial, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".*.partial")
	if err != nil {
		return err
	}
	if err := write(partial); err != nil {
		return errors.Join(err, os.RemoveAll(partial))
	}
	if err = renameOver(partial, dir); err != nil {
		err = &keptError{dir: partial, cause: err}
	}
	return errors.Join(err, vfs.OS{}.SyncDir(filepath.Dir(dir)))
}

// keptError says that a backup is complete, but could not be renamed.
type keptError struct {
	dir   string
	cause error
}

func (e *keptError) Error() string {
	return fmt.Sprintf("%v; the backup is complete and verified in %s: give it a name that does not end in .partial", e.cause, oneLine(e.dir))
}

func (e *keptError) Unwrap() error { return e.cause }

// renameOver gives a directory the name of one that is empty or missing.
func renameOver(partial, dir string) error {
	for _, name := range desktopFiles(dir) {
		// macOS moves ._NAME along with NAME, so a file may be gone.
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(partial, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) { // it was empty
		return err
	}
	return os.Rename(partial, dir)
}

// desktopFiles returns the files that macOS or Windows has left in a directory, which may be
// missing.
func desktopFiles(dir string) []string {
	names, _ := vfs.OS{}.ReadDir(dir)
	return slices.DeleteFunc(names, func(name string) bool { return !datadir.IsDesktopFile(name) })
}

// fetch writes the export that a node sends.
func (c *cluster) fetch(ctx context.Context, from view, dir string, moved *motion) error {
	ctx, end := c.watchRequest(ctx, from.target(), moved, func(s *admin.Status) string {
		if s.TakingBytes > 0 {
			return "it has written " + size(s.TakingBytes) + " of a snapshot"
		}
		return "it is preparing a snapshot"
	})
	defer end()
	response, err := c.send(ctx, http.MethodPost, from.target(), "backup", nil)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer response.Body.Close()
	files := tar.NewReader(moved.counting(response.Body))
	for {
		file, err := files.Next()
		if err == io.EOF {
			return vfs.OS{}.SyncDir(dir)
		}
		if err == nil {
			err = checkSent(file)
		}
		if err == nil {
			err = writeFile(filepath.Join(dir, file.Name), files)
		}
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
}

// checkSent returns an error for a file that no node sends, before it takes any space.
func checkSent(file *tar.Header) error {
	// A sparse file of any size fits into a few bytes.
	sparse := file.PAXRecords["GNU.sparse.major"] != "" || file.PAXRecords["GNU.sparse.map"] != ""
	switch {
	case file.Name != manifestFile && file.Name != stateFile:
		return fmt.Errorf("it sent a file %s, want %s and %s", brief.Quote(file.Name), stateFile, manifestFile)
	case file.Typeflag != tar.TypeReg || sparse:
		return fmt.Errorf("it sent %s as a sparse or special file, want a regular one", file.Name)
	case file.Name == manifestFile && file.Size > manifestBytesMax:
		return limitf("its %s has %d bytes, which exceeds the limit of %d", file.Name, file.Size, manifestBytesMax)
	}
	return nil
}

// stateFile is the larger file of an export.
const stateFile = "state.snapshot"

// writeFile makes a durable file.
func writeFile(name string, from io.Reader) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
