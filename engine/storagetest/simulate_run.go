package storagetest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/simulation"
	"github.com/millrace/millrace/pipeline"
)

// clusters simulates clusters of the user's state machine, and shrinks a failing run.
type clusters struct {
	t        *testing.T
	config   *Simulation
	tested   simulation.Tested
	realTime bool // runs don't use package synctest
	// hung is the error of a run that did not end. No run follows it, since each would take as
	// long.
	hung atomic.Pointer[error]
}

// chooseTime opens and closes one state machine, and chooses real time if that one runs goroutines.
// Without a way to close it, they would pile up; the first run in virtual time reports them.
func (c *clusters) chooseTime() error {
	c.realTime = c.config.RealTime
	return c.watch(func(w *watchedWork) error {
		scope := &runScope{TB: c.t}
		defer scope.end()
		place := MachinePlace{Open: func() (contract.StateMachine, error) { return c.config.New(), nil }}
		if c.config.Storage != nil {
			place = c.config.Storage(scope)
		}
		if place.Open == nil {
			return errors.New("MachinePlace.Open is nil")
		}
		m, err := place.Open()
		if err != nil {
			return err
		}
		c.tested.Oldest = pipeline.VersionsOf(m).Oldest
		invalid := pipeline.VersionsOf(m).Validate(m)
		if place.OpenOld != nil && c.config.Old != nil {
			invalid = errors.New("both Simulation.Old and MachinePlace.OpenOld are set, want one of them")
		}
		closer, isCloser := m.(io.Closer)
		if place.Close == nil && !isCloser {
			return invalid
		}
		if hasOthers := len(w.stacks()) > 1; hasOthers {
			c.realTime = true
		}
		if place.Close != nil {
			return errors.Join(invalid, place.Close(m))
		}
		return errors.Join(invalid, closer.Close())
	})
}

// run runs one cluster. In virtual time it does so in a bubble, where sleeping sets the time of
// time.Now, and every tenth seed runs again, with time.Now fixed at a day after the end of the
// first run. The answers must be the same.
func (c *clusters) run(seed uint64, tested simulation.Tested) error {
	return c.watch(func(w *watchedWork) (err error) {
		if c.realTime {
			return c.runOnce(w, seed, tested).Err
		}
		defer func() {
			if p := recover(); p != nil && err == nil { // by synctest.Test
				err = w.blocked(p)
			}
		}()
		synctest.Test(c.t, func(*testing.T) {
			first := c.runOnce(w, seed, tested)
			if err = first.Err; err == nil && seed%10 == 1 {
				time.Sleep(24 * time.Hour)
				tested.Before = &first
				err = c.runOnce(w, seed, tested).Err
			}
		})
		return err
	})
}

func (c *clusters) runOnce(w *watchedWork, seed uint64, tested simulation.Tested) simulation.Result {
	scope := &runScope{TB: c.t}
	defer scope.end()
	tested.Clock = func(now time.Time) {
		w.calls.Add(1)
		if !c.realTime {
			time.Sleep(time.Until(now))
		}
	}
	if c.config.Storage != nil {
		tested.Storage = func() simulation.Storage {
			p := c.config.Storage(scope)
			return simulation.Storage{Open: p.Open, OpenOld: p.OpenOld, Close: p.Close, Crash: p.Crash}
		}
	}
	return simulation.Run(simulation.Options{Seed: seed, Tested: &tested})
}

// watchedWork is work that calls the user's code, and may therefore hang.
type watchedWork struct {
	label string       // marks its goroutine in profiles, and all goroutines started from there
	calls atomic.Int64 // counts the calls of the user's code
}

// watch returns the error of work, or an error with its stacks once it has made no call for the
// timeout.
func (c *clusters) watch(work func(*watchedWork) error) error {
	if err := c.hung.Load(); err != nil {
		return *err
	}
	w, done := &watchedWork{label: rand.Text()}, make(chan error, 1)
	// Goroutine: does the work; ends with it, unless the state machine hangs, which fails the test.
	go pprof.Do(context.Background(), pprof.Labels("storagetest", w.label), func(context.Context) {
		err := errors.New("the test's own code has ended the run's goroutine, as t.Fatal does")
		defer func() { done <- err }()
		err = work(w)
	})
	timeout := c.config.Timeout
	if timeout <= 0 {
		timeout = time.Minute
	}
	const checks = 10 // a pause of the whole process counts as only one
	check := time.NewTicker(cmp.Or(timeout/checks, 1))
	defer check.Stop()
	for calls, idle := int64(0), 0; idle < checks; {
		select {
		case err := <-done:
			return err
		case <-check.C:
			idle++
			if now := w.calls.Load(); now != calls {
				calls, idle = now, 0
			}
		}
	}
	err := fmt.Errorf("the state machine hangs: a call has not returned within Simulation.Timeout, %v. %s\n\n%s",
		timeout, adviceOnHangs, strings.Join(w.stacks(), "\n\n"))
	c.hung.Store(&err)
	return err
}

const adviceOnHangs = "No method may wait until a snapshot is written or closed. A state machine with goroutines must implement io.Closer, " +
	"and needs Simulation.RealTime if it starts them after it was opened."

// blocked returns the error for a bubble in which all goroutines wait for ever. p is the panic of
// [synctest.Test].
func (w *watchedWork) blocked(p any) error {
	var others []string
	what := "left a goroutine behind"
	for _, stack := range w.stacks() {
		if strings.Contains(stack, "simulation.Run") {
			what = "hangs"
		}
		if !strings.Contains(stack, "(*watchedWork).stacks") {
			others = append(others, stack)
		}
	}
	return fmt.Errorf("the state machine %s: %v. %s\n\n%s", what, p, adviceOnHangs, strings.Join(others, "\n\n"))
}

// stacks returns the different stacks of the work's goroutine and of all that descend from it.
func (w *watchedWork) stacks() (stacks []string) {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a builder accepts everything
	for record := range strings.SplitSeq(profile.String(), "\n\n") {
		if _, stack, ours := strings.Cut(record, fmt.Sprintf("%q}\n", w.label)); ours {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// runScope is a test whose directories and cleanup functions last for one run. Otherwise the files
// and the crashed databases of thousands of nodes would remain until the end of the test.
//
// Owner: the run's goroutine.
type runScope struct {
	testing.TB
	cleanups []func()
}

// Cleanup implements [testing.TB].
func (s *runScope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// TempDir implements [testing.TB].
func (s *runScope) TempDir() string {
	dir, err := os.MkdirTemp("", "storagetest")
	if err != nil {
		s.Fatalf("TempDir: %v", err)
	}
	s.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			s.Errorf("removing a TempDir: %v", err)
		}
	})
	return dir
}

func (s *runScope) end() {
	for n := len(s.cleanups); n > 0; n = len(s.cleanups) {
		last := s.cleanups[n-1]
		s.cleanups = s.cleanups[:n-1]
		last()
	}
}
