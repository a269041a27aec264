package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

func addCommand() *cobra.Command {
	var c cluster
	var like admin.NewMember
	cmd := &cobra.Command{
		Use:   "add ID=HOST:PORT...",
		Short: "Add nodes to a running cluster",
		Long: `Add nodes to a running cluster. Start them first, with empty directories, the cluster's name, and IDs that were never used in it. Give the addresses
at which other nodes reach them.

The command returns when the nodes have all data and vote. Until then they are learners, so the cluster doesn't wait for them. If the command is
interrupted, repeat it to continue, or undo it with "millrace remove".`,
		Example: "  millrace add 4=10.0.0.4:7001\n  millrace add 4=10.0.0.4:7001 5=10.0.0.5:7001 --at 10.0.0.1:8001",
		Args:    atLeast("ID=HOST:PORT of each node to add"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			nodes, err := parseMembers("the argument", strings.Join(args, ","))
			if err != nil {
				return err
			}
			var change admin.Change
			for _, n := range nodes {
				like.ID, like.Address = n.ID, n.Address
				change.Add = append(change.Add, like)
			}
			return c.change(ctx, cmd, "adding "+strings.Join(args, " "), nil, 0, change)
		}),
	}
	cmd.Flags().BoolVar(&like.Learner, "learner", false, "add learners, which have all data but don't vote")
	cmd.Flags().BoolVar(&like.Witness, "witness", false, "add witnesses, which vote but have no data; their programs set Config.Witness")
	c.completeMembers(cmd, 0)
	c.addFlags(cmd, whileStuck)
	c.acceptsAll(cmd)
	return cmd
}

func removeCommand() *cobra.Command {
	var c cluster
	var change admin.Change
	cmd := &cobra.Command{
		Use:   "remove NODE...",
		Short: "Remove nodes from a running cluster",
		Long: `Remove nodes from a running cluster, whether or not they are running. NODE is an ID or a peer address. A leader transfers its leadership first.

Stop a removed node, and delete its data directory. To replace a node, use "millrace replace" instead, which never leaves the cluster one
node short.`,
		Example: "  millrace remove 3\n  millrace remove 10.0.0.3:7001",
		Args:    atLeast("the ID or address of each node to remove"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			for _, name := range args {
				if err := checkMember(name); err != nil {
					return err
				}
			}
			change.Remove = args
			return c.change(ctx, cmd, "removing "+strings.Join(args, " "), args, len(args), change)
		}),
	}
	addForce(cmd, &change.Force)
	c.completeMembers(cmd, anyNumber)
	c.addFlags(cmd, whileStuck)
	c.acceptsAll(cmd)
	return cmd
}

func replaceCommand() *cobra.Command {
	var c cluster
	var change admin.Change
	cmd := &cobra.Command{
		Use:   "replace OLD NEW=HOST:PORT",
		Short: "Replace a node of a running cluster, for example one that has lost its disk",
		Long: `Replace a node of a running cluster, whether or not it is running. OLD is its ID or its peer address. Start the new node first, with an empty
directory, the cluster's name, and an ID that was never used in it.

The command returns when the new node has all data. It takes the place of the old one in one step, with the same role. If the command is
interrupted, repeat it to continue.`,
		Example: "  millrace replace 3 4=10.0.0.4:7001\n  millrace replace 3 4=10.0.0.4:7001 --group all",
		Args:    exactly(2, "the ID or address of the old node, and ID=HOST:PORT of the new one"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			if err := checkMember(args[0]); err != nil {
				return err
			}
			nodes, err := parseMembers("the argument", args[1])
			if err != nil {
				return err
			}
			if len(nodes) != 1 {
				return usagef("%s names %d nodes, want one", args[1], len(nodes))
			}
			change.Add = []admin.NewMember{{ID: nodes[0].ID, Address: nodes[0].Address, Replaces: args[0]}}
			either := []string{args[0], fmt.Sprint(nodes[0].ID)} // the latter alone if the command is repeated
			return c.change(ctx, cmd, fmt.Sprintf("replacing %s with %s", args[0], args[1]), either, 1, change)
		}),
	}
	addForce(cmd, &change.Force)
	c.completeMembers(cmd, 1)
	c.addFlags(cmd, whileStuck)
	c.acceptsAll(cmd)
	return cmd
}

func addForce(cmd *cobra.Command, force *bool) {
	cmd.Flags().BoolVar(force, "force", false, "proceed even if the remaining voters that respond are too few for a quorum")
}

func atLeast(want string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || slices.Contains(args, "") {
			return fmt.Errorf("%s with the arguments %.1000q, want %s", cmd.Name(), args, want)
		}
		return nil
	}
}

func exactly(n int, want string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n || slices.Contains(args, "") {
			return fmt.Errorf("%s with the arguments %.1000q, want %s", cmd.Name(), args, want)
		}
		return nil
	}
}

// checkMember returns an error for a text that can't name a member.
func checkMember(name string) error {
	if id, err := strconv.ParseUint(name, 10, 64); err == nil && id > 0 || checkAddress("", name) == nil {
		return nil
	}
	return usagef("%q names no node, want its ID, or its HOST:PORT for other nodes", name)
}

// change changes the membership and prints the new one. members and least choose the groups for
// --group all; see [cluster.groupsWith].
func (c *cluster) change(ctx context.Context, cmd *cobra.Command, what string, members []string, least int, change admin.Change) error {
	request := func(in *cluster, required []string, done *admin.Changed) error {
		progress := func(leader *admin.Status) string { return progressOf(leader, change.Add) }
		return in.do(ctx, cmd.ErrOrStderr(), oneLine(what), task{path: "members", request: change, result: done, members: required, progress: progress})
	}
	if !c.allGroups {
		var done admin.Changed
		if err := request(c, change.Remove, &done); err != nil {
			return err
		}
		return c.printChanged(cmd, &done)
	}
	groups, failed := c.groupsWith(ctx, members, least)
	done := make([]admin.Changed, len(groups))
	// A node need not be in each group.
	work := func(i int, in *cluster) error { return request(in, nil, &done[i]) }
	for i, err := range c.inGroups(ctx, cmd.ErrOrStderr(), "changing the groups", groups, groupsAtOnce, work) {
		if err == nil {
			err = c.printChanged(cmd, &done[i])
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("group %d: %w", groups[i], err))
		}
	}
	return failed
}

func (c *cluster) printChanged(cmd *cobra.Command, done *admin.Changed) error {
	if c.asJSON {
		return printJSON(cmd.OutOrStdout(), done)
	}
	if c.allGroups {
		fmt.Fprintf(cmd.OutOrStdout(), "group %d, ", done.Group)
	}
	return printMembers(cmd.OutOrStdout(), done.Members)
}

// progressOf describes how far new nodes have caught up.
func progressOf(leader *admin.Status, added []admin.NewMember) string {
	var parts []string
	for _, m := range leader.Members {
		if !slices.ContainsFunc(added, func(n admin.NewMember) bool { return n.ID == m.ID }) {
			continue
		}
		switch {
		case m.Silent:
			parts = append(parts, fmt.Sprintf("node %d does not answer at %s", m.ID, m.Address))
		case m.Receives != nil:
			parts = append(parts, fmt.Sprintf("node %d has %s of %s", m.ID, size(m.Receives.Bytes), size(m.Receives.Of)))
		case m.Behind > 0:
			parts = append(parts, fmt.Sprintf("node %d is %d entries behind", m.ID, m.Behind))
		}
	}
	return strings.Join(parts, ", ")
}

func printMembers(w io.Writer, members []admin.Member) error {
	var parts []string
	for _, m := range members {
		one := fmt.Sprintf("%d at %s", m.ID, m.Address)
		if m.Role != "voter" {
			one += " (" + m.Role + ")"
		}
		parts = append(parts, one)
	}
	_, err := fmt.Fprintln(w, "members:", oneLine(strings.Join(parts, ", ")))
	return err
}

func transferCommand() *cobra.Command {
	var c cluster
	cmd := &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Make another node the leader of a running cluster",
		Long: `Make another node the leader of a running cluster: the one with this ID or peer address, or else the most up-to-date one. Writes pause
briefly. A leader that shuts down transfers its leadership automatically.`,
		Example: "  millrace transfer\n  millrace transfer 2",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return fmt.Errorf("%s with the arguments %.1000q, want the ID or address of the next leader, or none", cmd.Name(), args)
			}
			return nil
		},
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, args []string) error {
			var t admin.Transfer
			if len(args) > 0 {
				if err := checkMember(args[0]); err != nil {
					return err
				}
			}
			if len(args) == 0 || (positive[engine.NodeID]{value: &t.To}).Set(args[0]) != nil {
				s, err := c.surveyGroup(ctx)
				if err != nil {
					return err
				}
				if t.From = s.best.Leader; len(args) > 0 {
					m := s.member(args[0])
					if m == nil {
						return noMember(args[0], s.best.Cluster)
					}
					t.To = m.ID
				}
			}
			var done admin.Transferred
			if err := c.do(ctx, cmd.ErrOrStderr(), "transferring the leadership", task{path: "transfer", request: t, result: &done, members: args}); err != nil {
				return err
			}
			if c.asJSON {
				return printJSON(cmd.OutOrStdout(), done)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "node %d leads\n", done.Leader)
			return err
		}),
	}
	c.completeMembers(cmd, 1)
	c.addFlags(cmd, whileStuck)
	return cmd
}
