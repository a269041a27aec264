package main

import (
	"context"
	"fmt"
	"time"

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

Deadlines in between expire immediately, and only "millrace import --reset-time" can set the time back. So the command
refuses if the leader's clock is over 10 seconds ahead of most others: those of the members that answer, and this machine's.`,
		Example: "  millrace trust-clock",
		Args:    exactly(0, "no arguments"),
		RunE: c.runs(func(ctx context.Context, cmd *cobra.Command, _ []string) error {
			var done admin.ClockTrusted
			request := task{path: "trust-clock", request: admin.TrustClock{}, result: &done, check: checkLeadersClock}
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

// aheadMax is well above the error of the header Date, which has whole seconds.
const aheadMax = 10 * time.Second

// checkLeadersClock returns an error if the leader's clock seems to be the wrong one.
func checkLeadersClock(s *survey, leader *view) error {
	others := []time.Duration{0} // this machine
	for i := range s.best.Members {
		if v := s.of(&s.best.Members[i]); v.err == nil && v.status.Node != leader.status.Node {
			others = append(others, v.ahead)
		}
	}
	behind := 0
	for _, ahead := range others {
		if leader.ahead-ahead > aheadMax {
			behind++
		}
	}
	if 2*behind > len(others) {
		return usagef("the clock of the leader, node %d, is over %v ahead of %d of %d others, counting this machine's: correct the wrong clocks first",
			leader.status.Node, aheadMax, behind, len(others))
	}
	return nil
}
