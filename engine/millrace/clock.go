package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/engine/admin"
)

func trustClockCommand() *cobra.Command {
	var c cluster
	cmd := &cobra.Command{
		Use:   "trust-clock",
		Short: "Advance the entry time to the leader's clock",
		Long: `Advance the entry time to the leader's clock. A cluster does not follow a clock that jumps ahead,
so use this if nodes warn that their clocks are ahead although the clocks are right.

Check the clocks of all nodes first. Deadlines in between expire immediately, and only "millrace import --reset-time"
can set the time back.`,
		Example: "  millrace trust-clock",
		Args:    exactly(0, "no arguments"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, _ []string) error {
			var done admin.ClockTrusted
			request := task{path: "trust-clock", request: admin.TrustClock{}, result: &done}
			err := c.do(ctx, cmd.ErrOrStderr(), "advancing the time", request)
			switch {
			case err != nil:
			case c.asJSON:
				err = printJSON(cmd.OutOrStdout(), done)
			case done.Entry == 0:
				_, err = fmt.Fprintln(cmd.OutOrStdout(), "entries of this cluster have no time, so nothing has changed")
			default:
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "the clock of node %d is trusted since entry %d\n", done.Leader, done.Entry)
			}
			return err
		}),
	}
	c.addFlags(cmd, whileStuck)
	return cmd
}
