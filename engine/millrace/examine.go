package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
)

func examineCommand() *cobra.Command {
	var asJSON bool
	var from engine.StoppedNode
	cmd := &cobra.Command{
		Use:   "examine DIRECTORY...",
		Short: "Show what stopped nodes and exports hold, the most complete node first",
		Long: `Show what the data directories of stopped nodes, their copies and exports hold: node and cluster, log, snapshot, members and dates. All data is
verified, and nothing is changed.

The node whose log ends last comes first. To recover a cluster that has lost its quorum, use that one, unless a warning says that it can't be
recovered from. The last entry is compared by the leader that proposed it, then by its index: a longer log with an older leader may lack entries.

The dates are those of the files, so a copy has them only if it was made with cp -a or the like.`,
		Example: "  millrace examine kv-data/*\n  millrace examine --json backup/2026-12-22 | jq .snapshot",
		RunE: markFailures(func(cmd *cobra.Command, args []string) error {
			if from.SnapshotDir != "" && len(args) > 1 {
				return usagef("--snapshot-dir %s with %d directories, want one", oneLine(from.SnapshotDir), len(args))
			}
			var list []description
			var failed []error
			for _, dir := range exportsOfBackups(args) {
				from.Dir = dir
				n, end := counted(cmd.ErrOrStderr(), from)
				d, err := describe(n)
				if err != nil {
					end()
					failed = append(failed, err)
					continue
				}
				inside, _ := nodesIn(dir, n)
				end()
				for _, n := range inside {
					d.Inside = append(d.Inside, n.dir)
				}
				list = append(list, d)
			}
			mostCompleteFirst(list)
			for i := range list {
				if asJSON {
					if err := printJSON(cmd.OutOrStdout(), &list[i]); err != nil {
						return err
					}
					continue
				}
				if i > 0 {
					fmt.Fprintln(cmd.OutOrStdout())
				}
				list[i].write(cmd.OutOrStdout())
			}
			return errors.Join(failed...)
		}),
	}
	directories(cmd, 1, math.MaxInt, "the directories of stopped nodes or exports")
	addJSON(cmd, &asJSON)
	addSource(cmd, &from)
	return cmd
}

func addJSON(cmd *cobra.Command, asJSON *bool) {
	cmd.Flags().BoolVar(asJSON, "json", false, "print JSON, one value per line")
}

// addSource adds the flags that choose what to read in the directory of a stopped node.
func addSource(cmd *cobra.Command, from *engine.StoppedNode) {
	cmd.Flags().Var(positive[engine.GroupID]{&from.Group, "the ID of a group"}, "group", "`ID` of the group, if the directory belongs to a host with several")
	addSnapshotDir(cmd, &from.SnapshotDir, "snapshot-dir", "`directory` of the snapshots, if the program sets Config.SnapshotDir")
}

func addSnapshotDir(cmd *cobra.Command, dir *string, name, about string) {
	cmd.Flags().StringVar(dir, name, "", about)
	_ = cmd.MarkFlagDirname(name) // fails only for a flag that doesn't exist
}

// groupList is a flag for several groups.
type groupList struct{ groups *[]engine.GroupID }

func (g groupList) String() string {
	if g.groups == nil || len(*g.groups) == 0 {
		return ""
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(*g.groups), " ", ","), "[]")
}

func (g groupList) Set(text string) error {
	*g.groups = nil
	for part := range strings.SplitSeq(text, ",") {
		id, err := strconv.ParseUint(part, 10, 64)
		if err != nil || id == 0 || slices.Contains(*g.groups, engine.GroupID(id)) {
			return fmt.Errorf("has %q, want IDs of groups, such as 1,3, each once", part)
		}
		*g.groups = append(*g.groups, engine.GroupID(id))
	}
	return nil
}

func (g groupList) Type() string { return "list" }
