package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine/admin"
)

func liftFloorCommand() *cobra.Command {
	var c cluster
	var request admin.LiftFloor
	to := &cobra.Command{
		Use:   "lift-floor [NODE...]",
		Short: "Let nodes with restored disks vote without the entries that they lost",
		Long: `Show which nodes don't vote because their data directories were restored from older copies, and
which entries they wait for: the given nodes, by ID or address, or all that answer. That entry is
the node's floor. Nothing changes without --accept-loss.

With --accept-loss, these nodes vote again. Acknowledged writes that the new leader lacks are then
lost for good, and a node that still has them is refused or overwritten. So start all nodes that you
can first, and copy the directory of any node that may have more.
Nodes that a leader is filling again are left alone.`,
		Example: "  millrace lift-floor\n  millrace lift-floor 1 2 --accept-loss",
		RunE: c.runs(func(ctx context.Context, to *cobra.Command, args []string) error {
			s, err := c.look(ctx)
			if err != nil {
				return err
			}
			members, err := s.named(args)
			if err != nil {
				return err
			}
			for _, m := range members {
				node := s.of(&m)
				if node.err != nil && len(args) == 0 {
					fmt.Fprintf(to.ErrOrStderr(), "millrace: warning: node %d does not answer, and may have the missing entries\n", m.ID)
					continue
				}
				var done admin.FloorLifted
				failed := node.err
				if failed == nil {
					failed = c.ask(ctx, http.MethodPost, node.address, "lift-floor", request, &done)
				}
				switch {
				case failed != nil:
					failed = fmt.Errorf("node %d: %w", m.ID, failed)
				case c.asJSON:
					failed = printJSON(to.OutOrStdout(), done)
				default:
					_, failed = fmt.Fprintln(to.OutOrStdout(), describeFloor(&done))
				}
				err = errors.Join(err, failed)
			}
			return err
		}),
	}
	to.Flags().BoolVar(&request.AcceptLoss, "accept-loss", false, "lift the floors, although acknowledged writes may be lost")
	c.completes(to, anyNumber)
	c.addFlags(to, whileStuck)
	return to
}

// describeFloor says what a node waits for, and what may be lost without it.
func describeFloor(f *admin.FloorLifted) string {
	if !f.Below {
		return fmt.Sprintf("node %d has no floor that blocks an election", f.Node)
	}
	loss := fmt.Sprintf("acknowledged writes after entry %s, up to %s, may be lost", f.Last, f.Floor)
	if f.Floor == "" {
		loss = fmt.Sprintf("any acknowledged writes after entry %s may be lost", f.Last)
	}
	if f.Lifted {
		return fmt.Sprintf("node %d votes again: %s", f.Node, loss)
	}
	return fmt.Sprintf("node %d is below its floor; --accept-loss lets it vote, but %s", f.Node, loss)
}
