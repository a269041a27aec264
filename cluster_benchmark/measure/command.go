package measure

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// Command is a program that measures.
type Command struct {
	Path string
	Args []string
	// Abort, if set, kills the program when it ends, without a result.
	Abort context.Context
}

// Bounds of how long a process may take beside the time that it measures.
const (
	extraTime = 3 * time.Minute   // to open, drain, settle and close; then it is interrupted
	endTime   = 150 * time.Second // to end when it was interrupted; then it is killed
)

// Measure runs the program with a request. say is told each line of its progress. Errors:
// [ErrUnsupported], or why there is no result. When ctx ends the program is interrupted: what it
// measured until then is returned, and when that is nothing neither a result nor an error.
func (c Command) Measure(ctx context.Context, q Request, say func(string)) (*result.Result, error) {
	return c.measure(ctx, q, say, extraTime, endTime)
}

func (c Command) measure(ctx context.Context, q Request, say func(string), extra, end time.Duration) (*result.Result, error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	bound := result.Seconds(q.Warmup) + result.Seconds(q.Duration) + extra
	bounded, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	var answer bytes.Buffer
	process := exec.CommandContext(bounded, c.Path, c.Args...)
	process.Stdin, process.Stdout = bytes.NewReader(request), &answer
	process.Cancel = func() error { return cleanup.Interrupt(process.Process) }
	process.WaitDelay = end
	stderr, err := process.StderrPipe()
	if err != nil {
		return nil, err
	}
	before, last := result.ReadMachineTime(q.AwakeProcess), ""
	cleanup.Bind(process)
	if err = process.Start(); err == nil {
		// Goroutine: kills the process; returns at once.
		defer context.AfterFunc(cmp.Or(c.Abort, context.Background()), func() { _ = process.Process.Kill() })()
		last = listen(stderr, say) // until the process has ended
		err = process.Wait()
	}
	state := process.ProcessState
	switch line := bytes.TrimSpace(answer.Bytes()); {
	case state == nil && ctx.Err() != nil:
		return nil, nil // before it was started
	case state == nil:
		return nil, fmt.Errorf("can't be started: %w", err)
	case ctx.Err() == nil && bounded.Err() != nil:
		return nil, fmt.Errorf("did not end within %v", bound)
	case len(line) > 0:
		one, err := c.read(line, q)
		if one != nil && one.Disturbance == nil { // a program in another language leaves it to who started it
			used := state.UserTime() + state.SystemTime()
			one.SetDisturbance(result.ReadMachineTime(q.AwakeProcess).Since(before, used.Seconds(), runtime.NumCPU()))
		}
		return one, err
	case state.ExitCode() == exitRefused && !isPanic(last): // the Go runtime exits with the same code
		return nil, &refusal{last}
	case state.ExitCode() == exitInterrupted, state.ExitCode() < 0 && ctx.Err() != nil: // -1: a signal ended it
		return nil, nil
	case state.ExitCode() == exitOK:
		return nil, errors.New("ended without a result")
	}
	return nil, errors.New(cmp.Or(last, fmt.Sprint(err)))
}

// read returns the result in an answer, if it is one to this request.
func (c Command) read(line []byte, q Request) (*result.Result, error) {
	var one result.Result
	if err := json.Unmarshal(line, &one); err != nil {
		return nil, fmt.Errorf("no result but %s: %v", brief.Quote(string(line)), err)
	}
	if one.Schema != result.Schema {
		return nil, fmt.Errorf("result of schema %d, want %d", one.Schema, result.Schema)
	}
	want := q.key(one.WALBackend)
	for _, d := range setting.Dimensions {
		if got, want := d.Say(&one.Key), d.Say(&want); got != want {
			return nil, fmt.Errorf("measured with %s, want %s; build the program again", got, want)
		}
	}
	if one.Key != want || one.Profile != q.Profile || one.Round != q.Round {
		return nil, fmt.Errorf("result of %s, round %d, %+v, want %s, round %d, %+v", one.Profile, one.Round, one.Key, q.Profile, q.Round, want)
	}
	return &one, nil
}

// isPanic reports whether the Go runtime says in a line why it ended a process.
func isPanic(line string) bool {
	return strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ")
}

// listen tells the progress of a process, and returns the line that says most about why it ended:
// that of a panic, or the last one.
func listen(stderr io.Reader, say func(string)) (last string) {
	lines := bufio.NewScanner(stderr)
	for lines.Scan() {
		text := strings.TrimSpace(lines.Text())
		if progress, ok := strings.CutPrefix(text, linePrefix); ok {
			say(progress)
		} else if text != "" && !isPanic(last) {
			last = brief.Text(text)
		}
	}
	_, _ = io.Copy(io.Discard, stderr) // a line without an end is no text
	return last
}
