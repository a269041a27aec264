package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

// nodeCommand is the argument with which this program is a node.
const nodeCommand = "node"

// options come from the command line.
type options struct {
	keys, rounds  int
	steady        int
	missed        int64
	duration      time.Duration
	dir, profiles string
}

func isNode() bool { return len(os.Args) == 2 && os.Args[1] == nodeCommand }

func main() {
	var err error
	if isNode() {
		err = child.Serve(os.Stdin, os.Stdout, openNode)
	} else {
		err = drive()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "large:", err)
		os.Exit(1)
	}
}

func drive() error {
	var o options
	flag.IntVar(&o.keys, "keys", 4_000_000, "`number` of keys")
	flag.Int64Var(&o.missed, "missed", 1_100_000, "`writes` that a node misses in a reboot; the default Keep covers 1,000,000")
	flag.IntVar(&o.rounds, "rounds", 6, "`number` of rounds for the rates")
	flag.IntVar(&o.steady, "steady", 2000, "`writes` per second during the events")
	flag.DurationVar(&o.duration, "duration", 5*time.Second, "length of such a round")
	flag.StringVar(&o.dir, "dir", ".", "`directory` for the nodes' data, which is removed afterwards")
	flag.StringVar(&o.profiles, "profiles", "", "`directory` for CPU profiles of each measurement")
	flag.Parse()
	if flag.NArg() > 0 || min(o.keys, o.rounds, o.steady) < 1 || o.missed < 1 || o.duration < time.Millisecond {
		return errors.New("want only flags, with numbers of 1 or more, and a -duration of 1ms or more")
	}
	ctx, stop := cleanup.Context(context.Background())
	defer stop()
	return run(ctx, o, os.Stdout)
}

func run(ctx context.Context, o options, w io.Writer) (err error) {
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o755); err != nil {
			return err
		}
	}
	dir, err := cleanup.MakeDir(o.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	if _, err := cleanup.Sweep(o.dir); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	memory := &cluster{ctx: ctx, fail: fail, common: nodeConfig{Dir: filepath.Join(dir.Data(), "memory"), Keys: o.keys}}
	pebble := &cluster{ctx: ctx, fail: fail, common: nodeConfig{Dir: filepath.Join(dir.Data(), "pebble"), Keys: o.keys, OnDisk: true}}
	defer memory.killAll()
	defer pebble.killAll()
	memory.form()
	pebble.form()

	out := json.NewEncoder(w)
	rows := []row{{"memory", memory, opSwap, o, out}, {"pebble", pebble, opSet, o, out}, {"pebble-reading", pebble, opSwap, o, out}}
	for _, r := range rows {
		r.reboot()
	}
	for round := range o.rounds {
		for i := range rows {
			rows[(round+i)%len(rows)].rate(round + 1)
		}
	}
	finish(memory, rows[:1])
	finish(pebble, rows[1:])
	return context.Cause(ctx)
}

// finish measures the remaining events of a cluster's rows, and ends it.
func finish(c *cluster, rows []row) {
	for _, r := range rows {
		r.snapshot()
		r.restart()
		r.replace("replacement")
	}
	c.reopen(fastSendRate)
	for _, r := range rows {
		r.replace("fast-replacement")
	}
	c.compare()
	c.killAll()
}
