package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

func deleteGroupCommand() *cobra.Command {
	var d deletion
	cmd := &cobra.Command{
		Use:   "delete-group --group ID",
		Short: "Delete a group and its data on all hosts",
		Long: `Show which hosts have a group. With --accept-loss, delete its log and snapshots on all of them.
The program must allow that with admin.Config.DeleteGroup, and should stop opening the group.
Its ID can't be used again.

The leader first removes all other members, so that a host that is down can't revive the group.
That host keeps its data until you repeat the command. If the group has no quorum, the command
deletes it on the hosts that answer, and fails unless all members are among them.`,
		Example: "  millrace delete-group --group 7\n  millrace delete-group --group 7 --accept-loss",
		Args:    cobra.NoArgs,
		RunE:    d.runs(d.run),
	}
	cmd.Flags().BoolVar(&d.acceptLoss, "accept-loss", false, "delete the group, and all of its data")
	d.addFlags(cmd, whileStuck)
	return cmd
}

// deletion is one run of delete-group.
type deletion struct {
	cluster
	acceptLoss bool

	survey *survey        // nil if the group is open nowhere
	hosts  []deletionHost // the hosts that answer
}

// deletionHost is a host with its last answer.
type deletionHost struct {
	address string
	admin.GroupDeleted
}

func (d *deletion) run(ctx context.Context, cmd *cobra.Command, _ []string) error {
	if d.group == 0 {
		return usagef("--group is missing, want the ID of the group to delete")
	}
	if err := d.findHosts(ctx, cmd); err != nil {
		return err
	}
	if !slices.ContainsFunc(d.hosts, func(h deletionHost) bool { return h.Has || h.Deleted }) {
		return usagef("no host that answers has group %d", d.group)
	}
	if !d.acceptLoss {
		return d.print(cmd)
	}
	dissolved := d.mayHaveLeader()
	if dissolved {
		if err := d.dissolve(ctx, cmd); err != nil {
			return err
		}
	}
	var failed error
	for i := range d.hosts {
		h := &d.hosts[i]
		var answer admin.GroupDeleted
		if err := d.ask(ctx, http.MethodPost, target{h.address, h.Cluster, h.Node}, "delete-group", admin.DeleteGroup{Step: admin.StepDelete}, &answer); err != nil {
			failed = errors.Join(failed, fmt.Errorf("node %d: %w; repeat the command to continue", h.Node, err))
			if i == 0 && dissolved { // the last member still serves the group, so keep the other copies
				break
			}
			continue
		}
		h.GroupDeleted = answer
	}
	if silent := d.silentMembers(); !dissolved && len(silent) > 0 {
		failed = errors.Join(failed, fmt.Errorf("members %v don't answer, and may still run group %d: repeat the command when they are back", silent, d.group))
	}
	return errors.Join(d.print(cmd), failed)
}

// findHosts asks every host whether it has the group. It fails if one that runs can't delete it, so
// that nothing is left half done.
func (d *deletion) findHosts(ctx context.Context, cmd *cobra.Command) error {
	// Former members are in no membership of this group, but other groups still name them.
	group := d.group
	d.group = 0
	all, err := d.surveyAll(ctx) // also fails if no group is open, which leaves the addresses in --at
	d.group = group
	if isFinal(err) || ctx.Err() != nil {
		return err
	}
	running := map[string]bool{} // by address
	for _, address := range d.at {
		running[address] = false
	}
	for _, s := range all {
		if s.best.Group == group {
			d.survey = s
		}
		for _, v := range s.views {
			running[v.address] = running[v.address] || v.err == nil
		}
	}
	// A host's first address counts, and one in --at may be a load balancer's, so those come last.
	found := slices.DeleteFunc(slices.Sorted(maps.Keys(running)), func(address string) bool { return slices.Contains(d.at, address) })
	for _, address := range slices.Concat(found, d.at) {
		h := deletionHost{address: address}
		failed := d.ask(ctx, http.MethodPost, target{address: address}, "delete-group", admin.DeleteGroup{}, &h.GroupDeleted)
		switch {
		case errors.As(failed, new(*admin.Failure)):
			return fmt.Errorf("%s: %w", address, failed)
		case failed != nil && running[address]:
			return fmt.Errorf("%s does not delete the group: %w", address, failed)
		case failed != nil:
			warnf(cmd.ErrOrStderr(), "%s does not answer (%v); if it has group %d, repeat the command when it is back", address, failed, group)
		case len(all) > 0 && h.Cluster != all[0].best.Cluster: // it has taken over a member's address
		case len(d.hosts) > 0 && h.Cluster != d.hosts[0].Cluster:
			return usagef("%s and %s belong to different clusters: set --at to the addresses of one", d.hosts[0].address, address)
		case !d.answers(h.Node):
			d.hosts = append(d.hosts, h)
		}
	}
	if len(d.hosts) == 0 {
		return err
	}
	slices.SortFunc(d.hosts, func(a, b deletionHost) int { return cmp.Compare(a.Node, b.Node) })
	return nil
}

func (d *deletion) answers(id engine.NodeID) bool {
	return slices.ContainsFunc(d.hosts, func(h deletionHost) bool { return h.Node == id })
}

// mayHaveLeader reports whether the group has a leader, or enough running voters to elect one.
func (d *deletion) mayHaveLeader() bool {
	if d.survey == nil {
		return false
	}
	if _, err := d.survey.leader(); err == nil {
		return true
	}
	voters, running := 0, 0
	for _, m := range d.survey.best.Members {
		// An earlier run was interrupted, and the remaining hosts may not have heard of their
		// removal.
		if slices.ContainsFunc(d.hosts, func(h deletionHost) bool { return h.Node == m.ID && h.Deleted }) {
			return false
		}
		if m.Role == "learner" {
			continue
		}
		voters++
		if v := d.survey.of(&m); v.err == nil && len(v.status.Members) > 0 && v.status.Role != "removed" {
			running++
		}
	}
	if len(d.survey.best.Quorum) > 1 { // during a change, a majority of all voters may be no quorum
		return running == voters
	}
	return 2*running > voters
}

// dissolve makes the leader the only member, and the first of the hosts.
func (d *deletion) dissolve(ctx context.Context, cmd *cobra.Command) error {
	var last admin.GroupDeleted
	step := task{path: "delete-group", request: admin.DeleteGroup{Step: admin.StepDissolve}, result: &last}
	if err := d.do(ctx, cmd.ErrOrStderr(), "removing the members", step); err != nil {
		return err
	}
	i := slices.IndexFunc(d.hosts, func(h deletionHost) bool { return h.Node == last.Node })
	if i < 0 {
		return fmt.Errorf("node %d leads, but did not answer at first; repeat the command to continue", last.Node)
	}
	d.hosts[0], d.hosts[i] = d.hosts[i], d.hosts[0]
	return nil
}

// silentMembers returns the known members of the group that did not answer.
func (d *deletion) silentMembers() (silent []engine.NodeID) {
	if d.survey == nil {
		return nil
	}
	for _, m := range d.survey.best.Members {
		if !d.answers(m.ID) {
			silent = append(silent, m.ID)
		}
	}
	return silent
}

func (d *deletion) print(cmd *cobra.Command) (err error) {
	for _, h := range d.hosts {
		switch {
		case err != nil:
		case d.asJSON:
			err = printJSON(cmd.OutOrStdout(), h.GroupDeleted)
		case h.Has:
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "node %d has group %d; --accept-loss deletes it\n", h.Node, h.Group)
		case h.Unfinished != "":
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "node %d still has snapshots of group %d: %s\n", h.Node, h.Group, oneLine(h.Unfinished))
		case h.Deleted:
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "node %d has deleted group %d\n", h.Node, h.Group)
		}
	}
	return err
}
