package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/internal/datadir"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// newNode has the flags that describe the node to make.
type newNode struct {
	cfg    engine.Config
	asJSON bool
}

func (n *newNode) addFlags(cmd *cobra.Command, snapshotDir, id, cluster string) {
	cmd.Flags().StringVar(&n.cfg.ClusterID, "cluster", "", cluster)
	cmd.Flags().Var(positive[engine.NodeID]{&n.cfg.NodeID, "the ID of a node"}, "id", id)
	addSnapshotDir(cmd, &n.cfg.SnapshotDir, snapshotDir, "`directory` for the new node's snapshots, if the program sets Config.SnapshotDir")
	addJSON(cmd, &n.asJSON)
}

// ready is the result of a command that made a node. Its JSON form is part of the interface of this
// program.
type ready struct {
	Directory string        `json:"directory"`
	Cluster   string        `json:"cluster"`
	Node      engine.NodeID `json:"node"`
	Last      engine.Index  `json:"last,omitempty"`     // the last entry kept from the old log
	LeftOut   engine.Index  `json:"left_out,omitempty"` // number of entries after it

	Groups []engine.GroupID `json:"groups,omitempty"` // set for a host with several groups, whose last entries differ

	// NeedsFiles lists the groups whose state is in the files of their state machines.
	NeedsFiles []engine.GroupID `json:"needs_state_files,omitempty"`
}

func (n *newNode) print(w io.Writer, r ready) error {
	r.Directory, r.Cluster, r.Node = n.cfg.Dir, n.cfg.ClusterID, n.cfg.NodeID
	if n.asJSON {
		return printJSON(w, &r)
	}
	fmt.Fprintf(w, "node %d of cluster %s is ready in %s", r.Node, oneLine(r.Cluster), oneLine(r.Directory))
	held := "all data"
	if len(r.NeedsFiles) > 0 {
		held = "the log"
		fmt.Fprint(w, " once it has the state machine's files")
	}
	if r.Last > 0 {
		fmt.Fprintf(w, ", with %s up to entry %d", held, r.Last)
	}
	if len(r.Groups) > 0 {
		fmt.Fprintf(w, ", with the groups %d", r.Groups)
	}
	if r.LeftOut > 0 {
		fmt.Fprintf(w, "; %d later ones are left out", r.LeftOut)
	}
	_, err := fmt.Fprintln(w)
	return err
}

// directories returns where the new node's files will be.
func (n *newNode) directories() []string { return []string{n.cfg.Dir, n.cfg.SnapshotDir} }

// clear deletes what an interrupted recover or import has left in the directories for the new node,
// so that the command can be repeated.
func (n *newNode) clear() error {
	target := offline.Target{
		Log:       wal.Config{Dir: n.cfg.Dir},
		Snapshots: snapshot.Config{FS: vfs.NewOwned(n.cfg.SnapshotDir, nil), Dir: n.cfg.SnapshotDir},
		Apart:     n.cfg.SnapshotDir != "",
	}
	files := vfs.NewOwned(n.cfg.Dir, nil)
	files.Inherit("")
	err := target.ClearUnfinished(files)
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another command or a node uses %s: %w", oneLine(n.cfg.Dir), err)
	}
	return err
}

// checkEmpty returns an error if there is something in the directory for the new node.
func (n *newNode) checkEmpty() error {
	names, err := vfs.OS{}.ReadDir(n.cfg.Dir)
	names = slices.DeleteFunc(names, func(name string) bool { return name == lockFile || datadir.IsDesktopFile(name) })
	switch {
	case len(names) > 0:
		return usagef("%s has %d files, such as %s, want an empty directory, or one that doesn't exist", oneLine(n.cfg.Dir), len(names), oneLine(names[0]))
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// failed deletes the unfinished files that an error of the engine has left, and returns the error
// to print. The directory was empty at first, but another command may have taken it since, so
// failed never advises the operator to delete it: repeating the command removes only unfinished
// files.
func (n *newNode) failed(err error) error {
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("another command or a node uses %s: %w", oneLine(n.cfg.Dir), err)
	case errors.Is(err, fs.ErrExist): // this command wrote nothing
		return err
	}
	clearErr := n.clear()
	if clearErr == nil || errors.Is(clearErr, vfs.ErrLocked) {
		return err
	}
	return fmt.Errorf("%w\nUnfinished files remain until you repeat the command: %w", err, clearErr)
}
