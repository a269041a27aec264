package main

import (
	"context"
	"os"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// here measures in this process: a cluster in it, in child processes or of running nodes, or a ceiling.
func (r *runner) here(ctx context.Context, q measure.Request) (*result.Result, error) {
	open := func(ctx context.Context, s setting.Scenario, dir string) (target.Target, error) {
		switch {
		case s.Target != setting.Millrace && s.Connect:
			return nil, errHere
		case s.Connect:
			return node.Connect(ctx, s, r.plan.Connect, r.plan.Identity)
		case s.Target == setting.Millrace && s.Processes:
			self, err := os.Executable()
			if err != nil {
				return nil, err
			}
			return node.OpenProcesses(ctx, s, dir, node.Command{Path: self, Args: []string{nodeName}, Profiles: q.Profiles})
		}
		return target.Open(ctx, s.Target, s, dir)
	}
	job := &measure.Job{Request: q, Target: measure.Target{Open: open}, Build: result.ThisBuild(), Machine: r.machine, Progress: r.progress}
	return job.Run(ctx)
}
