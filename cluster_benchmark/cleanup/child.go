package cleanup

import (
	"bytes"
	"os/exec"
	"strings"
	"sync"
)

// Child is a process whose end is awaited and whose output is kept.
type Child struct {
	*exec.Cmd
	ended  chan struct{}
	err    error  // since then
	reason string // the same
}

// Watch starts a process after [Bind], unless it is detached.
// Its standard error goes to output, and so does its standard output if the caller has not taken
// it.
func Watch(process *exec.Cmd, output *Output) (*Child, error) {
	process.Stderr = output
	if process.Stdout == nil {
		process.Stdout = output
	}
	if process.SysProcAttr == nil {
		Bind(process)
	}
	if err := process.Start(); err != nil {
		return nil, err
	}
	c := &Child{Cmd: process, ended: make(chan struct{})}
	// Goroutine: waits for the process; ends when the process exits.
	go func() {
		c.err = process.Wait()
		c.reason = output.reason()
		close(c.ended)
	}()
	return c, nil
}

// Ended is closed when the process has ended.
func (c *Child) Ended() <-chan struct{} { return c.ended }

// Runs reports whether the process runs.
func (c *Child) Runs() bool {
	select {
	case <-c.ended:
		return false
	default:
		return true
	}
}

// Err waits until the process has ended, and returns nil for exit code 0, else an [exec.ExitError].
func (c *Child) Err() error {
	<-c.ended
	return c.err
}

// Reason waits until the process has ended, and returns its output from a panic on, or its last
// line.
func (c *Child) Reason() string {
	<-c.ended
	return c.reason
}

// Bounds of the kept output, in bytes.
const (
	outputMax = 64 << 10
	wordsMax  = 2000
)

// Output keeps the end of the output of processes.
type Output struct {
	// Count has up to two texts to be counted.
	Count []string

	mu      sync.Mutex // several processes may write while others read
	kept    []byte
	counted [2]int
}

// Write implements [io.Writer].
func (o *Output) Write(data []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, data...)
	for i, text := range o.Count {
		news := o.kept[max(0, len(o.kept)-len(data)-len(text)+1):] // it may come in two parts
		o.counted[i] += bytes.Count(news, []byte(text))
	}
	if extra := len(o.kept) - outputMax; extra > outputMax {
		o.kept = append(o.kept[:0], o.kept[extra:]...)
	}
	return len(data), nil
}

// Times returns how often the processes have written a text of Count.
func (o *Output) Times(i int) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.counted[i]
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.kept[max(0, len(o.kept)-outputMax):])
}

// reason returns the output from a panic on, or the last line.
func (o *Output) reason() string {
	text := "\n" + strings.TrimSpace(o.String())
	if at := max(strings.LastIndex(text, "\npanic: "), strings.LastIndex(text, "\nfatal error: ")); at >= 0 {
		return text[at+1 : min(len(text), at+1+wordsMax)]
	}
	return text[strings.LastIndex(text, "\n")+1:]
}
