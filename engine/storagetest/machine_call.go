package storagetest

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// caller calls a case's state machines on one other goroutine, so that the case can name a method
// that never returns.
//
// Owner: the case's goroutine.
type caller struct {
	calls chan func() // nil until the first call
}

// call calls a method of a state machine. It fails the case if the method blocks or panics.
func (s *machineRun) call(method string, fn func() error) error {
	s.Helper()
	if s.caller.calls == nil {
		calls := make(chan func())
		s.caller.calls = calls
		// Goroutine: calls the state machines of one case; ends with it, unless a method blocks.
		go func() {
			for call := range calls {
				call()
			}
		}()
	}
	done := make(chan outcome, 1)
	s.caller.calls <- func() { runCall(method, fn, done) }
	return s.await(method, done)
}

func (c *caller) end() {
	if c.calls != nil {
		close(c.calls)
	}
}

// outcome says how a call ended.
type outcome struct {
	err     error // the method's own error
	aborted error // why it did not return
}

func runCall(method string, fn func() error, done chan<- outcome) {
	o := outcome{aborted: fmt.Errorf("%s ended its goroutine", method)}
	defer func() { done <- o }()
	o.aborted = pipeline.Guard(method, 0, 0, func() error {
		o.err = fn()
		return nil
	})
}

// await returns the error of a running call.
func (s *machineRun) await(method string, done <-chan outcome) error {
	s.Helper()
	timer := time.NewTimer(s.config.Patience)
	defer timer.Stop()
	var o outcome
	select {
	case o = <-done:
	case <-timer.C:
		if len(done) == 0 { // this goroutine may have been delayed
			*s.blocked = method
			s.Fatalf("%s did not return within %v. No method may wait for a captured state to be written or closed, "+
				"as with a lock that Snapshot takes and Close releases. If it is only slow, set MachineConfig.Patience", method, s.config.Patience)
		}
		o = <-done
	}
	if failure, ok := o.aborted.(*contract.StateMachineError); ok {
		s.Fatalf("%s: %v\n%s", method, failure.Cause, failure.Stack)
	} else if o.aborted != nil {
		s.Fatal(o.aborted)
	}
	return o.err
}

// ask is [machineRun.call] for a method with a result.
func ask[T any](s *machineRun, method string, fn func() (T, error)) (T, error) {
	s.Helper()
	var v T
	err := s.call(method, func() (err error) {
		v, err = fn()
		return err
	})
	return v, err
}

func (s *machineRun) writeTo(source contract.SnapshotSource, w io.Writer) (int64, error) {
	s.Helper()
	return ask(s, "WriteTo", func() (int64, error) { return source.WriteTo(s.writer(w)) })
}

// writer returns what a source writes to in order to reach w.
func (s *machineRun) writer(w io.Writer) io.Writer {
	if s.resetsBuffer {
		return pipeline.Private{Writer: w}
	}
	return w
}

// probeWriter finds out which kind of writer the state machine needs, as a node does at its start. The
// cases report any other error.
func (l *instance) probeWriter() {
	l.s.Helper()
	source := l.capture()
	_, err := l.s.writeTo(source, io.Discard)
	l.s.resetsBuffer = errors.Is(err, pipeline.ErrBufferReset)
	_ = l.s.closeSource(source)
}

func (s *machineRun) closeSource(source contract.SnapshotSource) error {
	s.Helper()
	return s.call("Close of a snapshot", source.Close)
}

func (l *instance) tryRestore(r io.Reader) error {
	l.s.Helper()
	return l.s.call("Restore", func() error { return l.m.(contract.Snapshotter).Restore(r) })
}

func (l *instance) tryAdopt(r io.Reader, at codec.LogID) error {
	l.s.Helper()
	return l.s.call("Adopt", func() error { return l.m.(contract.Adopter).Adopt(r, at) })
}

// checkCount fails the case unless WriteTo returned the number of bytes that it wrote.
func (s *machineRun) checkCount(reported int64, written int) {
	s.Helper()
	if reported != int64(written) {
		s.Fatalf("WriteTo returned %d, but wrote %d bytes; it must flush its buffers, and count what the writer got", reported, written)
	}
}
