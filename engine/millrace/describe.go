package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// description is what a directory holds. Its JSON form is part of the interface of this program.
type description struct {
	Directory string           `json:"directory"`
	Kind      string           `json:"kind"` // node or export
	Cluster   string           `json:"cluster"`
	Node      engine.NodeID    `json:"node,omitempty"`
	Disk      string           `json:"incarnation,omitempty"`
	Groups    []engine.GroupID `json:"groups,omitempty"`
	Removed   []engine.GroupID `json:"removed_groups,omitempty"`
	Group     engine.GroupID   `json:"group,omitempty"` // described by the fields below; 0 if one must be chosen
	First     engine.Index     `json:"first,omitempty"`
	Last      *position        `json:"last,omitempty"`
	Committed engine.Index     `json:"committed,omitempty"`
	Snapshot  *snapshotInfo    `json:"snapshot,omitempty"`
	Quorum    []string         `json:"quorum,omitempty"`
	Members   []member         `json:"members,omitempty"`
	Created   *time.Time       `json:"created,omitempty"`
	Written   *time.Time       `json:"written,omitempty"`
	Missing   string           `json:"missing,omitempty"`
	Lacks     string           `json:"unrecoverable,omitempty"`
	Inside    []string         `json:"directories_inside,omitempty"`

	// NeededRules is the oldest version of the state machine that the data needs, in all its groups if
	// Group is 0.
	NeededRules engine.RuleVersion `json:"needed_rules,omitempty"`
	// NeedsFiles lists the groups whose state is in the files of their state machines.
	NeedsFiles []engine.GroupID `json:"needs_state_files,omitempty"`

	last engine.LogID
}

type position struct {
	Index  engine.Index  `json:"index"`
	Term   engine.Term   `json:"term"`
	Leader engine.NodeID `json:"leader"`
}

func at(id engine.LogID) position { return position{id.Index, id.Leader.Term, id.Leader.Node} }

func (p position) String() string { return fmt.Sprintf("T%d-N%d-%d", p.Term, p.Leader, p.Index) }

type snapshotInfo struct {
	position
	FileBytes     int64  `json:"file_bytes"`
	StateBytes    int64  `json:"state_bytes"`
	SessionsBytes int64  `json:"sessions_bytes"`
	Stateless     bool   `json:"stateless,omitempty"`
	SHA256        string `json:"sha256"`
}

type member struct {
	ID      engine.NodeID `json:"id"`
	Address string        `json:"address"`
	Role    string        `json:"role"` // voter, learner or witness
}

func membersOf(m *engine.Membership) (list []member, quorum []string) {
	for _, n := range m.Nodes {
		role := "learner"
		switch {
		case n.Witness:
			role = "witness"
		case m.IsVoter(n.ID):
			role = "voter"
		}
		list = append(list, member{n.ID, n.Address, role})
	}
	for _, c := range m.Configs {
		quorum = append(quorum, c.String())
	}
	return list, quorum
}

// noData returns the error for a directory that has neither a node nor an export.
func noData(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	for _, inside := range directoriesIn(dir) {
		if exists(filepath.Join(inside, identityFile)) {
			return fmt.Errorf("%s is not a data directory, but contains some, such as %s", oneLine(dir), oneLine(inside))
		}
	}
	return fmt.Errorf("%s has neither a file %s, as the data directory of a node, nor a %s, as an export", oneLine(dir), identityFile, manifestFile)
}

// Files by which a directory is recognized.
const (
	identityFile   = "IDENTITY"
	unfinishedFile = "IDENTITY.unfinished" // until recover has written everything
	lockFile       = "LOCK"
	manifestFile   = "MANIFEST.json"
)

// describe returns what a directory holds: the data of a stopped node, or an export.
func describe(n engine.StoppedNode) (description, error) {
	data, err := n.Examine()
	if errors.Is(err, fs.ErrNotExist) && !exists(filepath.Join(n.Dir, identityFile)) {
		if exists(filepath.Join(n.Dir, manifestFile)) {
			return describeExport(n.Dir)
		}
		return description{}, noData(n.Dir)
	}
	if err != nil {
		return description{}, err
	}
	d := description{Directory: n.Dir, Kind: "node", Cluster: data.ClusterID, Node: data.NodeID, Disk: data.Incarnation.String(),
		Created: changed(filepath.Join(n.Dir, identityFile)), Written: lastWrite(n.Dir)}
	for _, g := range data.Groups {
		if g.Removed {
			d.Removed = append(d.Removed, g.Group)
		} else {
			d.Groups = append(d.Groups, g.Group)
		}
	}
	if d.Group = n.Group; d.Group == 0 {
		switch {
		case len(d.Groups) > 1:
			// A copy is judged by its warnings, so those of every group must show.
			all, err := n.ExamineGroups()
			d.noteWarnings(all...)
			return d, err
		case len(d.Groups) == 1 && d.Groups[0] != 1:
			n.Group = d.Groups[0]
			return describe(n)
		}
		d.Group = 1
	}
	d.First, d.Committed, d.last = data.First, data.Commit, data.Last
	last := at(data.Last)
	d.Last = &last
	if info := &data.SnapshotInfo; !data.Snapshot.IsZero() {
		d.Snapshot = &snapshotInfo{at(data.Snapshot), info.Size, info.StateBytes, info.SessionsBytes, info.Stateless, info.Hash.String()}
	}
	d.Members, d.Quorum = membersOf(&data.Membership.Membership)
	d.noteWarnings(data)
	return d, nil
}

// noteWarnings records what the data of some groups needs, and why it is not a complete backup.
func (d *description) noteWarnings(groups ...engine.NodeData) {
	d.NeedsFiles = needStateFiles(groups)
	for i := range groups {
		g := &groups[i]
		d.NeededRules = olderVersion(d.NeededRules, g.NeededVersion)
		if g.Missing != nil {
			d.Missing = g.Missing.Error()
		}
		switch {
		case g.Lacks == nil || d.Lacks != "":
		case len(groups) > 1:
			d.Lacks = fmt.Sprintf("group %d: %v", g.Group, g.Lacks)
		default:
			d.Lacks = g.Lacks.Error()
		}
	}
}

// olderVersion returns the older of two versions, of which 0 is none.
func olderVersion(a, b engine.RuleVersion) engine.RuleVersion {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// needStateFiles returns the groups that can't start without the files of their state machines.
func needStateFiles(all []engine.NodeData) (groups []engine.GroupID) {
	for i := range all {
		if all[i].NeedsStateFiles {
			groups = append(groups, all[i].Group)
		}
	}
	return groups
}

// stateFilesWarning is what every command says about such groups.
func stateFilesWarning(groups []engine.GroupID) string {
	const text = "the state is not in this directory: the state machine's own files are needed too"
	if slices.Equal(groups, []engine.GroupID{1}) {
		return text
	}
	return fmt.Sprintf("%s, for the groups %d", text, groups)
}

func describeExport(dir string) (description, error) {
	from, err := engine.OpenExport(dir)
	if err != nil {
		return description{}, fmt.Errorf("examining %s: %w", oneLine(dir), err)
	}
	defer from.Close()
	info := from.Info()
	cluster, group := from.Cluster()
	d := description{Directory: dir, Kind: "export", Cluster: cluster, Group: group, Written: changed(filepath.Join(dir, manifestFile)),
		Snapshot: &snapshotInfo{at(info.Base.ID), info.Size, info.StateBytes, info.SessionsBytes, info.Stateless, info.Hash.String()}}
	d.Members, d.Quorum = membersOf(&info.Base.Membership.Membership)
	d.NeededRules = info.Base.Membership.Membership.RequiredVersion()
	return d, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// changed returns when a file was last written, nil if that is unknown.
func changed(path string) *time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	t := info.ModTime().Round(0)
	return &t
}

// lastWrite returns when the log of a node was last written.
func lastWrite(dir string) (last *time.Time) {
	folder := filepath.Join(dir, "wal")
	segments, _ := fs.Glob(os.DirFS(folder), "[0-9]*[0-9]") // not the spare files
	for _, name := range segments {
		if t := changed(filepath.Join(folder, name)); t != nil && (last == nil || t.After(*last)) {
			last = t
		}
	}
	return last
}

// write prints a description for people.
func (d *description) write(w io.Writer) {
	line := func(name, format string, args ...any) {
		fmt.Fprintf(w, "  %-11s%s\n", name, oneLine(fmt.Sprintf(format, args...)))
	}
	fmt.Fprintln(w, oneLine(d.Directory))
	if d.Kind == "export" {
		line("export", "of cluster %s", d.Cluster)
	} else {
		line("node", "%d of cluster %s", d.Node, d.Cluster)
	}
	if len(d.Groups) > 1 || len(d.Removed) > 0 || d.Group > 1 {
		text := fmt.Sprint(d.Groups)
		if len(d.Removed) > 0 {
			text += fmt.Sprintf(", removed: %d", d.Removed)
		}
		if d.Group == 0 {
			text += "; see one with --group"
		} else if d.Kind == "node" {
			text += fmt.Sprintf("; this is group %d", d.Group)
		} else {
			text = fmt.Sprint(d.Group)
		}
		line("groups", "%s", text)
	}
	switch {
	case d.Last == nil:
	case d.Last.Index < d.First:
		line("log", "empty, the next entry is %d", d.First)
	default:
		line("log", "entries %d to %d, the last is %v; committed up to %d or more", d.First, d.Last.Index, d.Last, d.Committed)
	}
	if s := d.Snapshot; s != nil {
		line("snapshot", "%v", s)
	} else if d.Group != 0 {
		line("snapshot", "none")
	}
	if d.NeededRules != 0 {
		line("rules", "the data needs version %d", d.NeededRules)
	}
	if len(d.Members) > 0 {
		line("members", "%s", strings.Join(d.Quorum, " and "))
	}
	for _, m := range d.Members {
		role := ""
		if m.Role != "voter" {
			role = ", " + m.Role
		}
		line("", "%d at %s%s", m.ID, m.Address, role)
	}
	const minute = "2006-01-02 15:04:05 MST"
	if d.Created != nil {
		line("created", "%s", d.Created.Format(minute))
	}
	if d.Written != nil {
		line("written", "%s", d.Written.Format(minute))
	}
	if d.Missing != "" {
		line("WARNING", "the end of its log is missing: %s", d.Missing)
	}
	if d.Lacks != "" {
		line("WARNING", "it can't be recovered from: %s", d.Lacks)
	}
	if len(d.NeedsFiles) > 0 {
		line("WARNING", "%s", stateFilesWarning(d.NeedsFiles))
	}
	for _, dir := range d.Inside {
		line("WARNING", "it contains another data directory, which is not part of it: %s", dir)
	}
}

func (s *snapshotInfo) String() string {
	state := size(s.StateBytes) + " of state"
	if s.Stateless {
		state = "without state, which the state machine keeps itself"
	}
	return fmt.Sprintf("up to entry %v, %s, %s of sessions", s.position, state, size(s.SessionsBytes))
}

// counted returns a node whose reading shows progress until end is called.
func counted(w io.Writer, n engine.StoppedNode) (_ engine.StoppedNode, end func()) {
	n.BytesRead = new(atomic.Int64)
	return n, showProgress(w, "reading "+oneLine(n.Dir), n.BytesRead.Load)
}

// mostCompleteFirst sorts nodes so that the one with the most complete log comes first.
func mostCompleteFirst(list []description) {
	slices.SortStableFunc(list, func(a, b description) int { return b.last.Compare(a.last) })
}
