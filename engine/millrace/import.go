package main

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/offline"
)

// importJob is one run of the import command.
type importJob struct {
	newNode
	members   string
	group     engine.GroupID // 0 for the one that each export names
	resetTime bool
}

func importCommand() *cobra.Command {
	var i importJob
	cmd := &cobra.Command{
		Use:   "import EXPORT... NEW --cluster NAME --id ID --members ID=HOST:PORT,...",
		Short: "Make a new cluster from exports",
		Long: `Make a node of a new cluster that begins with an export, made by "millrace backup" or Raft.Export. NEW must be empty or not exist. The
export isn't changed. Don't initialize the new cluster: it already has its members. Its indexes continue after that of the export.

For a host, name several exports, or a backup of all groups. Each state keeps the group in which it was exported, unless --group names another.
Until the host is first started, further imports add groups to NEW. A node that is not a host takes a single import of any group.

Import the exports for one member, or for several with the same --members. The others start with empty directories and get the state from the
leader. The new cluster rejects commands from the old cluster's sessions.`,
		Example: "  millrace import backup/2026-12-22 data/node-1 --cluster orders-2 --id 1 --members 1=10.0.0.1:7001,2=10.0.0.2:7001,3=10.0.0.3:7001",
		RunE: markFailures(func(cmd *cobra.Command, args []string) error {
			i.cfg.Dir = args[len(args)-1]
			return i.run(cmd.OutOrStdout(), cmd.ErrOrStderr(), args[:len(args)-1])
		}),
	}
	directories(cmd, 2, anyNumber, "the directory of an export and an empty one for the new node")
	cmd.Flags().StringVar(&i.members, "members", "", "voters of the new cluster, `ID=HOST:PORT,...`")
	cmd.Flags().Var(positive[engine.GroupID]{&i.group, "the ID of a group"}, "group", "`ID` of the group that a single export becomes (default: the one that it names)")
	cmd.Flags().BoolVar(&i.resetTime, "reset-time", false, "take the entry time from the first leader's clock, not from the export")
	i.addFlags(cmd, "snapshot-dir", "`ID` of the new node, one of --members", "`name` of the new cluster")
	return cmd
}

func (i *importJob) run(stdout, stderr io.Writer, sources []string) error {
	nodes, err := i.nodes()
	if err != nil {
		return err
	}
	exports, err := i.exports(sources)
	if err != nil {
		return err
	}
	if err := offline.MustBeApart("import", i.directories(), sources); err != nil {
		return err
	}
	if err := i.clear(); err != nil {
		return err
	}
	adds := exists(filepath.Join(i.cfg.Dir, identityFile))
	if !adds {
		if err := i.checkEmpty(); err != nil {
			return err
		}
	}
	end := showProgress(stderr, "writing "+oneLine(i.cfg.Dir), func() int64 { return bytesIn(i.cfg.Dir) + bytesIn(i.cfg.SnapshotDir) })
	groups, err := engine.ImportHost(engine.HostConfig{Config: i.cfg}, engine.NewMembership(nodes...), exports...)
	end()
	switch {
	case adds && errors.Is(err, fs.ErrExist):
		return usagef("%v", err)
	case err != nil:
		return i.failed(err)
	case len(groups) == 1 && groups[0] == 1:
		groups = nil
	}
	return i.print(stdout, ready{Groups: groups})
}

// nodes checks the flags, and returns the voters of the new cluster.
func (i *importJob) nodes() ([]engine.Node, error) {
	switch {
	case i.cfg.ClusterID == "":
		return nil, usagef("--cluster is missing, want the name of the new cluster")
	case i.cfg.NodeID == 0:
		return nil, usagef("--id is missing, want the ID of the new node")
	case i.members == "":
		return nil, usagef("--members is missing, want ID=HOST:PORT,... with every voter of the new cluster")
	}
	nodes, err := parseMembers("--members", i.members)
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if node.ID == i.cfg.NodeID {
			i.cfg.Listen = node.Address
			return nodes, nil
		}
	}
	return nil, usagef("--id %d is not among --members %s, want one of them", i.cfg.NodeID, i.members)
}

// exports returns the exports in directories, each of which is an export or a backup of all groups.
func (i *importJob) exports(sources []string) (exports []engine.GroupExport, err error) {
	for _, dir := range exportsOfBackups(sources) {
		if exists(filepath.Join(dir, identityFile)) {
			return nil, usagef(`%s is the data directory of a node, want an export; "millrace recover" makes a cluster from a data directory`, oneLine(dir))
		}
		exports = append(exports, engine.GroupExport{Dir: dir, Group: i.group, ResetTime: i.resetTime})
	}
	if i.group != 0 && len(exports) > 1 {
		return nil, usagef("--group %d with %d exports, want one, such as %s", i.group, len(exports), oneLine(exports[0].Dir))
	}
	return exports, nil
}

// parseMembers parses a list of nodes. Errors refer to the list by the name in what.
func parseMembers(what, text string) ([]engine.Node, error) {
	nodes, err := engine.ParseNodes(text)
	if err != nil {
		return nil, usagef("%s: %v", what, err)
	}
	for _, n := range nodes {
		if err := checkAddress(what, n.Address); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// bytesIn returns the total size of the accessible files in a directory tree.
func bytesIn(dir string) (sum int64) {
	if dir == "" {
		return 0
	}
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // it was renamed or deleted meanwhile
		}
		if info, err := d.Info(); err == nil && !d.IsDir() {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
