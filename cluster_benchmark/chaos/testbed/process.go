package testbed

import (
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

// process is a process of a node.
type process struct {
	*cleanup.Child
	node    int
	excused atomic.Bool // an exit is expected: it was signaled, or its disk had a fault
}

// last returns the node's newest process.
func (n *node) last() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

func (n *node) runs() bool { return n.process != nil && n.process.Runs() }

// excuse marks an exit of the current process as expected.
func (n *node) excuse() {
	if n.process != nil {
		n.process.excused.Store(true)
	}
}

// kill ends the process and waits for it.
func (n *node) kill() {
	if n.process != nil {
		n.excuse()
		_ = n.process.Process.Kill() // it may have ended
		<-n.process.Ended()
	}
}

// Start starts a program as a node's process. Its output is kept, see [Testbed.Output].
func (b *Testbed) Start(number int, program string, args ...string) error {
	_, err := b.on(number, "start", func(n *node) (int, error) {
		if n.runs() {
			return 0, ErrRunning
		}
		if n.off {
			return 0, ErrDiskState
		}
		if n.disk != nil {
			if err := n.disk.ready(); err != nil {
				return 0, err
			}
		}
		c := exec.Command(program, args...)
		c.WaitDelay = time.Second // its child processes may keep the output pipe open
		started, err := cleanup.Watch(c, &n.output)
		if err != nil {
			return 0, err
		}
		n.process = &process{Child: started, node: number}
		n.process.excused.Store(n.damaged)
		b.mu.Lock()
		b.processes = append(b.processes, n.process)
		b.mu.Unlock()
		return 0, nil
	})
	return err
}

// panicked is the exit code of Go programs after a panic or a fatal error of the runtime.
const panicked = 2

// Ends describes the processes that ended unexpectedly. crashes has the output of each one that
// panicked, even during a fault. exits has the status and last output of each other one that exited
// without having been stopped and without a disk fault.
func (b *Testbed) Ends() (crashes, exits []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.processes {
		switch {
		case p.Runs():
		case p.ProcessState.ExitCode() == panicked:
			crashes = append(crashes, fmt.Sprintf("node %d: %s", p.node, p.Reason()))
		case !p.excused.Load():
			exits = append(exits, fmt.Sprintf("node %d: %v: %s", p.node, p.ProcessState, p.Reason()))
		}
	}
	return crashes, exits
}

// Ended returns a channel that is closed when the node's newest process has ended. The node must
// have been started.
func (b *Testbed) Ended(number int) <-chan struct{} { return b.nodes[number].last().Ended() }

// Wait waits until the node's process has ended and returns nil for exit code 0, else an
// [exec.ExitError]. A process that waits for a frozen disk may not end, whatever signal it gets,
// until the disk is thawed.
func (b *Testbed) Wait(number int) error { return b.nodes[number].last().Err() }

// Output returns the end of the standard output and error of the node's processes.
func (b *Testbed) Output(number int) string { return b.nodes[number].output.String() }
