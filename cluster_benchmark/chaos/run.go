package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/chaos/testbed"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

// lastLookMax bounds the wait for the nodes' states after a failure, since the cluster may never
// recover.
const lastLookMax = 30 * time.Second

// Run injects faults into a cluster and returns the outcome, which is nil if the cluster could not
// be set up. The error wraps [ErrBroken] if a guarantee was violated, and [ErrNoProof] if the run
// is inconclusive. If ctx ends while clients are running, the outcome covers the time until then.
func Run(ctx context.Context, o Options) (_ *Outcome, err error) {
	kinds, err := chosen(o.Faults)
	if err != nil {
		return nil, err
	}
	f, err := newCluster(&o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	if why := f.testbed.Missing(); why != nil {
		o.Tell(noDisks(why))
	}
	if err := f.form(ctx); err != nil {
		return nil, err
	}
	if err := f.recover(ctx); err != nil {
		return nil, err
	}
	c := begin(ctx, f)
	s := newInjector(f, c, kinds)
	trouble := s.injectAll(ctx)
	c.end()
	out := &Outcome{
		Options: o, Started: c.began, Build: result.ThisBuild(), Machine: result.ThisMachine(o.Dir), Missing: f.testbed.Missing(), Took: c.now(), Strikes: s.done, Kinds: kinds,
		Rate: c.rate,
	}
	f.countSyncs(ctx)
	out.Syncs = f.syncs
	if ctx.Err() != nil {
		trouble = errInterrupted
	}
	if trouble == nil {
		o.Tell(fmt.Sprintf("%7.1fs %9d writes  stopping all nodes at once to check their data", out.Took.Seconds(), c.acknowledged()))
		trouble = f.stopAll(ctx)
	}
	if !errors.Is(trouble, errHostFull) && ctx.Err() == nil {
		// Collect the final states. This is skipped if the real disk is full, since no node could
		// answer, and after an interrupt, since the user doesn't want to wait.
		looking, stop := ctx, func() {}
		if trouble != nil {
			looking, stop = context.WithTimeout(ctx, lastLookMax)
		}
		trouble = errors.Join(trouble, f.look(looking))
		stop()
	}
	out.Trouble = trouble
	for _, group := range f.groups {
		name := ""
		if len(f.groups) > 1 {
			name = fmt.Sprintf("group %d: ", group.id)
		}
		out.Verdict.Add(group.history.Check(group.states), name)
	}
	crashes, exits := f.testbed.Ends()
	for _, said := range crashes {
		f.wrong.Fault(crashed, "%s", said)
	}
	for _, said := range exits {
		if !errors.Is(trouble, errHostFull) { // a full host disk affects every node's disk
			f.wrong.Fault("a node's process exited although it was not stopped and its disk had no fault", "%s", said)
		}
	}
	f.wrong.Unproven = c.unserved()
	out.Verdict.Add(f.wrong, "")
	return out, out.err()
}

const crashed = "the process of a node crashed"

// stopAll ends all nodes at the same moment, if possible by a power loss, so that their later state
// comes from their disks.
func (f *cluster) stopAll(ctx context.Context) error {
	all := &injection{cluster: f}
	err := all.blackout(ctx, f.numbers())
	if errors.Is(err, testbed.ErrCantTry) {
		return atOnce(f.numbers(), f.kill)
	}
	return errors.Join(err, all.each(f.numbers(), testbed.Dark, f.testbed.End))
}
