package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/brief"
)

// This file adapts the commands to a user's workload, which "bench.sh --with" links in.

const onlyMillrace = "other libraries can't run a state machine of Millrace"

// refuseBesideWorkload refuses the commands and flags that would ignore the workload.
func refuseBesideWorkload(c *cobra.Command, _ []string) error {
	if !own.Linked() {
		return nil
	}
	reasons := map[string]string{
		"peers": onlyMillrace, "latency": onlyMillrace, "--peer": onlyMillrace,
		"chaos":     "its checks need the suite's own state machine",
		"node":      "each measurement needs new state machines",
		"--connect": "each measurement needs new state machines; use --hosts",
	}
	if reason, ok := reasons[c.Name()]; ok {
		return usagef("%s: want run, max-rate or versus beside --with, since %s", c.Name(), reason)
	}
	if hasTwoWorkloads() && (c.Name() == "max-rate" || c.Name() == "versus") {
		return usagef("%s: want run beside two --with, or only one --with", c.Name())
	}
	for _, name := range []string{"peer", "connect"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed {
			return usagef("--%s %s: want none beside --with, since %s", name, brief.Value(f.Value.String()), reasons["--"+name])
		}
	}
	return nil
}

// adaptToWorkload makes a plan measure the workload, if there is one. Errors are usage errors.
func adaptToWorkload(p *setting.Plan, given func(flag string) bool) error {
	if !own.Linked() {
		return nil
	}
	w, err := inspectWorkload()
	if err != nil {
		return usagef("--with: %v", err)
	}
	p.Workload, p.WorkloadBytes = w.name, w.commands.MeanBytes()
	decided := map[string]string{
		"target": setting.Millrace, "content": setting.ContentRandom, "keys": "0",
		"payload": strconv.Itoa(p.WorkloadBytes + safety.IdentityBytes),
	}
	if err := impose(p, given, decided, "--with, which supplies the state machine and the commands; omit the flag"); err != nil {
		return err
	}
	for _, part := range p.Parts() {
		if !w.takesSnapshots && slices.Contains(part.Event, setting.EventSnapshot) {
			return usagef("--event %s: want another beside workload %s, whose state machine is not a Snapshotter", setting.EventSnapshot, w.name)
		}
		if w.onDisk && slices.Contains(part.Event, setting.EventLeaderKill) {
			return usagef("--event %s: want another beside workload %s: an OnDisk state machine skips entries after a restart, which the safety check must see",
				setting.EventLeaderKill, w.name)
		}
	}
	return nil
}

// noteUnusedCommands tells the user if the run takes only a part of the workload's commands.
func noteUnusedCommands(c *cobra.Command) {
	if quiet, _ := c.Flags().GetBool("quiet"); quiet || !own.Linked() {
		return
	}
	if w, err := inspectWorkload(); err == nil && w.commands.Truncated {
		fmt.Fprintf(c.ErrOrStderr(), "Clients repeat the first %s commands of workload %s.\n", setting.Count(w.commands.Len()), w.name)
	}
}

// inspected describes the registered workload.
type inspected struct {
	name                   string
	commands               *own.Commands
	takesSnapshots, onDisk bool
}

// inspectWorkload reads the commands, and opens one state machine to find its optional interfaces.
var inspectWorkload = sync.OnceValues(func() (found inspected, err error) {
	w, err := own.Registered()
	if err != nil {
		return found, err
	}
	found.name = w.Name
	if found.commands, err = own.RegisteredCommands(); err != nil {
		return found, err
	}
	dir, err := os.MkdirTemp("", "millrace-workload-")
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	sm, err := w.Open(dir)
	if err != nil {
		return found, err
	}
	_, found.takesSnapshots = sm.(contract.Snapshotter)
	_, found.onDisk = sm.(contract.OnDisk)
	if closer, ok := sm.(io.Closer); ok {
		err = own.Call(w.Name, "Close", closer.Close)
	}
	if _, ticks := sm.(contract.Ticker); ticks {
		return found, fmt.Errorf("workload %s: %T is a Ticker, want a state machine without Tick, since the suite's entries carry no time", w.Name, sm)
	}
	return found, err
})

// linkWorkload returns the environment and the flags with which go build adds the workload, if
// there is one, to the suite in source. The files for that go into dir. stamp has the suite's
// linker flags.
func linkWorkload(ctx context.Context, source, dir, stamp string) (env, flags []string, err error) {
	if !own.Linked() {
		return nil, nil, nil
	}
	builder := os.Getenv(builderVariable)
	if builder == "" {
		return nil, nil, errors.New("start the suite with ./bench.sh --with, which knows the workload's folder")
	}
	if _, err := call(ctx, source, nil, "bash", builder, "--link-into", source, dir); err != nil {
		return nil, nil, err
	}
	// Only the last -ldflags counts, so it must have both the user's and the suite's.
	users, err := os.ReadFile(filepath.Join(dir, "ldflags"))
	flags = []string{"-mod=readonly", "-overlay", filepath.Join(dir, "overlay.json"), "-ldflags", string(users) + " " + stamp}
	return []string{"GOWORK=" + filepath.Join(dir, "go.work")}, flags, err
}
