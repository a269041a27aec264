package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"
)

// surge is the factor by which a fault raises the number of clients.
const surge = 3

const killTheLeader = "kill the leader"

type fault struct {
	name         string
	needsSignals bool
	// run returns once it has undone the fault.
	run func(ctx context.Context, leader *Node) error
}

func (d *demo) allFaults() []fault {
	hold := d.rest / 2
	return []fault{
		{name: killTheLeader, run: func(ctx context.Context, leader *Node) error {
			return kill(ctx, hold, leader)
		}},
		{name: "freeze a follower", needsSignals: true, run: func(ctx context.Context, leader *Node) error {
			return freeze(ctx, hold, d.cluster[(slices.Index(d.cluster, leader)+1)%len(d.cluster)])
		}},
		{name: "freeze the leader", needsSignals: true, run: func(ctx context.Context, leader *Node) error {
			return freeze(ctx, hold, leader)
		}},
		{name: "restart all in turn", needsSignals: true, run: func(ctx context.Context, _ *Node) error {
			return d.cluster.restartInTurn(ctx)
		}},
		{name: "kill all three", run: func(ctx context.Context, _ *Node) error {
			return kill(ctx, 0, d.cluster...)
		}},
		{name: "triple the load", run: func(ctx context.Context, _ *Node) error {
			running, cancel := context.WithTimeout(ctx, hold)
			defer cancel()
			return d.runClients(ctx, running, (surge-1)*d.clients)
		}},
	}
}

// injectFaults alternates rests and faults until the measurement ends.
func (d *demo) injectFaults(ctx context.Context) error {
	var faults []fault
	for _, f := range d.allFaults() {
		if f.needsSignals && !hasSignals {
			fmt.Printf("skipped, since this system has no signal for it: %s\n", f.name)
			continue
		}
		faults = append(faults, f)
	}
	for i := 0; sleep(ctx, min(d.rest, time.Until(d.end))); i++ {
		if !time.Now().Before(d.end) {
			d.calm.add(d.meter.lap())
			return nil
		}
		// A fault can destroy the evidence: a node that restarts or falls behind replaces its
		// balances with those of a snapshot. So the audit at the end is not enough.
		if err := d.audit(ctx); err != nil {
			return err
		}
		// The fault must meet the full load, and the audit's pause must not count as its own.
		if err := d.awaitAnswer(ctx); err != nil {
			return err
		}
		d.calm.add(d.meter.lap())
		f, at := faults[i%len(faults)], time.Now()
		err := d.inject(ctx, f)
		d.noteFault(f.name, at) // also after an error, since the logs then show what led to it
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		lap := d.meter.lap()
		fmt.Printf("%4.0f s  %-20s answers paused for %.2f s; %7.0f transfers/s until all served, after %.1f s\n",
			at.Sub(d.meter.begin).Seconds(), f.name+":", lap.pause.Seconds(), lap.rate(), lap.length.Seconds())
		d.keepLogsOfLongPause(at, lap.pause)
	}
	return ctx.Err()
}

// noteFault notes in each interval log a fault that has lasted until now.
func (d *demo) noteFault(name string, from time.Time) {
	to := time.Now()
	d.meter.noteFault(name, from, to)
	if d.paced != nil {
		d.paced.noteFault(name, from, to)
	}
}

// inject returns once the cluster has recovered from a fault.
func (d *demo) inject(ctx context.Context, f fault) error {
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	if err := f.run(ctx, leader); err != nil {
		return err
	}
	if err := d.cluster.awaitReady(ctx); err != nil {
		return err
	}
	// A thawed node's health is out of date, but it answers a read only when it has caught up.
	if err := d.cluster.awaitReads(ctx); err != nil {
		return err
	}
	// A pause counts only when an answer ends it.
	return d.awaitAnswer(ctx)
}

// awaitAnswer waits until one of the waiting clients gets its next answer.
func (d *demo) awaitAnswer(ctx context.Context) error {
	for ready := time.Now(); ctx.Err() == nil && !d.meter.answeredSince(ready); {
		sleep(ctx, time.Millisecond)
	}
	return ctx.Err()
}

func kill(ctx context.Context, hold time.Duration, nodes ...*Node) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, n.child.Process.Kill()) // fails if the node has ended by itself
	}
	sleep(ctx, hold)
	for _, n := range nodes {
		<-n.ended
		err = errors.Join(err, n.start())
	}
	return err
}

func freeze(ctx context.Context, hold time.Duration, n *Node) error {
	thaw, err := n.Freeze()
	if err != nil {
		return err
	}
	sleep(ctx, hold)
	return thaw()
}

func (c Cluster) restartInTurn(ctx context.Context) error {
	for _, n := range c {
		if state := n.Stop(syscall.SIGTERM); !state.Success() {
			log, _ := os.ReadFile(n.logFile())
			return fmt.Errorf("node %s ended with %v; its log:\n%s", n.Address, state, log)
		}
		if err := n.Restart(ctx); err != nil {
			return err
		}
	}
	return nil
}
