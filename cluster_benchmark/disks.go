package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/simdisk"
)

// prepareDisks finds the folder for simulated disks, if the run has any. Errors are usage errors.
func (r *runner) prepareDisks() error {
	longest := slices.Max(r.plan.SyncTime)
	if longest == 0 {
		return nil
	}
	nodes := 0
	for _, part := range r.plan.Parts() {
		nodes = max(nodes, slices.Max(part.Nodes))
	}
	err := simdisk.Check()
	if err == nil {
		r.diskFolder, err = simdisk.Folder(r.out.dir, nodes)
	}
	if err != nil {
		return usagef("--sync-time %v: want 0s, since %v", longest, err)
	}
	r.disks = map[simulated]*simdisk.Disks{}
	r.out.sweep(r.diskFolder)
	return nil
}

// onDisks makes a measurement on the disks of its scenario. If they are simulated, run must start a
// process for it.
func (r *runner) onDisks(q measure.Request, run func(measure.Request) (*result.Result, error)) (one *result.Result, err error) {
	if q.Scenario.SyncTime == 0 {
		return run(q)
	}
	use := simulated{time.Duration(q.Scenario.SyncTime), q.Scenario.Awake}
	if r.disks[use] == nil {
		r.disks[use] = &simdisk.Disks{SyncTime: use.delay}
	}
	dir, err := cleanup.MakeDir(r.diskFolder)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	q.Dir = dir.Data()

	// This process does nothing else meanwhile, so its processor time is that of the simulation.
	before, errBefore := result.ReadUsage()
	used, failure := r.disks[use].Run(q.Dir, func() { one, err = run(q) })
	after, errAfter := result.ReadUsage()
	switch failure = errors.Join(failure, errBefore, errAfter); {
	case failure != nil:
		return nil, errors.Join(fmt.Errorf("simulate the disks: %w", failure), err)
	case one == nil:
		return nil, err
	case used.Syncs < one.WALSyncs:
		one.Invalid = fmt.Sprintf("the logs made %d syncs, but only %d reached the simulated disks", one.WALSyncs, used.Syncs)
		one.GeneratorAtFault = false
	}
	one.SetSimulatedDisks(used.SyncTime, result.Seconds(after.Sub(before).CPU))
	return one, err
}
