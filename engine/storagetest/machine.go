package storagetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// MachinePlace is the storage of one state machine.
type MachinePlace struct {
	// Open creates an empty state machine. If a engine.OnDisk used this storage before, Open
	// returns one with the state that it made durable. Required.
	Open func() (contract.StateMachine, error)
	// Close, if not nil, closes a state machine before the storage is opened again. If it is nil,
	// [Simulate] closes a state machine that is an [io.Closer].
	Close func(m contract.StateMachine) error
	// Crash, if not nil, simulates a power cut while an on-disk state machine is open. That one is
	// neither used nor closed afterwards, so Crash or a cleanup function must release its
	// goroutines and files.
	Crash func()
	// OpenOld, if not nil, is Open for an earlier version of the state machine. Only [Simulate]
	// uses it, like [Simulation].Old. Open must be able to read what that version has stored, but
	// not the other way round.
	OpenOld func() (contract.StateMachine, error)
}

// MachineConfig configures [StateMachine].
type MachineConfig struct {
	// New creates empty storage. It is called several times for each case, and registers its
	// cleanup with t. Required.
	New func(t testing.TB) MachinePlace
	// Command returns the data of command i, counted from 0. It must return the same data at each
	// call, and each command must change the state. Required.
	Command func(i int) []byte
	// State returns a description of the state: equal for equal states, and different for different
	// ones. It is called on the goroutine that calls Apply. Required.
	State func(m contract.StateMachine) (string, error)
	// Patience is how long a method may take before the test fails with its name, and skips the
	// remaining cases. Default [PatienceDefault].
	Patience time.Duration
}

// StateMachine tests a state machine. Every case is a subtest of t; the package comment lists the
// requirements. The cases for a engine.Snapshotter, a engine.OnDisk, a
// engine.BackgroundSyncer and a engine.Adopter run if it is one.
//
// Entries have no Time here, and Tick is not called. [Simulate] tests state machines that use them.
func StateMachine(t *testing.T, c MachineConfig) {
	if c.New == nil || c.Command == nil || c.State == nil {
		t.Fatal("storagetest: MachineConfig needs New, Command and State")
	}
	// Each later case might wait as long again, and the blocked call still holds its locks.
	var blocked string
	for _, group := range machineGroups() {
		t.Run(group.name, func(t *testing.T) {
			for _, one := range group.cases {
				t.Run(one.name, func(t *testing.T) {
					if blocked != "" {
						t.Skipf("%s blocks", blocked)
					}
					if why := c.runMachine(t, group.needs, one, &blocked); why != "" {
						t.Skip(why)
					}
				})
			}
		})
	}
}

type machineNeed uint8

const (
	needSnapshotter machineNeed = 1 << iota
	needOnDisk
	needPower
	needAdopter
	needBackground
)

type machineCase struct {
	name string
	run  func(s *machineRun)
}

type machineGroup struct {
	name  string
	needs machineNeed
	cases []machineCase
}

func machineGroups() []machineGroup {
	return []machineGroup{
		{"apply", 0, applyCases}, {"snapshot", needSnapshotter, snapshotCases}, {"restore", needSnapshotter, restoreCases},
		{"disk", needOnDisk, diskCases}, {"power", needOnDisk | needPower, powerCases},
		{"background", needOnDisk | needBackground, backgroundCases}, {"background power", needOnDisk | needBackground | needPower, backgroundPowerCases},
		{"adopt", needOnDisk | needAdopter, adoptCases}, {"adopt power", needOnDisk | needAdopter | needPower, adoptPowerCases},
	}
}

// runMachine runs a case, or returns why it doesn't apply. It sets blocked to the name of a method
// that did not return.
func (c MachineConfig) runMachine(t testing.TB, needs machineNeed, one machineCase, blocked *string) (why string) {
	c.Patience = cmp.Or(c.Patience, PatienceDefault)
	s := &machineRun{TB: t, config: c, blocked: blocked}
	defer s.caller.end()
	l := s.instance()
	_, snapshots := l.m.(contract.Snapshotter)
	_, onDisk := l.m.(contract.OnDisk)
	_, adopts := l.m.(contract.Adopter)
	_, background := l.m.(contract.BackgroundSyncer)
	switch {
	case needs&needSnapshotter != 0 && !snapshots:
		why = fmt.Sprintf("%T is not a Snapshotter", l.m)
	case needs&needOnDisk != 0 && !onDisk:
		why = fmt.Sprintf("%T is not OnDisk", l.m)
	case needs&needAdopter != 0 && !adopts:
		why = fmt.Sprintf("%T is not an Adopter", l.m)
	case needs&needBackground != 0 && !background:
		why = fmt.Sprintf("%T is not a BackgroundSyncer", l.m)
	case needs&needPower != 0 && l.place.Crash == nil:
		why = "MachinePlace.Crash is nil"
	default:
		if snapshots && needs != 0 {
			l.probeWriter()
		}
		one.run(s)
	}
	for _, l := range s.instances {
		if l.m != nil {
			l.close()
		}
	}
	return why
}

type machineRun struct {
	testing.TB
	config    MachineConfig
	instances []*instance
	states    []string // states of the reference after 0, 1, 2 ... commands
	reference contract.StateMachine
	idUse     *idUse // nil until [machineRun.useOfIDs] is called
	caller    caller
	blocked   *string // see [MachineConfig.runMachine]

	resetsBuffer bool // see [instance.probeWriter]
}

// idOf returns the log id of command i. There are gaps, as between the entries of a real log, and
// leaders change.
func idOf(i int) codec.LogID {
	return codec.LogID{Leader: codec.LeaderID{Term: codec.Term(1 + i/10), Node: 1}, Index: codec.Index(i + i/4 + 1)}
}

// numberOf returns how many commands are applied if the last one has the given id.
func (s *machineRun) numberOf(id codec.LogID) int {
	s.Helper()
	if id.IsZero() {
		return 0
	}
	for i := range int(min(id.Index, 1<<16)) { // more than any case applies
		if idOf(i) == id {
			return i + 1
		}
	}
	s.Fatalf("no command with the log id %v was applied", id)
	return 0
}

func (s *machineRun) entries(from, to int) []codec.Entry {
	var out []codec.Entry
	for i := from; i < to; i++ {
		out = append(out, codec.Entry{ID: idOf(i), Kind: codec.EntryNormal, Data: bytes.Clone(s.config.Command(i))})
	}
	return out
}

func resultsFor(entries []codec.Entry) []contract.Result {
	out := make([]contract.Result, len(entries))
	for i := range entries {
		out[i].LogID = entries[i].ID
	}
	return out
}

// want returns the state of the reference after n commands.
func (s *machineRun) want(n int) string {
	s.Helper()
	if s.reference == nil {
		l := s.instance()
		s.reference = l.m
		s.states = []string{l.state()}
	}
	for i := len(s.states) - 1; i < n; i++ {
		e := s.entries(i, i+1)
		if err := s.call("Apply", func() error { return s.reference.Apply(e, resultsFor(e)) }); err != nil {
			s.Fatalf("Apply of command %d: %v", i, err)
		}
		s.states = append(s.states, s.stateOf(s.reference))
	}
	return s.states[n]
}

func (s *machineRun) stateOf(m contract.StateMachine) string {
	s.Helper()
	state, err := ask(s, "MachineConfig.State", func() (string, error) { return s.config.State(m) })
	if err != nil {
		s.Fatalf("State: %v", err)
	}
	return state
}

// instance is a storage with its open state machine.
type instance struct {
	s       *machineRun
	place   MachinePlace
	m       contract.StateMachine
	n       int
	answers []string
	adopted adopted
	// renumbered gives every command another log id; see [machineRun.useOfIDs].
	renumbered bool
}

// instance creates a storage and opens it.
func (s *machineRun) instance() *instance {
	s.Helper()
	l := &instance{s: s, place: s.config.New(s.TB)}
	if l.place.Open == nil {
		s.Fatal("storagetest: MachinePlace.Open is nil, want a function that opens the state machine")
	}
	s.instances = append(s.instances, l)
	l.open()
	return l
}

func (l *instance) open() {
	l.s.Helper()
	m, err := l.place.Open()
	if err != nil || m == nil {
		l.s.Fatalf("Open returned %v, %v", m, err)
	}
	l.m = m
}

func (l *instance) close() {
	l.s.Helper()
	m := l.m
	l.m = nil
	if l.place.Close == nil {
		return
	}
	if err := l.s.call("MachinePlace.Close", func() error { return l.place.Close(m) }); err != nil {
		l.s.Fatalf("Close: %v", err)
	}
}

func (l *instance) state() string { l.s.Helper(); return l.s.stateOf(l.m) }

// apply applies the next n commands in one call. Like a node, it copies the results when Apply
// returns. Then it overwrites the entries.
func (l *instance) apply(n int) {
	l.s.Helper()
	entries := l.s.entries(l.n, l.n+n)
	for i := range entries {
		entries[i].ID = l.id(l.n + i)
	}
	results := resultsFor(entries)
	if err := l.s.call("Apply", func() error { return l.m.Apply(entries, results) }); err != nil {
		l.s.Fatalf("Apply of commands %d to %d: %v", l.n, l.n+n-1, err)
	}
	for i, e := range entries {
		if e.ID != l.id(l.n+i) {
			l.s.Fatalf("Apply changed the log id of entry %d to %v, was %v", l.n+i, e.ID, l.id(l.n+i))
		}
		if results[i].LogID != l.id(l.n+i) {
			l.s.Fatalf("Apply changed the log id of result %d to %v, was %v", l.n+i, results[i].LogID, l.id(l.n+i))
		}
		l.answers = append(l.answers, string(results[i].Data))
	}
	for i, e := range entries {
		for j := range e.Data {
			e.Data[j] ^= 0xFF
		}
		entries[i], results[i] = codec.Entry{}, contract.Result{}
	}
	l.n += n
}

func (l *instance) applyTo(n int) {
	l.s.Helper()
	for l.n < n {
		l.apply(1)
	}
}

// check compares the state with that of the reference.
func (l *instance) check() {
	l.s.Helper()
	got, want := l.state(), l.s.want(l.n)
	if got != want && l.hasOtherIDs() && l.s.useOfIDs().inState {
		want = l.twin().state()
	}
	if got != want {
		l.s.Fatalf("state after %d commands: %.200q, want %.200q", l.n, got, want)
	}
}

func (l *instance) capture() contract.SnapshotSource {
	l.s.Helper()
	source, err := ask(l.s, "Snapshot", l.m.(contract.Snapshotter).Snapshot)
	if err != nil || source == nil {
		l.s.Fatalf("Snapshot returned %v, %v", source, err)
	}
	return source
}

func (s *machineRun) written(source contract.SnapshotSource) []byte {
	s.Helper()
	var buf bytes.Buffer
	n, err := s.writeTo(source, &buf)
	if err = errors.Join(err, s.closeSource(source)); err != nil {
		s.Fatalf("WriteTo and Close: %v", err)
	}
	s.checkCount(n, buf.Len())
	return buf.Bytes()
}

// restore restores a written state with n commands.
func (l *instance) restore(state []byte, n int) {
	l.s.Helper()
	l.restoreFrom(bytes.NewReader(state), n)
}

func (l *instance) restoreFrom(r io.Reader, n int) {
	l.s.Helper()
	if err := l.tryRestore(r); err != nil {
		l.s.Fatalf("Restore: %v", err)
	}
	l.n, l.adopted = n, adopted{}
}
