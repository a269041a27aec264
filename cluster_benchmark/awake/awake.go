package awake

import (
	"context"
	"io"
	"os/exec"

	"github.com/millrace/millrace/cluster_benchmark/child"
)

// Start starts a program that calls [Child], and waits until its loops run.
func Start(ctx context.Context, program *exec.Cmd) (*child.Process, error) {
	// The runtime would otherwise send each loop a signal every 10 ms.
	program.Env = append(program.Environ(), "GODEBUG=asyncpreemptoff=1")
	return child.Start(ctx, "the program that keeps the cores awake", program, struct{}{}, new(struct{}))
}

// Stop ends the loops, and fails if they have ended by themselves. It doesn't wait for the process:
// each thread needs a core to exit, and on a busy machine one of the idle class can wait a minute
// for that. A killed thread never spins again, so it can't disturb a later measurement.
func Stop(loops *child.Process) error {
	select {
	case <-loops.Ended():
		return loops.Stop()
	default:
		return loops.Process.Kill()
	}
}

// Child starts the loops for the parent process, and returns when in ends. The process must then
// exit, since nothing else stops them.
func Child(in io.Reader, out io.Writer) error {
	return child.Serve(in, out, func(struct{}) (child.Service, error) {
		return child.Service{Answer: struct{}{}, Close: func() error { return nil }}, startLoops()
	})
}
