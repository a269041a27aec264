package pipeline

import (
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec/contract"
)

// Try checks, after everything pushed before, whether the state machine can read the state from
// open, and calls done with the result. open is called on the applier's goroutine.
//
// A [contract.StateChecker] does this on a goroutine from run. Any other state machine in memory
// really loads the state: keep first saves the current one and returns a function that opens it,
// from which it is restored afterwards. Nothing is applied meanwhile. The node stops if the old
// state can't be restored, or after a panic, because the state machine may still hold a lock.
//
// A state machine on disk isn't tested: after a crash it could hold a state that doesn't match the
// log.
func (a *Applier) Try(open func() (io.ReadCloser, error), run func(func()), keep func(SnapshotSource) (func() (io.ReadCloser, error), error), done func(error)) {
	a.addItem(applyItem{callback: func(failure error) error {
		if failure != nil {
			done(failure)
			return nil
		}
		if sm, ok := a.sm.(contract.StateChecker); ok {
			at := a.state.base.ID.Index
			r, err := open()
			if err != nil {
				done(err)
				return nil
			}
			run(func() { done(readWhole("CheckState", at, r, sm.CheckState)) })
			return nil
		}
		if _, onDisk := a.sm.(OnDisk); onDisk {
			done(nil)
			return nil
		}
		ended := make(chan struct{})
		a.trial.Store(&ended)
		a.trials.Add(1)
		refusal, failure := a.try(open, keep)
		if failure == nil {
			a.trial.Store(nil)
			close(ended)
		}
		done(errors.Join(refusal, failure))
		return failure
	}})
}

// try returns why the state machine refuses a state, and, separately, why its own state could not
// be restored afterwards.
func (a *Applier) try(open func() (io.ReadCloser, error), keep func(SnapshotSource) (func() (io.ReadCloser, error), error)) (refusal, failure error) {
	c, err := a.capture()
	if err != nil {
		return err, nil
	}
	c.Sessions.Release()
	own, err := keep(c.Source)
	if err != nil {
		return fmt.Errorf("saving the current state before the trial: %w", err), nil
	}
	id := a.state.base.ID
	refusal = restoreState(a.sm, id, thisLog, open)
	var failed *contract.StateMachineError
	// After a panic the state machine may still hold a lock, so another Restore could hang.
	if errors.As(refusal, &failed) && failed.Stack != "" {
		return nil, refusal
	}
	// Restore the old state after a refusal too, since the failed Restore may have changed a part
	// of it.
	if err := restoreState(a.sm, id, thisLog, own); err != nil {
		failure = fmt.Errorf("restoring the state from before the trial: %w", err)
	}
	return refusal, failure
}

// Trial returns nil, unless the state machine may hold a state that [Applier.Try] only tests. Nothing
// is applied meanwhile. The channel is closed once its own state is back, which it never is if the
// node stops instead.
func (a *Applier) Trial() <-chan struct{} {
	if ended := a.trial.Load(); ended != nil {
		return *ended
	}
	return nil
}

// Trials returns how many trials have begun. It rises after [Applier.Trial] has changed, and before the
// state does.
func (a *Applier) Trials() uint64 { return a.trials.Load() }
