package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// Given two --with, bench.sh builds a program for each, and starts the second with these variables.
const (
	beforeProgramVariable = "MILLRACE_BENCH_BEFORE_PROGRAM"
	// These have the folders as the user typed them.
	beforeVariable = "MILLRACE_BENCH_BEFORE"
	afterVariable  = "MILLRACE_BENCH_AFTER"
)

func hasTwoWorkloads() bool { return own.Linked() && os.Getenv(beforeProgramVariable) != "" }

// compareWorkloads makes the command run compare two workloads, as versus compares two commits.
func compareWorkloads(c *cobra.Command, stdout, stderr io.Writer) {
	out := output{stdout: stdout, stderr: stderr}
	var asked comparison
	addVersusFlags(c, &out, &asked)
	c.RunE = func(c *cobra.Command, args []string) error {
		return withPlan(c, args[0], adaptToVersus, func(ctx context.Context, plan setting.Plan) error {
			if len(plan.Hosts) > 0 || len(plan.Connect) > 0 {
				return usagef("profile %s names other machines, want none beside two --with", brief.Value(args[0]))
			}
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find this program: %w", err)
			}
			if err := asked.verdicts.open(&out); err != nil {
				return err
			}
			sides := []*side{
				{name: brief.Line(os.Getenv(beforeVariable)), label: "before", program: os.Getenv(beforeProgramVariable)},
				{name: brief.Line(os.Getenv(afterVariable)), label: "after", program: self},
			}
			if sides[0].name == sides[1].name { // which shows the machine's noise
				sides[1].name += " again"
			}
			for _, s := range sides {
				s.recorded = s.name
			}
			return interleave(ctx, newRunner(plan, &out), sides, &asked)
		})
	}
}
