package storagetest

import (
	"bytes"
	"errors"
	"io"
	"testing/iotest"

	"github.com/millrace/millrace/codec/contract"
)

// commands is the default number of commands in a case.
const commands = 24

var applyCases = []machineCase{
	{"new state machines are equal", func(s *machineRun) {
		if a, b := s.instance().state(), s.instance().state(); a != b {
			s.Fatalf("states %.200q and %.200q", a, b)
		}
	}},
	{"each command changes the state", func(s *machineRun) {
		for n := range commands {
			if s.want(n) == s.want(n+1) {
				s.Fatalf("command %d does not change the state %.200q", n, s.want(n))
			}
		}
	}},
	{"the same commands give the same states and answers", func(s *machineRun) {
		a, b := s.instance(), s.instance()
		for n := range commands {
			a.apply(1)
			b.apply(1)
			if x, y := a.state(), b.state(); x != y {
				s.Fatalf("states %.200q and %.200q after %d commands", x, y, n+1)
			}
			if a.answers[n] != b.answers[n] {
				s.Fatalf("answers %.80q and %.80q to command %d", a.answers[n], b.answers[n], n)
			}
		}
	}},
	{"batches make no difference", func(s *machineRun) {
		one := s.instance()
		one.applyTo(commands)
		for _, size := range []int{2, 5, commands} {
			many := s.instance()
			for many.n < commands {
				many.apply(min(size, commands-many.n))
			}
			many.check()
			for i := range commands {
				if one.answers[i] != many.answers[i] {
					s.Fatalf("command %d in a batch of %d got the answer %.80q, alone %.80q", i, size, many.answers[i],
						one.answers[i])
				}
			}
		}
	}},
	{"entries belong to the caller", func(s *machineRun) { // apply overwrites them
		l := s.instance()
		for l.n < commands {
			l.apply(3)
			l.check()
		}
	}},
	{"a large batch", func(s *machineRun) {
		l := s.instance()
		l.apply(1000)
		l.check()
		// A pool of buffers for results may suffice only for small batches.
		const largest = 4096 // that a node passes to Apply
		l.apply(largest)
		small := s.instance()
		for small.n < l.n {
			small.apply(min(commands, l.n-small.n))
		}
		for i, want := range small.answers {
			if l.answers[i] != want {
				s.Fatalf("command %d got the answer %.80q in a large batch, and %.80q in a small one", i, l.answers[i], want)
			}
		}
	}},
}

type errOfTest struct{}

func (errOfTest) Error() string { return "storagetest: an error on purpose" }

// brokenWriter accepts room bytes and then fails.
type brokenWriter struct{ room int }

func (w *brokenWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.room)
	if w.room -= n; n < len(p) {
		return n, errOfTest{}
	}
	return n, nil
}

// startWriting starts to write a captured state on another goroutine, as a node does. The returned
// function waits for the end.
func (s *machineRun) startWriting(source contract.SnapshotSource) (written func() []byte) {
	s.Helper()
	var state bytes.Buffer
	var n int64
	begun, done := make(chan struct{}), make(chan outcome, 1)
	const methods = "WriteTo or Close of a snapshot"
	write := func() (err error) {
		close(begun)
		n, err = source.WriteTo(s.writer(&state))
		return errors.Join(err, source.Close())
	}
	// Goroutine: writes the captured state while more entries are applied; awaited by the case.
	go runCall(methods, write, done)
	<-begun
	return func() []byte {
		s.Helper()
		if err := s.await(methods, done); err != nil {
			s.Fatalf("WriteTo and Close: %v", err)
		}
		s.checkCount(n, state.Len())
		return state.Bytes()
	}
}

var snapshotCases = []machineCase{
	{"changes nothing", func(s *machineRun) {
		l := s.instance()
		for l.n < commands {
			l.apply(4)
			s.written(l.capture())
			l.check()
		}
	}},
	{"holds exactly what was captured", func(s *machineRun) { // commands are applied between capturing and writing
		l := s.instance()
		l.applyTo(commands)
		source := l.capture()
		l.applyTo(2 * commands)
		to := s.instance()
		to.restore(s.written(source), commands)
		to.check()
		l.check()
	}},
	{"is written while entries are applied", func(s *machineRun) {
		l := s.instance()
		l.applyTo(commands)
		written := s.startWriting(l.capture())
		for range 20 {
			l.apply(commands)
		}
		to := s.instance()
		to.restore(written(), commands)
		to.check()
	}},
	{"two captures at once", func(s *machineRun) {
		l := s.instance()
		l.applyTo(5)
		first := l.capture()
		l.applyTo(10)
		second := l.capture()
		l.applyTo(15)
		for _, c := range []struct {
			source contract.SnapshotSource
			n      int
		}{{second, 10}, {first, 5}} {
			to := s.instance()
			to.restore(s.written(c.source), c.n)
			to.check()
		}
	}},
	{"outlives a restore", func(s *machineRun) { // a node may restore a leader's snapshot before its own last one is written
		l := s.instance()
		l.applyTo(commands)
		first := l.capture()
		l.restore(s.foreignState(2*commands), 2*commands)
		second := l.capture()
		l.restore(s.foreignState(5), 5)
		l.applyTo(8)
		for _, c := range []struct {
			source contract.SnapshotSource
			n      int
		}{{first, commands}, {second, 2 * commands}} {
			to := s.instance()
			to.restore(s.written(c.source), c.n)
			to.check()
		}
		l.check()
	}},
	{"is written while states are restored", func(s *machineRun) {
		l, five, none := s.instance(), s.foreignState(5), s.foreignState(0)
		l.applyTo(commands)
		written := s.startWriting(l.capture())
		for range 5 {
			l.restore(five, 5)
			l.applyTo(10)
			l.restore(none, 0)
			l.applyTo(10)
		}
		l.check()
		to := s.instance()
		to.restore(written(), commands)
		to.check()
	}},
	{"can be closed without being written", func(s *machineRun) {
		l := s.instance()
		l.applyTo(5)
		for range 3 {
			if err := s.closeSource(l.capture()); err != nil {
				s.Fatalf("Close of a captured state that was not written: %v", err)
			}
			l.apply(1)
		}
		l.check()
		to := s.instance()
		to.restore(s.written(l.capture()), l.n)
		to.check()
	}},
	{"a writer's error is returned", func(s *machineRun) {
		l := s.instance()
		l.applyTo(commands)
		size := len(s.written(l.capture()))
		for _, room := range []int{0, size / 2, size - 1} {
			if room < 0 || room >= size {
				continue
			}
			source := l.capture()
			n, err := s.writeTo(source, &brokenWriter{room})
			if !errors.Is(err, errOfTest{}) || n > int64(room) {
				s.Fatalf("WriteTo of %d bytes into room for %d returned %d, %v; want the writer's error", size, room, n, err)
			}
			if err := s.closeSource(source); err != nil {
				s.Fatalf("Close after that: %v", err)
			}
		}
		l.apply(1)
		l.check()
	}},
	{"counts its bytes", func(s *machineRun) { // written compares them
		l := s.instance()
		for range 5 {
			s.written(l.capture())
			l.apply(commands)
		}
	}},
}

var restoreCases = []machineCase{
	{"round trip", func(s *machineRun) {
		for _, n := range []int{1, 2, commands} {
			l, to := s.instance(), s.instance()
			l.applyTo(n)
			to.restore(s.written(l.capture()), n)
			to.check()
		}
	}},
	{"an empty state", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		to.restore(s.written(l.capture()), 0)
		to.check()
		to.applyTo(3)
		to.check()
	}},
	{"replaces what was there", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		l.applyTo(commands)
		empty, half := s.written(s.instance().capture()), s.written(l.capture())
		to.applyTo(3)
		to.restore(half, commands)
		to.check()
		to.applyTo(2 * commands)
		to.restore(half, commands) // an older state; nodes don't restore one, but users may
		to.check()
		to.restore(empty, 0)
		to.check()
	}},
	{"continues like the original", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		l.applyTo(commands)
		to.restore(s.written(l.capture()), commands)
		for i := range commands {
			l.apply(1)
			to.apply(1)
			if l.answers[commands+i] != to.answers[i] {
				s.Fatalf("command %d after a restore got the answer %.80q, without it %.80q", commands+i,
					to.answers[i], l.answers[commands+i])
			}
		}
		to.check()
	}},
	{"a snapshot of a restored state", func(s *machineRun) {
		l := s.instance()
		for range 4 {
			l.apply(5)
			to := s.instance()
			to.restore(s.written(l.capture()), l.n)
			to.check()
			l = to
		}
	}},
	{"twice from one state", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		l.applyTo(commands)
		state := s.written(l.capture())
		for range 2 {
			to.restore(state, commands)
			to.check()
		}
	}},
	{"in small pieces", func(s *machineRun) {
		l := s.instance()
		l.applyTo(commands)
		state := s.written(l.capture())
		for _, slow := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			to := s.instance()
			to.restoreFrom(slow(bytes.NewReader(state)), commands)
			to.check()
		}
	}},
	{"reads to the end", func(s *machineRun) { // only there does a damaged snapshot report its error
		l := s.instance()
		if !l.onDisk() { // the node reads the rest, and no damaged state outlives it
			return
		}
		for _, n := range []int{0, commands} {
			l.applyTo(n)
			r := &eofRecorder{r: bytes.NewReader(s.written(l.capture()))}
			if s.instance().restoreFrom(r, n); !r.ended {
				s.Fatalf("Restore read %d bytes, but not to the end", r.n)
			}
		}
	}},
	{"a reader's error is returned", func(s *machineRun) {
		l := s.instance()
		l.applyTo(commands)
		state := s.written(l.capture())
		for _, n := range []int{0, len(state) / 2, len(state)} {
			if n == len(state) && !l.onDisk() {
				continue
			}
			r := io.MultiReader(bytes.NewReader(state[:n]), iotest.ErrReader(errOfTest{}))
			if err := s.instance().tryRestore(r); err == nil {
				s.Fatalf("Restore accepted a state that failed after %d of %d bytes", n, len(state))
			}
		}
	}},
}

// eofRecorder records whether its reader was read to the end.
type eofRecorder struct {
	r     io.Reader
	n     int
	ended bool
}

func (w *eofRecorder) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	w.n += n
	w.ended = w.ended || err == io.EOF
	return n, err
}
