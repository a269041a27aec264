package storagetest

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// waitName stands for the function that StartSync returns, in messages.
const waitName = "the function from StartSync"

// syncDuring starts a sync, and calls before. It then waits for the sync on another goroutine,
// while it calls during. It returns how many commands the state machine has reported as durable.
func (l *instance) syncDuring(before, during func()) int {
	l.s.Helper()
	asked := l.n
	wait, err := ask(l.s, "StartSync", l.m.(contract.BackgroundSyncer).StartSync)
	if err != nil || wait == nil {
		l.s.Fatalf("StartSync returned the error %v; want a function and no error", err)
	}
	before()

	var durable codec.LogID
	done := make(chan outcome, 1)
	// Goroutine: waits for one sync; ends before this function, unless it blocks or the case fails.
	go runCall(waitName, func() (err error) {
		durable, err = wait()
		return err
	}, done)
	during()
	if err := l.s.await(waitName, done); err != nil {
		l.s.Fatalf("%s: %v", waitName, err)
	}
	n := l.numberOf(durable)
	if n < asked || n > l.n {
		l.s.Fatalf("%s returned the log id of command %d, want one of %d to %d: at least the last before StartSync", waitName, n, asked, l.n)
	}
	return n
}

func nothing() {}

// applying returns a function that applies n further commands.
func (l *instance) applying(n int) func() { return func() { l.applyTo(l.n + n) } }

var backgroundCases = []machineCase{
	{"ends without further entries", func(s *machineRun) {
		l := s.instance()
		for _, n := range []int{0, 3, 3, 7} {
			l.applyTo(n)
			l.syncDuring(nothing, nothing)
		}
		l.restart(7)
	}},
	{"entries are applied meanwhile", func(s *machineRun) {
		l := s.instance()
		l.applyTo(3)
		l.syncDuring(l.applying(2), l.applying(4))
		l.check()
		l.sync()
		l.restart(9)
	}},
	{"a snapshot is captured meanwhile", func(s *machineRun) {
		l, to := s.instance(), s.instance()
		l.applyTo(3)
		l.syncDuring(l.applying(2), func() { to.restore(s.written(l.capture()), 5) })
		to.check()
	}},
	{"reports a restored state", func(s *machineRun) {
		l := s.instance()
		l.applyTo(3)
		l.syncDuring(nothing, nothing)
		l.restore(s.foreignState(11), 11)
		l.sync()
		l.restart(l.syncDuring(nothing, nothing))
	}},
}

var backgroundPowerCases = []machineCase{
	{"reported entries are kept", func(s *machineRun) {
		l := s.instance()
		for _, n := range []int{1, 9, 17} {
			l.applyTo(n)
			l.cut(l.syncDuring(l.applying(1), l.applying(1)))
			l.replay(n + 2)
		}
	}},
	{"Sync keeps the entries that came meanwhile", func(s *machineRun) {
		l := s.instance()
		l.applyTo(5)
		l.syncDuring(l.applying(2), nothing)
		l.sync()
		l.cut(7)
	}},
}
