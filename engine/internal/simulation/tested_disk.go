package simulation

import (
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Storage is where a node keeps a tested state machine. storagetest.MachinePlace documents the
// functions; only Open is required.
type Storage struct {
	Open, OpenOld func() (contract.StateMachine, error)
	Close         func(contract.StateMachine) error
	Crash         func()
}

// position is how far a subject has come. The user's state machine does not get every entry that
// the node applies (see [Tested].Only), so the two may end with different entries.
type position struct {
	steps   int         // the number of steps that the state includes
	applied codec.LogID // the last entry that the node has applied
	told    codec.LogID // the last entry that the user's state machine was given
}

// storage returns new, empty storage.
func (t *trial) storage() *Storage {
	if t.Storage != nil {
		s := t.Storage()
		return &s
	}
	return &Storage{Open: func() (contract.StateMachine, error) { return t.New(), nil }}
}

// stateMachine returns the tested state machine in a node's current life.
func (t *trial) stateMachine(n *node) contract.StateMachine {
	if n.subject == nil || n.subject.life != n.life {
		n.subject.close(false) // its node may have failed to start
		n.subject = t.open(n, n.subject)
	}
	if _, background := n.subject.tested.(contract.BackgroundSyncer); background && n.subject.keepsDisk {
		return backgroundSubject{diskSubject{n.subject}}
	}
	if n.subject.keepsDisk {
		return diskSubject{n.subject}
	}
	return n.subject
}

// open opens a node's state machine. before is that of its previous life, or nil.
func (t *trial) open(n *node, before *subject) *subject {
	x := &subject{machine: &n.machine, t: t, life: n.life, name: fmt.Sprintf("node %d", n.id)}
	upgraded := false // the old version need not read the files of the new one
	if before != nil && before.keepsDisk {
		x.storage, x.synced, x.crashed = before.storage, before.synced, before.crashed
		x.position, x.origins = before.position, slices.Clone(before.origins) // until Applied says what is left of it
		upgraded = !before.old
	} else {
		x.storage = t.storage()
	}
	open, hasOld := x.storage.Open, x.storage.OpenOld != nil || t.Old != nil
	if hasOld && !t.NoOld && !upgraded && n.versionNeeded == 0 && n.rng.IntN(2) == 0 {
		if t.Old != nil { // it knows nothing of the storage
			x.storage = &Storage{OpenOld: func() (contract.StateMachine, error) { return t.Old(), nil }}
		}
		x.name, x.old, open = x.name+" (old version)", true, x.storage.OpenOld
	}
	if t.Before != nil {
		x.name += " (repeated with a later time.Now)"
	}
	x.open(open)
	_, onDisk := x.tested.(contract.OnDisk)
	x.keepsDisk = onDisk && t.Storage != nil && !t.StartEmpty && (!x.old || t.Old == nil)
	return x
}

func (x *subject) open(open func() (contract.StateMachine, error)) {
	method := "Open"
	if x.t.Storage == nil {
		method = "New"
	}
	_ = x.call(method, 0, func() error { // an error ends the run
		m, err := open()
		if err == nil {
			x.tested = m
		}
		return err
	})
	x.closed = x.tested == nil
}

// close ends the life of a state machine, if there is one. It crashes only if its storage can
// simulate that. Errors end the run.
func (x *subject) close(crashes bool) {
	if x == nil || x.closed {
		return
	}
	for len(x.sources) > 0 {
		_ = x.sources[0].Close()
	}
	losesPower := crashes && x.keepsDisk && x.storage.Crash != nil
	if !losesPower {
		_ = x.awaitSync() // a node does so before the program closes its database
	}
	closer, isCloser := x.tested.(io.Closer)
	switch {
	case losesPower:
		x.crashed = true
		_ = x.call("Crash", 0, func() error {
			x.storage.Crash()
			return nil
		})
	case x.storage.Close != nil:
		_ = x.call("Close", 0, func() error { return x.storage.Close(x.tested) })
	case isCloser:
		_ = x.call("Close", 0, closer.Close)
	}
	x.closed = true
}

// close closes all state machines at the end of a run.
func (t *trial) close() {
	for _, n := range t.s.nodes {
		n.subject.close(false)
	}
}

// checkSync calls Sync if the user's state machine has it, and checks the result. restored says
// that Restore was the call before.
func (x *subject) checkSync(restored bool) error {
	disk, ok := x.tested.(contract.OnDisk)
	if !ok {
		return nil
	}
	var got codec.LogID
	err := x.call("Sync", 0, func() (err error) {
		got, err = disk.Sync()
		return err
	})
	if err != nil {
		return err
	}
	if got == x.told {
		x.synced = x.position
		return nil
	}
	finding := FindingSyncedID
	if restored {
		finding = FindingRestoredID
	} else if x.tickedLast {
		finding = FindingTickID
	}
	return x.breaks(finding, x.steps, "Sync returns %s, want %s", x.t.describe(got), x.t.describe(x.told))
}

// breaks ends the run with a finding about the state after the given number of steps.
func (x *subject) breaks(finding Finding, steps int, format string, args ...any) error {
	what := &reply{x, x.t.now(), fmt.Sprintf(format, args...)}
	x.t.found(&TestedError{Finding: finding}, steps, what.String(), x)
	return errDown
}

// stepsUpTo returns the number of steps up to an entry, or 0 if the entry is no step.
func (t *trial) stepsUpTo(id codec.LogID) int {
	return 1 + slices.IndexFunc(t.steps, func(s step) bool { return s.id == id })
}

// describe names an entry in the history.
func (t *trial) describe(id codec.LogID) string {
	if steps := t.stepsUpTo(id); steps > 0 {
		return fmt.Sprintf("the ID of command %d", steps)
	}
	if id.IsZero() {
		return "the zero ID"
	}
	return fmt.Sprintf("%v, which is the ID of no command", id)
}

// diskSubject is a subject whose node treats it as a [contract.OnDisk].
type diskSubject struct{ *subject }

// Sync implements [contract.OnDisk].
func (x diskSubject) Sync() (codec.LogID, error) { return x.applied, x.checkSync(false) }

// backgroundSubject is a subject whose node treats it as a [contract.BackgroundSyncer].
type backgroundSubject struct{ diskSubject }

// startedSync is a call of the user's StartSync.
type startedSync struct {
	position
	wait func() (codec.LogID, error)
}

// StartSync implements [contract.BackgroundSyncer].
func (x backgroundSubject) StartSync() (func() (codec.LogID, error), error) {
	started := &startedSync{position: x.position}
	err := x.call("StartSync", 0, func() (err error) {
		started.wait, err = x.tested.(contract.BackgroundSyncer).StartSync()
		return err
	})
	if err != nil {
		return nil, err
	}
	x.started = started
	return func() (codec.LogID, error) { return started.applied, x.awaitSync() }, nil
}

// awaitSync waits for the user's sync in the background, if there is one, and checks the result.
func (x *subject) awaitSync() error {
	started := x.started
	if started == nil {
		return nil
	}
	x.started = nil
	var got codec.LogID
	err := x.call("StartSync", 0, func() (err error) {
		got, err = started.wait()
		return err
	})
	switch steps := x.t.stepsUpTo(got); {
	case err != nil:
		return err
	case got == started.told:
		x.synced = started.position
	case started.steps < steps && steps <= x.steps:
		x.synced = position{steps, got, got}
	default:
		return x.breaks(FindingSyncedID, x.steps, "the function from StartSync returns %s, want %s or a later one",
			x.t.describe(got), x.t.describe(started.told))
	}
	return nil
}

// Restore implements [contract.Snapshotter]. The power often fails right afterwards, since the next
// Apply would hide a state that was not stored.
func (x diskSubject) Restore(r io.Reader) error {
	if n := x.n; n.rng.IntN(3) == 0 {
		n.s.after(0, func() {
			if n.life == x.life && n.up {
				n.crash(n.rng, false)
				n.startLater()
			}
		})
	}
	return x.subject.Restore(r)
}

// Applied implements [contract.OnDisk]. It also sets the simulator's own state to the entry that
// the user's state machine has kept.
func (x diskSubject) Applied() (codec.LogID, error) {
	var kept codec.LogID
	err := x.call("Applied", 0, func() (err error) {
		kept, err = x.tested.(contract.OnDisk).Applied()
		return err
	})
	if err != nil {
		return kept, err
	}
	reached, how := x.steps, "starts"
	if x.crashed {
		how, x.crashed = "starts after a power cut", false
	}
	switch steps := x.t.stepsUpTo(kept); {
	case kept == x.synced.told:
		x.position = x.synced
	case (steps == 0 && !kept.IsZero()) || steps > reached:
		return kept, x.breaks(FindingUnknownID, reached, "%s, and Applied returns %s", how, x.t.describe(kept))
	case steps <= x.synced.steps:
		return kept, x.breaks(FindingLostSync, reached, "%s, and Applied returns %s, although Sync had returned %s",
			how, x.t.describe(kept), x.t.describe(x.synced.told))
	default:
		x.position = position{steps, kept, kept}
	}
	if reached > 0 {
		text := fmt.Sprintf("%s %s, and Applied returns %s", x.name, how, x.t.describe(kept))
		x.origins = append(x.origins, stateOrigin{after: reached, shown: reached, text: text})
	}
	x.synced = x.position
	x.resume(x.t.s.check.stateAt(x.applied.Index))
	x.digests()
	return x.applied, nil
}
