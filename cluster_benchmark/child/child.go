package child

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
)

// Process is a child that serves.
type Process struct {
	*cleanup.Child
	name  string
	stdin io.WriteCloser
}

// Start starts a program, sends it the request, and waits until it has written its answer. name
// stands for it in errors.
func Start(ctx context.Context, name string, program *exec.Cmd, request, answer any) (*Process, error) {
	line, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	stdin, err := program.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := program.StdoutPipe()
	if err != nil {
		return nil, errors.Join(err, stdin.Close())
	}
	started, err := cleanup.Watch(program, new(cleanup.Output))
	if err != nil {
		return nil, fmt.Errorf("start the process of %s: %w", name, err)
	}
	p := &Process{Child: started, name: name, stdin: stdin}
	// Goroutine: kills the process if ctx ends during its start; returns at once.
	unhook := context.AfterFunc(ctx, func() { _ = p.Process.Kill() })
	if _, err = stdin.Write(append(line, '\n')); err == nil {
		err = json.NewDecoder(stdout).Decode(answer)
	}
	if unhook() && err == nil {
		return p, nil
	}
	if ended := p.Stop(); ended != nil {
		err = ended // its last words say more than the end of a pipe
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("%s did not start: %w", name, err)
}

// endTimeout bounds the end of a process; then it is killed.
const endTimeout = 20 * time.Second

// Stop ends the process and waits for it. The error says how it ended, if not as requested.
func (p *Process) Stop() error {
	_ = p.stdin.Close() // it fails where the process has ended
	// Goroutine: kills a process that does not exit in time; returns at once.
	killed := time.AfterFunc(endTimeout, func() { _ = p.Process.Kill() })
	err := p.Err()
	if late := !killed.Stop(); late {
		return fmt.Errorf("%s, process %d, did not end within %v", p.name, p.Process.Pid, endTimeout)
	}
	if err != nil {
		if reason, _, _ := strings.Cut(p.Reason(), "\n"); reason != "" {
			err = fmt.Errorf("%w: %s", err, reason)
		}
		return fmt.Errorf("%s, process %d, ended with %w", p.name, p.Process.Pid, err)
	}
	return nil
}

// Service is what a child runs.
type Service struct {
	// Answer is written once the child serves.
	Answer any
	// Ended is closed if the service ends by itself; nil if it never does.
	Ended <-chan struct{}
	Close func() error
}

// Serve is the child's side: it reads the request, opens the service, and closes it when in ends.
// The error says why the service could not be opened, or failed.
func Serve[Request any](in io.Reader, out io.Writer, open func(Request) (Service, error)) error {
	lines := bufio.NewReader(in)
	line, err := lines.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("configuration on standard input: %w, want one line of JSON", err)
	}
	var request Request
	if err := json.Unmarshal(line, &request); err != nil {
		return fmt.Errorf("configuration on standard input: %w", err)
	}
	s, err := open(request)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(s.Answer); err != nil {
		return errors.Join(err, s.Close())
	}
	left := make(chan struct{})
	// Goroutine: waits for the end of the standard input; ends with it, or with the process.
	go func() {
		_, _ = io.Copy(io.Discard, lines) // however it ends, the parent is gone or wants this process to end
		close(left)
	}()
	select {
	case <-left:
	case <-s.Ended:
	}
	return s.Close()
}
