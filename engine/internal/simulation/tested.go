package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// Tested is a user's state machine, which package storagetest runs in a small cluster. Every node
// gives it the commands of the clients, and must answer them as the others do.
type Tested struct {
	// New returns one in its first state. Old, unless nil, returns one of an earlier version; a
	// node runs either until it starts again.
	New, Old func() contract.StateMachine
	// Oldest is the oldest version of the new state machine.
	Oldest codec.RuleVersion
	// Storage, unless nil, replaces New. It returns empty storage, in which a
	// [contract.OnDisk] keeps its state when its node restarts. With StartEmpty, each life of a
	// node gets new storage instead, and the node treats the state machine like one in memory.
	Storage    func() Storage
	StartEmpty bool
	// NoOld lets all nodes run the new version. NoTicks keeps all ticks from the state machine.
	NoOld, NoTicks bool
	// Command draws a command.
	Command func(r *rand.Rand) []byte
	// Clock is told the virtual time before each call of the user's code.
	Clock func(now time.Time)
	// NoSnapshots lets nodes take no snapshots. WrittenAtOnce lets them write each before they
	// apply another entry.
	NoSnapshots, WrittenAtOnce bool
	// OneByOne gives Apply one entry at a time.
	OneByOne bool
	// Only, unless nil, has the numbers of the commands that reach the state machine. The others go
	// through the log alone, so that all else happens as before.
	Only map[uint64]bool
	// Before, unless nil, is the result of a successful run with the same options. This run gets
	// the same commands, and must give the same answers although time.Now is later.
	Before *Result
}

// trial is a run's record of the tested state machine.
//
// Owner: the run.
type trial struct {
	*Tested
	s     *run
	rng   *rand.Rand
	steps []step   // commands in the order of the log
	saved []*saved // snapshots by number
}

// step is a command, with the first answer to it, and the first digest of the state after it.
type step struct {
	id             codec.LogID
	number         uint64
	at             time.Time
	text           string
	answer, digest *reply
}

type reply struct {
	by   *subject
	at   time.Time
	text string
}

// subject is the tested state machine in one life of a node. It wraps the simulator's own, and a
// snapshot holds both.
type subject struct {
	*machine
	t      *trial
	life   int
	name   string
	tested contract.StateMachine
	position
	tickedLast bool          // told is a tick that it was given in this life
	origins    []stateOrigin // snapshots and restarts through which the state came
	sources    []*saved      // that are not closed yet

	storage   *Storage
	old       bool         // it is the old version
	keepsDisk bool         // its next life opens the same storage
	synced    position     // what must be durable there
	started   *startedSync // nil unless the node has yet to wait for it
	// closed says that the user's code must not be called again: it was closed, has crashed, or has
	// panicked and may still hold a lock.
	closed  bool
	crashed bool // its storage has lost power since Applied was last called
}

// stateOrigin is a line of the history about a snapshot that a node loaded, or a restart.
type stateOrigin struct {
	after, shown int // the number of steps that it follows, and that it refers to
	text         string
}

func (t *trial) now() time.Time { return time.UnixMilli(daybreak).UTC().Add(time.Duration(t.s.now)) }

// timeOfDay shows a time in the history.
func timeOfDay(t time.Time) string { return t.Format("15:04:05.000") }

// call calls the user's code. An error or panic there ends the run.
func (x *subject) call(method string, steps int, fn func() error) error {
	if x.closed {
		return errDown
	}
	x.t.Clock(x.t.now())
	err := pipeline.Guard(method, 0, 0, fn)
	if failed, ok := errors.AsType[*contract.StateMachineError](err); ok {
		x.closed = failed.Stack != ""
		x.t.found(&TestedError{Call: method}, x.steps+steps, fmt.Sprintf("      %s, at %s: %v\n%s", x.name, timeOfDay(x.t.now()), failed.Cause, usersFrames(failed.Stack)), x)
	}
	return err
}

// usersFrames returns the part of a panic's stack trace that is the user's.
func usersFrames(stack string) string {
	_, stack, _ = strings.Cut(stack, "\npanic(")
	_, stack, _ = strings.Cut(stack, "\n\t")
	_, stack, _ = strings.Cut(stack, "\n")
	stack, _, found := strings.Cut(stack, "github.com/millrace/millrace/engine/internal/simulation.(*s")
	if !found {
		return ""
	}
	return stack
}

func (t *trial) hides(number uint64) bool { return t.Only != nil && !t.Only[number] }

// step records the step at position after, unless another node has applied it before. A repeated
// run that applies something else is given up: its snapshots may contain the time and differ in
// length, which changes how long they take to send.
func (t *trial) step(after int, id codec.LogID, number uint64, at time.Time, command []byte) {
	if after == len(t.steps) {
		text := fmt.Sprintf("%.200s", command)
		if strings.ContainsFunc(text, func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }) {
			text = fmt.Sprintf("%.100q", command)
		}
		t.steps = append(t.steps, step{id: id, number: number, at: at, text: text})
	}
	if s := &t.steps[after]; s.id != id || s.number != number || !s.at.Equal(at) {
		t.s.abandoned = LimitRepetition
	}
}

// Tick implements [contract.Ticker].
func (x *subject) Tick(e codec.Entry) error {
	number := math.MaxUint64 - uint64(e.ID.Index) // no command has it
	x.applied = e.ID
	if x.t.hides(number) || x.t.NoTicks {
		return x.machine.Tick(e)
	}
	x.t.step(x.steps, e.ID, number, e.Time, []byte("(tick)"))
	if m, ok := x.tested.(contract.Ticker); ok { // the other version may be none
		if err := x.call("Tick", 1, func() error { return m.Tick(e) }); err != nil {
			return err
		}
		x.told, x.tickedLast = e.ID, true
	}
	x.steps++
	x.digests()
	return x.machine.Tick(e)
}

// Apply implements [contract.StateMachine].
func (x *subject) Apply(entries []codec.Entry, results []contract.Result) error {
	var own []codec.Entry
	for _, e := range entries {
		number := binary.LittleEndian.Uint64(e.Data)
		if x.t.hides(number) {
			continue
		}
		e.Data = bytes.Clone(e.Data[8:])
		x.t.step(x.steps+len(own), e.ID, number, e.Time, e.Data)
		own = append(own, e)
	}
	for len(own) > 0 {
		n := len(own)
		if x.t.OneByOne {
			n = 1
		}
		if err := x.apply(own[:n]); err != nil {
			return err
		}
		own = own[n:]
	}
	x.applied = entries[len(entries)-1].ID
	return x.machine.Apply(entries, results)
}

func (x *subject) apply(entries []codec.Entry) error {
	answers := make([]contract.Result, len(entries))
	for i := range entries {
		answers[i].LogID = entries[i].ID
	}
	x.told, x.tickedLast = entries[len(entries)-1].ID, false
	if err := x.call("Apply", len(entries), func() error { return x.tested.Apply(entries, answers) }); err != nil {
		return err
	}
	for i := range answers {
		x.steps++
		x.says(&x.t.steps[x.steps-1].answer, fmt.Sprintf("%q", answers[i].Data))
	}
	x.digests()
	return nil
}

func (x *subject) digests() {
	if d, ok := x.tested.(contract.Digester); ok && x.steps > 0 && !x.closed {
		x.says(&x.t.steps[x.steps-1].digest, fmt.Sprintf("digest %d", d.Digest()))
	}
}

// says compares what the state machine says after its last step with what the first one said there.
func (x *subject) says(first **reply, text string) {
	mine := &reply{x, x.t.now(), text}
	if *first == nil {
		*first = mine
	}
	if (*first).text != text {
		x.t.found(&TestedError{}, x.steps, (*first).String()+mine.String(), (*first).by, x)
	}
}

// String returns a line of the history.
func (r *reply) String() string {
	return fmt.Sprintf("      %s, at %s: %s\n", r.by.name, timeOfDay(r.at), r.text)
}

// Snapshot implements [contract.Snapshotter].
func (x *subject) Snapshot() (contract.SnapshotSource, error) {
	s := &saved{by: x, position: x.position, origins: x.origins}
	for _, v := range []uint64{uint64(x.index), x.hash, uint64(len(x.t.saved))} {
		s.bytes = binary.LittleEndian.AppendUint64(s.bytes, v)
	}
	x.t.saved = append(x.t.saved, s)
	err := x.call("Snapshot", 0, func() (err error) {
		s.state, err = x.tested.(contract.Snapshotter).Snapshot()
		return err
	})
	if err != nil {
		return nil, err
	}
	x.sources = append(x.sources, s)
	if x.t.WrittenAtOnce {
		err = s.write()
	}
	if err == nil && !x.keepsDisk { // its node never calls Sync, but a real one does
		err = x.checkSync(false)
	}
	return s, err
}

// saved is a snapshot.
type saved struct {
	by *subject
	position
	written int // steps that its node had applied when it was written
	origins []stateOrigin
	state   contract.SnapshotSource
	bytes   []byte // the simulator's own state, the snapshot's number and, once it is written, the user's state
}

const savedHeader = 24

func (s *saved) write() error {
	s.written = s.by.steps
	b := bytes.NewBuffer(s.bytes)
	err := s.by.call("WriteTo", 0, func() error {
		n, err := s.state.WriteTo(b)
		if written := int64(b.Len() - len(s.bytes)); err == nil && n > written {
			return fmt.Errorf("it returned %d, but wrote %d bytes; it must flush its buffers, and count what the writer got", n, written)
		}
		return err
	})
	s.bytes = b.Bytes()
	return err
}

// WriteTo implements [contract.SnapshotSource].
func (s *saved) WriteTo(w io.Writer) (int64, error) {
	if !s.by.t.WrittenAtOnce {
		if err := s.write(); err != nil {
			return 0, err
		}
	}
	n, err := w.Write(s.bytes)
	return int64(n), err
}

// Close implements [contract.SnapshotSource].
func (s *saved) Close() error {
	i := slices.Index(s.by.sources, s)
	if i < 0 {
		return nil // it was closed with its state machine
	}
	s.by.sources = slices.Delete(s.by.sources, i, i+1)
	return s.by.call("Close of a snapshot", 0, func() error { return s.state.Close() })
}

// Restore implements [contract.Snapshotter].
func (x *subject) Restore(r io.Reader) error {
	head := make([]byte, savedHeader)
	if _, err := io.ReadFull(r, head); err != nil {
		return err
	}
	from := x.t.saved[binary.LittleEndian.Uint64(head[16:])]
	x.loads(from)
	if err := x.call("Restore", 0, func() error { return x.tested.(contract.Snapshotter).Restore(r) }); err != nil {
		return err
	}
	if err := x.checkSync(true); err != nil {
		return err
	}
	x.digests()
	own := source{codec.Index(binary.LittleEndian.Uint64(head)), binary.LittleEndian.Uint64(head[8:])}
	return x.machine.Restore(bytes.NewReader(own.bytes()))
}

// loads records where the state comes from, unless both states are the first.
func (x *subject) loads(from *saved) {
	had := x.steps
	x.position, x.tickedLast = from.position, false
	if had == 0 && from.written == 0 {
		return
	}
	text := fmt.Sprintf("%s loads the snapshot that %s took here", x.name, from.by.name)
	if from.written > from.steps {
		text += fmt.Sprintf(" and wrote after command %d", from.written)
	}
	if had > 0 {
		text += fmt.Sprintf(", in place of its state after command %d", had)
	}
	x.origins = append(slices.Clone(from.origins), stateOrigin{from.steps, from.written, text})
}

// found ends the run with an error that shows what led to it: the commands, and the snapshots
// through which the states came. what is about the state after the given number of steps.
func (t *trial) found(e *TestedError, steps int, what string, states ...*subject) {
	if t.s.over() {
		return
	}
	var b strings.Builder
	shown, told := steps, map[string]bool{}
	for i := 0; i <= shown; i++ {
		if i > 0 {
			s := &t.steps[i-1]
			fmt.Fprintf(&b, "%4d  %s  %s", i, timeOfDay(s.at), s.text)
			if s.answer != nil && i != steps {
				fmt.Fprintf(&b, " -> %s", s.answer.text)
			}
			b.WriteByte('\n')
		}
		for _, x := range states {
			for _, o := range x.origins {
				if o.after == i && !told[o.text] {
					told[o.text] = true
					shown = max(shown, o.shown)
					fmt.Fprintf(&b, "      %s\n", o.text)
				}
			}
		}
		if i == steps {
			b.WriteString(what)
		}
	}
	for _, s := range t.steps {
		e.Numbers = append(e.Numbers, s.number)
	}
	e.History = b.String()
	t.s.failure = e
}

// onlyTested leaves out the faults that no state machine notices, and adapts the others to the pace
// of the cluster.
func (f *faults) onlyTested() {
	noticed := []Class{ClassLoss, ClassDelay, ClassPartition, ClassKill, ClassPowerCut, ClassAllDown, ClassStop, ClassOutage, ClassPause}
	for c := range ClassEnd {
		f.on[c] = f.on[c] && slices.Contains(noticed, c)
		if _, timed := gaps[c]; timed {
			f.level[c] *= f.s.shape.timeout.Seconds()
		}
	}
}

// adapt makes the cluster small and calm, so that most events concern the state machine. The pace
// differs from seed to seed: in some of them, what a state machine does after some seconds or
// minutes happens.
func (t *trial) adapt(h *shape) {
	r := t.rng
	h.membership = codec.NewMembership(h.mode, codec.Node{ID: 1, Address: addressOf(1, 0)}, codec.Node{ID: 2, Address: addressOf(2, 0)}, codec.Node{ID: 3, Address: addressOf(3, 0)})
	h.timeout = logDuration(r, time.Second/2, time.Minute)
	h.heartbeat, h.diskStall, h.preVotes, h.applyLag, h.initializeAll = h.timeout/2, 0, 4, 0, false
	h.windowBytes, h.windowFrames, h.segmentBytes, h.recentBytes = 1<<20, 64, 4<<10, 64<<10
	h.compression, h.compare = codec.CompressionNone, contract.CompareOff
	h.pieceBytes, h.piecesSent, h.receiveBytes, h.sendRate = 64<<10, 4, 1<<20, -1
	h.gap, h.batch = logDuration(r, h.timeout/50, h.timeout/4), 1+r.IntN(6)
	h.beside = logDuration(r, h.gap/8, 2*h.gap)                                                         // entries are applied while a snapshot is written
	h.snapshotEvery, h.tick = codec.Index(logUniform(r, 2, 20)), logDuration(r, h.timeout/8, h.timeout) // a tick for every few commands
	first := &subject{t: t, name: "a new state machine", storage: t.storage()}
	first.open(first.storage.Open)
	defer first.close(false)
	if _, ok := first.tested.(contract.Snapshotter); !ok || t.NoSnapshots {
		h.snapshotEvery = math.MaxInt64
	}
	if _, ok := first.tested.(contract.Ticker); !ok {
		h.tick = 1000 * time.Hour // entries have a time, and that is all
	}
	h.events = int(logUniform(r, 200, 800))
}

// begin starts the client.
func (t *trial) begin() {
	s, r := t.s, t.s.workload.rng
	s.after(exponential(r, s.shape.gap), func() {
		if s.healing {
			return
		}
		n := s.workload.target()
		for range 1 + r.IntN(s.shape.batch) {
			s.workload.submit(n, s.workload.add(op{}))
		}
		t.begin()
	})
}

// end lets every node apply the same entries.
func (t *trial) end() {
	t.s.await("a leader that everybody follows", t.s.settled)
	t.s.freshWrite()
	t.s.await("equal logs after a fresh write", func() bool { return t.s.settled() && !t.s.workload.pending() })
}

// command returns the next command: the one of the run before, or a new one. Only commands draw
// from rng once a run has begun, so that the rest of a repeated run does not change.
func (t *trial) command() []byte {
	if t.Before != nil {
		if next, ops := len(t.s.workload.ops), t.Before.trial.s.workload.ops; next < len(ops) {
			return ops[next].command
		}
	}
	t.Clock(t.now())
	return t.Command(t.rng)
}
