package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/offline"
)

// recovery is one call of the command.
type recovery struct {
	newNode
	from    engine.StoppedNode
	address string
	groups  []engine.GroupID // to recover; nil for all
	older   bool
}

func recoverCommand() *cobra.Command {
	var r recovery
	cmd := &cobra.Command{
		Use:   "recover OLD NEW --cluster NAME --address HOST:PORT",
		Short: "Make a new cluster from the data of one stopped node",
		Long: `Make the first node of a new cluster from the data directory OLD of a stopped node, after a cluster has lost its quorum for good, or from a copy of such a
directory. OLD isn't changed. NEW must be empty or not exist; files left there by an interrupted run are replaced. The new node leads as soon as its program
opens it; then add further nodes.
If OLD belongs to a host with several groups, the new one has all of them. If the state machine keeps its state on disk, copy its files
from the same node yourself.

Writes that only lost nodes had are lost. Make sure that these nodes stay down: if enough of them came back, they would serve clients alongside the
new cluster. Certificates name the cluster, so nodes that use TLS need new ones.

If a directory next to OLD, or one level below such a directory, holds more data, recover creates nothing and exits with 3, because the difference would be
lost. It does the same if a node of the cluster still runs next to OLD, or if the end of the log is missing. --older uses OLD anyway.

--until leaves out every entry after an index, committed or not, for example one that stops every state machine. "millrace dump" shows the entries.`,
		Example: `  millrace recover old/node-1 data/node-1 --cluster orders-2 --address 10.0.0.1:7001
  millrace recover old/node-1 data/node-1 --cluster orders-2 --address 10.0.0.1:7001 --until 4711`,
		RunE: markFailures(func(cmd *cobra.Command, args []string) error {
			r.from.Dir, r.cfg.Dir = args[0], args[1]
			return r.run(cmd.OutOrStdout(), cmd.ErrOrStderr())
		}),
	}
	directories(cmd, 2, 2, "the directory of a stopped node and an empty one for the new node")
	cmd.Flags().StringVar(&r.address, "address", "", "`HOST:PORT` at which other nodes will reach the new one")
	cmd.Flags().Var(positive[engine.Index]{&r.from.UpTo, "the index of an entry"}, "until", "`index` of the last entry to keep (default: all)")
	cmd.Flags().Var(positive[engine.GroupID]{&r.from.Group, "the ID of a group"}, "group", "`ID` of the group to which --until applies, if there are several")
	cmd.Flags().Var(groupList{&r.groups}, "groups", "`IDs` of the groups to recover, such as 1,3 (default: all)")
	cmd.Flags().BoolVar(&r.older, "older", false, "use OLD even if the end of its log is missing, or a directory near it may hold more data")
	addSnapshotDir(cmd, &r.from.SnapshotDir, "snapshot-dir", "`directory` of the old node's snapshots, if the program sets Config.SnapshotDir")
	r.addFlags(cmd, "new-snapshot-dir", "`ID` of the new node (default: that of the old one)", "`name` of the new cluster, which must differ from all earlier names")
	return cmd
}

func (r *recovery) run(stdout, stderr io.Writer) error {
	if r.cfg.ClusterID == "" {
		return usagef("--cluster is missing, want the name of the new cluster, which no earlier one had")
	}
	if err := checkAddress("--address", r.address); err != nil {
		return err
	}
	if err := offline.MustBeApart("recover", r.directories(), []string{r.from.Dir, r.from.SnapshotDir}); err != nil {
		return err
	}
	if err := cmp.Or(r.clear(), r.checkEmpty()); err != nil {
		return err
	}
	reading, end := counted(stderr, r.from)
	defer func() { end() }()
	whole, kept, err := r.examine(reading)
	if err != nil {
		return err
	}
	reading.Group = r.from.Group
	var warnings strings.Builder // they would mix with the progress
	if !r.older {
		err = cmp.Or(checkMostComplete(&warnings, kept, reading, len(r.groups) == 0), checkEnd(whole, kept))
	}
	if err == nil && whole[0].Missing != nil {
		warnf(&warnings, "the end of the log is missing, and the rest is used: %s", whole[0].Missing)
	}
	end()
	fmt.Fprint(stderr, &warnings)
	if err != nil {
		return err
	}
	if r.cfg.NodeID == 0 {
		r.cfg.NodeID = whole[0].NodeID
	}
	r.cfg.Listen = r.address
	reading, end = counted(stderr, reading)
	err = engine.RecoverHost(engine.HostConfig{Config: r.cfg}, reading, r.address, r.groups...)
	end()
	if err != nil {
		return r.failed(err)
	}
	made := ready{NeedsFiles: needStateFiles(kept)}
	for i := range kept {
		made.LeftOut += whole[i].Last.Index - kept[i].Last.Index
		made.Groups = append(made.Groups, kept[i].Group)
	}
	if len(kept) == 1 {
		made.Last, made.Groups = kept[0].Last.Index, nil
	}
	if len(made.NeedsFiles) > 0 {
		warnf(stderr, "%s; give the new node a copy of the old node's before you start it", stateFilesWarning(made.NeedsFiles))
	}
	return r.print(stdout, made)
}

// examine returns what the old node holds in each group to recover, and how much of that is kept.
func (r *recovery) examine(reading engine.StoppedNode) (whole, kept []engine.NodeData, err error) {
	if !exists(filepath.Join(reading.Dir, identityFile)) {
		d, err := describe(reading)
		if err == nil && d.Kind == "export" {
			err = usagef(`%s is an export, want the data directory of a stopped node; "millrace import" makes a cluster from an export`, oneLine(reading.Dir))
		}
		return nil, nil, err
	}
	all := reading
	all.UpTo, all.Group = 0, 0
	if whole, err = all.ExamineGroups(); err != nil {
		return nil, nil, err
	}
	switch {
	case r.from.UpTo != 0 && r.from.Group == 0 && len(whole) > 1:
		return nil, nil, usagef("--until %d, but %s has the groups %d: choose one with --group", r.from.UpTo, oneLine(reading.Dir), groupsOf(whole))
	case r.from.Group == 0:
		r.from.Group = whole[0].Group
	case !slices.Contains(groupsOf(whole), r.from.Group):
		return nil, nil, usagef("--group %d, want one of the groups in %s, %d", r.from.Group, oneLine(reading.Dir), groupsOf(whole))
	}
	whole = slices.DeleteFunc(whole, func(d engine.NodeData) bool { return len(r.groups) > 0 && !slices.Contains(r.groups, d.Group) })
	if len(whole) < len(r.groups) || len(whole) == 0 {
		return nil, nil, usagef("--groups %d, want some of those in %s", r.groups, oneLine(reading.Dir))
	}
	kept = slices.Clone(whole)
	for i := range kept {
		if reading.Group = kept[i].Group; r.from.UpTo != 0 && reading.Group == r.from.Group {
			kept[i], err = reading.Examine()
		}
	}
	return whole, kept, err
}

func groupsOf(all []engine.NodeData) (groups []engine.GroupID) {
	for i := range all {
		groups = append(groups, all[i].Group)
	}
	return groups
}

// checkAddress returns an error for an address that no node can have.
func checkAddress(flag, address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || port == "" || port == "0" {
		return usagef("%s is %q, want the HOST:PORT at which other nodes reach the new one", flag, address)
	}
	return nil
}
