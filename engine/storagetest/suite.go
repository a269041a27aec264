package storagetest

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// PatienceDefault is how long a case waits for a report or an answer.
const PatienceDefault = 10 * time.Second

// LogPlace is the storage of one log: a directory, a table, or just memory.
type LogPlace struct {
	// Open opens the log, for the first time and again after Close or Crash. Required.
	Open func() (contract.Log, error)
	// Crash, if not nil, simulates a power cut while the log is open: unreported writes may be
	// lost. The open log is neither used nor closed afterwards; the next call is Open.
	Crash func()
	// Fail, if not nil, makes all writes to the storage fail until Repair.
	Fail func()
	// Repair ends the effect of Fail. Required if Fail is set.
	Repair func()
}

// LogConfig configures [Log].
type LogConfig struct {
	// New creates empty storage. It is called for each case, and registers its cleanup with t.
	// Required.
	New func(t testing.TB) LogPlace
	// Forgets is set for a log that keeps nothing after Close, as in memory. Cases that reopen a
	// log are skipped then, except for one that requires a new incarnation.
	Forgets bool
	// Removes is set for a log whose groups can be closed, opened again and removed while it stays
	// open. Its groups have a method Close() error, and obey [codec.LogWrite].Remove. The cases for
	// this are skipped otherwise.
	Removes bool
	// Patience is how long a case waits for a report or an answer. Default [PatienceDefault].
	Patience time.Duration
}

// Log tests a log. Every case is a subtest of t; the package comment lists the requirements.
func Log(t *testing.T, c LogConfig) {
	if c.New == nil {
		t.Fatal("storagetest: LogConfig.New is nil, want a function that creates empty storage")
	}
	for _, group := range logGroups() {
		t.Run(group.name, func(t *testing.T) {
			for _, one := range group.cases {
				t.Run(one.name, func(t *testing.T) {
					if why := c.runLog(t, one); why != "" {
						t.Skip(why)
					}
				})
			}
		})
	}
}

// need says what a case needs besides Open.
type need uint8

const (
	needKeeps need = 1 << iota // writes are still there after reopening
	needCrash
	needFail
	needForgets
	needRemoves
)

type logCase struct {
	name  string
	needs need
	run   func(s *logRun)
}

type logGroup struct {
	name  string
	cases []logCase
}

func logGroups() []logGroup {
	return []logGroup{
		{"start", startCases}, {"vote", voteCases}, {"append", appendCases}, {"read", readCases}, {"truncate", truncateCases},
		{"purge", purgeCases}, {"jump", jumpCases}, {"membership", membershipCases}, {"commit", commitCases},
		{"reports", reportCases}, {"peers", peerCases}, {"close", closeCases}, {"crash", crashCases}, {"poison", poisonCases},
		{"reopen", reopenCases}, {"remove", removeCases}, {"together", togetherCases}, {"random", randomCases},
	}
}

// runLog runs a case, or returns why it doesn't apply.
func (c LogConfig) runLog(t testing.TB, one logCase) (why string) {
	place := c.New(t)
	switch {
	case place.Open == nil:
		t.Fatal("storagetest: LogPlace.Open is nil, want a function that opens the log")
	case place.Fail != nil && place.Repair == nil:
		t.Fatal("storagetest: LogPlace.Repair is nil, want a function that ends the effect of Fail")
	case one.needs&needKeeps != 0 && c.Forgets:
		return "LogConfig.Forgets is set"
	case one.needs&needForgets != 0 && !c.Forgets:
		return "LogConfig.Forgets is not set"
	case one.needs&needRemoves != 0 && !c.Removes:
		return "LogConfig.Removes is not set"
	case one.needs&needCrash != 0 && place.Crash == nil:
		return "LogPlace.Crash is nil"
	case one.needs&needFail != 0 && place.Fail == nil:
		return "LogPlace.Fail is nil"
	}
	if c.Patience == 0 {
		c.Patience = PatienceDefault
	}
	s := &logRun{TB: t, config: c, place: place}
	s.open()
	one.run(s)
	s.end()
	return ""
}

// logRun is a running case: the storage, the open log, and a model of each group.
type logRun struct {
	testing.TB
	config LogConfig
	place  LogPlace
	log    contract.Log
	groups []*group
}

func (s *logRun) open() {
	s.Helper()
	l, err := s.place.Open()
	if err != nil || l == nil {
		s.Fatalf("Open returned %v, %v", l, err)
	}
	s.log = l
}

func (s *logRun) close() {
	s.Helper()
	l := s.log
	s.log = nil
	if err := l.Close(); err != nil {
		s.Fatalf("Close: %v", err)
	}
}

func (s *logRun) crash() {
	s.place.Crash()
	s.log = nil
}

// end closes the log if it is open, and reports wrong calls of flushed.
func (s *logRun) end() {
	s.Helper()
	if s.log != nil {
		s.close()
	}
	for _, g := range s.groups {
		g.reports.check(s)
	}
}

// reopen opens the log again and compares every group with its model.
func (s *logRun) reopen() {
	s.Helper()
	s.open()
	for _, g := range s.groups {
		g.checkState(g.openAgain())
		g.check()
	}
}

func (s *logRun) restart() {
	s.Helper()
	s.close()
	s.reopen()
}

// restartIfKept is restart, unless the log forgets.
func (s *logRun) restartIfKept() {
	s.Helper()
	if !s.config.Forgets {
		s.restart()
	}
}

// answers collects the arguments of a callback, which never blocks.
type answers[T any] struct {
	what string
	c    chan T // room for one more than expected, to notice too many
}

func expect[T any](what string, n int) answers[T] { return answers[T]{what, make(chan T, n+1)} }

func (a answers[T]) put(v T) {
	select {
	case a.c <- v:
	default:
	}
}

// next returns the next answer. After the timeout, an answer that has just arrived still counts, in
// case this goroutine was delayed.
func (a answers[T]) next(s *logRun) (v T) {
	s.Helper()
	timer := time.NewTimer(s.config.Patience)
	defer timer.Stop()
	select {
	case v = <-a.c:
	case <-timer.C:
		if len(a.c) == 0 {
			s.Fatalf("%s: done was not called within %v", a.what, s.config.Patience)
		}
		v = <-a.c
	}
	return v
}

// only returns the answer, of which there must be exactly one.
func (a answers[T]) only(s *logRun) (v T) {
	s.Helper()
	v = a.next(s)
	if len(a.c) > 0 {
		s.Fatalf("%s: done was called twice", a.what)
	}
	return v
}

// remember stores a peer and returns the error passed to done.
func (s *logRun) remember(id codec.NodeID, incarnation codec.Incarnation) error {
	s.Helper()
	replies := expect[error]("RememberPeer", 1)
	s.log.RememberPeer(id, incarnation, replies.put)
	return replies.only(s)
}
