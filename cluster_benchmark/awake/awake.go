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

// Child starts the loops for the parent process, and returns when in ends. The process must then exit, since nothing else stops them.
func Child(in io.Reader, out io.Writer) error {
	return child.Serve(in, out, func(struct{}) (child.Service, error) {
		return child.Service{Answer: struct{}{}, Close: func() error { return nil }}, startLoops()
	})
}
