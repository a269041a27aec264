package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/awake"
	"github.com/millrace/millrace/cluster_benchmark/chaos"
	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/hosts"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/meter"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/relay"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

func main() {
	// A workload that prints would break the answers of nodes, and --json -. An agent runs none of
	// its code.
	stdout := os.Stdout
	if own.Linked() && !slices.Contains(os.Args, hosts.AgentCommand) {
		os.Stdout = os.Stderr
	}
	if code, is := serve(os.Args[1:], os.Stdin, stdout, os.Stderr); is {
		os.Exit(code)
	}
	os.Exit(execute(os.Args[1:], stdout, os.Stderr))
}

// execute runs a command line and returns the exit code.
func execute(args []string, stdout, stderr io.Writer) int {
	out := &checkedWriter{to: stdout}
	stderr = plainWriter{stderr}
	root := rootCommand(out, stderr)
	root.SetArgs(chooseHelp(root, bareStages(args)))
	err := root.Execute()
	// A closed terminal interrupts a run and also fails its output, which then says nothing new.
	if out.err != nil && !errors.Is(err, out.err) && (err == nil || exitCode(err) == exitFailed) {
		err = errors.Join(err, fmt.Errorf("standard output: %w", out.err))
	}
	if err != nil && err != errInterrupted { // which alone says nothing new
		fmt.Fprintln(stderr, err)
	}
	return exitCode(err)
}

// exitCode returns what a command's error means. Of joined errors the lowest code counts, so that
// neither an undecided gate nor an interruption hides a failure.
func exitCode(err error) int {
	var usage *usageError
	var joined interface{ Unwrap() []error }
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &joined):
		code := exitInterrupted
		for _, one := range joined.Unwrap() {
			code = min(code, exitCode(one))
		}
		return code
	case errors.As(err, &usage):
		return exitUsage
	case errors.Is(err, errInterrupted):
		return exitInterrupted
	}
	return exitFailed
}

// The first arguments of the processes that runs start. They are no commands for users.
const (
	measureName = "measure"         // one measurement: a request on standard input, a result on standard output
	nodeName    = node.ChildCommand // a node for --processes: its configuration on standard input, which it ends with
	chaosName   = "chaos-node"      // a node for chaos: its configuration is the next argument
)

// serve runs a process of a run and returns its exit code, or false if the arguments are a user's.
func serve(args []string, in io.Reader, stdout, stderr io.Writer) (code int, is bool) {
	var err error
	switch {
	case len(args) == 1 && args[0] == measureName:
		return ownTargets("").Execute(in, stdout, stderr), true
	case len(args) == 2 && args[0] == measureName: // with the program that runs the nodes
		return ownTargets(args[1]).Execute(in, stdout, stderr), true
	case len(args) == 1 && args[0] == nodeName:
		debug.SetGCPercent(measure.GCPercent)
		err = node.Child(in, stdout, result.ThisBuild())
	case len(args) == 1 && args[0] == relayName:
		debug.SetGCPercent(measure.GCPercent)
		err = relay.Child(in, stdout)
	case len(args) == 1 && args[0] == awakeName:
		err = awake.Child(in, stdout)
	case len(args) == 1 && args[0] == meter.Command:
		err = meter.Child(in, stdout)
	case len(args) == 1 && hosts.IsPrompt():
		err = hosts.RefusePrompt(args[0], stderr)
	case len(args) == 2 && args[0] == hosts.AgentCommand:
		err = hosts.Agent(args[1], in, os.Stdout)
	case len(args) == 3 && args[0] == hosts.LaunchCommand:
		err = hosts.Launch(args[1], args[2], in, stdout)
	case len(args) == 2 && args[0] == chaosName:
		ctx, stop := cleanup.Served(context.Background())
		defer stop()
		err = chaos.Serve(ctx, args[1])
	default:
		return 0, false
	}
	if err != nil {
		fmt.Fprintln(plainWriter{stderr}, err)
		return exitFailed, true
	}
	return exitOK, true
}

// ownTargets is what this binary itself can measure. Given a program that runs nodes, that includes
// other libraries with remote clients.
func ownTargets(program string) measure.Peer {
	targets := setting.Choices("target")
	if program != "" {
		targets = slices.Concat(targets, setting.Choices("peer"))
	}
	var p measure.Peer
	for _, t := range targets {
		p.Targets = append(p.Targets, measure.Target{
			Name: t.Name,
			Open: func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
				return startTarget(ctx, s, site, program)
			},
		})
	}
	return p
}
