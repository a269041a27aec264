package storagetest

import (
	"bytes"
	"io"
	"slices"
	"testing/iotest"

	"github.com/millrace/millrace/codec"
)

// adopted describes a state taken from another log. Its n commands together count as the entry at
// in this log. It also records how many commands the instance had applied before.
type adopted struct {
	n, before int
	at        codec.LogID
}

// id returns the log id of command i in this instance's log, which continues after an adopted
// state.
func (l *instance) id(i int) codec.LogID {
	switch {
	case l.renumbered: // the gaps between the indexes differ too
		id := idOf(i)
		return codec.LogID{Leader: codec.LeaderID{Term: id.Leader.Term + 1, Node: 2}, Index: 3*id.Index + 1<<50 + 1}
	case !l.hasOtherIDs():
		return idOf(i)
	case i < l.adopted.n:
		return l.adopted.at
	}
	id := idOf(i)
	id.Index += l.adopted.at.Index - idOf(l.adopted.n-1).Index
	id.Leader.Term += l.adopted.at.Leader.Term
	return id
}

// hasOtherIDs reports whether an Adopt has given the instance other log ids than the reference has.
func (l *instance) hasOtherIDs() bool {
	return l.adopted.n > 0 && l.adopted.at != idOf(l.adopted.n-1)
}

// idUse says where a state machine shows log ids, as a store with revisions does.
type idUse struct{ inState, inAnswers bool }

// useOfIDs applies the same commands under different log ids, and reports the differences. It does
// not call Adopt, so a faulty Adopt can't pass for a use of log ids.
func (s *machineRun) useOfIDs() idUse {
	s.Helper()
	if s.idUse != nil {
		return *s.idUse
	}
	var use idUse
	usual, other := s.instance(), s.instance()
	other.renumbered = true
	for range 2 * commands { // more than any case with an Adopt applies
		usual.apply(1)
		other.apply(1)
		use.inState = use.inState || usual.state() != other.state()
	}
	use.inAnswers = !slices.Equal(usual.answers, other.answers)
	s.idUse = &use
	return use
}

// twin returns a new instance that has adopted the same state and applied the same entries, without
// a restart. It shares any fault of Adopt, so it replaces the reference only where log ids show.
// The case "continues like the original" finds such faults.
func (l *instance) twin() *instance {
	l.s.Helper()
	twin, a := l.s.instance(), l.adopted
	twin.adopt(l.s.foreignState(a.n), a.n, a.at)
	for twin.n < l.n {
		before := twin.state()
		twin.apply(1)
		if twin.state() == before {
			l.s.Fatalf("command %d after Adopt at %v does not change the state %.200q", twin.n-1, a.at, before)
		}
	}
	return twin
}

// numberOf returns how many commands the instance contains if Applied returns id. An id from before
// the last Adopt means that this had no effect.
func (l *instance) numberOf(id codec.LogID) int {
	l.s.Helper()
	if l.adopted.n == 0 {
		return l.s.numberOf(id)
	}
	for i := l.adopted.n - 1; i < l.n; i++ {
		if l.id(i) == id {
			return i + 1
		}
	}
	n, before := l.s.numberOf(id), l.adopted.before
	if n > before {
		l.s.Fatalf("Applied returned %v after Adopt at %v, want that, or one of the %d commands before", id, l.adopted.at, before)
	}
	l.adopted = adopted{}
	return n
}

// adopt adopts a written state with n commands of another log.
func (l *instance) adopt(state []byte, n int, at codec.LogID) {
	l.s.Helper()
	l.adoptFrom(bytes.NewReader(state), n, at)
}

func (l *instance) adoptFrom(r io.Reader, n int, at codec.LogID) {
	l.s.Helper()
	if err := l.tryAdopt(r, at); err != nil {
		l.s.Fatalf("Adopt at %v: %v", at, err)
	}
	before := l.n
	if l.adopted.n > 0 {
		before = 0
	}
	l.n, l.adopted = n, adopted{n, before, at}
}

// foreignState returns a written state with n commands of another log.
func (s *machineRun) foreignState(n int) []byte {
	s.Helper()
	l := s.instance()
	l.applyTo(n)
	return s.written(l.capture())
}

// adoptionIDs are log ids for an adopted state: for a new log, which has no leader yet, and for
// entries of a running log. Some are lower than those in the other log, some higher.
var adoptionIDs = []codec.LogID{
	{Index: 5}, {Index: 1 << 40},
	{Leader: codec.LeaderID{Term: 1, Node: 9}, Index: 12}, {Leader: codec.LeaderID{Term: 1 << 40, Node: 9}, Index: 1 << 50},
}

var adoptCases = []machineCase{
	{"the state is kept with its new log id", func(s *machineRun) {
		state := s.foreignState(commands)
		for _, at := range adoptionIDs {
			to := s.instance()
			to.adopt(state, commands, at)
			to.check()
			to.sync()
			to.restart(commands)
			to.sync()
		}
	}},
	{"replaces the old state", func(s *machineRun) {
		small, large := s.foreignState(2), s.foreignState(commands)
		to := s.instance()
		to.applyTo(7) // idOf(7) precedes adoptionIDs[2]
		to.sync()
		to.adopt(large, commands, adoptionIDs[2])
		to.check()
		to.adopt(small, 2, adoptionIDs[3])
		to.check()
		to.sync()
		to.restart(2)
	}},
	{"continues after it", func(s *machineRun) {
		for _, at := range adoptionIDs {
			to := s.instance()
			to.adopt(s.foreignState(10), 10, at)
			to.replay(15)
			to.sync()
			to.applyTo(18)
			to.restart(15)
			to.replay(commands)
			to.sync()
			to.restart(commands)
		}
	}},
	{"continues like the original", func(s *machineRun) {
		// The log ids stay the same here, so even states and answers that contain them must equal
		// those of a state machine that has adopted nothing.
		to := s.instance()
		to.adopt(s.foreignState(10), 10, idOf(9))
		to.check()
		to.replay(commands)
	}},
	{"a snapshot contains the new log id", func(s *machineRun) { // in the log that both now share
		for _, at := range adoptionIDs {
			l, to := s.instance(), s.instance()
			l.adopt(s.foreignState(10), 10, at)
			to.restore(s.written(l.capture()), 10)
			to.adopted = l.adopted
			to.check()
			to.sync()
			to.restart(10)
		}
	}},
	{"a captured state outlives an Adopt", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		l.applyTo(commands)
		source := l.capture()
		l.adopt(s.foreignState(5), 5, adoptionIDs[1])
		l.applyTo(7)
		l.sync()
		to.restore(s.written(source), commands)
		to.check()
		l.check()
	}},
	{"reads to the end", func(s *machineRun) {
		for _, slow := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			r := &eofRecorder{r: slow(bytes.NewReader(s.foreignState(commands)))}
			to := s.instance()
			if to.adoptFrom(r, commands, adoptionIDs[0]); !r.ended {
				s.Fatalf("Adopt read %d bytes, but not to the end", r.n)
			}
			to.check()
		}
	}},
	{"a reader's error is returned", func(s *machineRun) {
		state := s.foreignState(commands)
		for _, n := range []int{0, len(state) / 2, len(state)} {
			r := io.MultiReader(bytes.NewReader(state[:n]), iotest.ErrReader(errOfTest{}))
			if err := s.instance().tryAdopt(r, adoptionIDs[0]); err == nil {
				s.Fatalf("Adopt accepted a state that failed after %d of %d bytes", n, len(state))
			}
		}
	}},
}

var adoptPowerCases = []machineCase{
	{"is atomic", func(s *machineRun) { // the state is the old or the new one, as Applied says
		state := s.foreignState(commands)
		for _, at := range adoptionIDs {
			to := s.instance()
			to.applyTo(3) // idOf(3) precedes all places
			to.sync()
			to.adopt(state, commands, at)
			if to.cut(3); to.n != 3 && to.n != commands {
				s.Fatalf("the state contains %d commands, want 3 or %d", to.n, commands)
			}
			to.replay(commands + 3)
		}
	}},
	{"synced entries are kept", func(s *machineRun) {
		to := s.instance()
		to.adopt(s.foreignState(10), 10, adoptionIDs[1])
		to.sync()
		to.cut(10)
		to.applyTo(15)
		to.sync()
		to.applyTo(18)
		to.cut(15)
	}},
}
