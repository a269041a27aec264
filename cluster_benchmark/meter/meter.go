package meter

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"

	"github.com/millrace/millrace/cluster_benchmark/child"
)

// Command is the only argument of a program that is to call [Child].
const Command = "meter-process"

// Meter is a process that records pauses. A nil Meter records nothing.
type Meter struct {
	process *child.Process
	trace   *os.File
}

// Start runs a program with the argument [Command], and waits until it records. It returns nil if
// that is not possible here.
func Start(ctx context.Context, path string) *Meter {
	if runtime.GOOS != "linux" {
		return nil
	}
	trace, childEnd, err := os.Pipe()
	if err != nil {
		return nil
	}
	defer childEnd.Close()
	program := exec.Command(path, Command)
	program.ExtraFiles = []*os.File{childEnd}
	// The time for which the runtime preempts the sleeping thread would look like a pause.
	program.Env = append(program.Environ(), "GODEBUG=asyncpreemptoff=1")
	process, err := child.Start(ctx, "the pause meter", program, struct{}{}, new(struct{}))
	if err != nil {
		_ = trace.Close() // nothing was read
		return nil
	}
	return &Meter{process, trace}
}

// Stop ends the process. It returns nil if that did not record until now.
func (m *Meter) Stop() *Trace {
	if m == nil {
		return nil
	}
	defer m.trace.Close()
	read := make(chan *Trace, 1)
	// Goroutine: reads a trace, which may not fit into the pipe; ends with the process.
	go func() {
		t := new(Trace)
		if json.NewDecoder(m.trace).Decode(t) != nil {
			t = nil
		}
		_ = m.process.Process.Kill() // a build with the race detector would take a second to exit
		read <- t
	}()
	_ = m.process.Stop() // only the trace matters
	return <-read
}
