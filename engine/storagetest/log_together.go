package storagetest

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/codec"
)

// goroutineTB is the [testing.TB] of one of several goroutines in a case. A failure ends the
// goroutine. The case reports it when all goroutines have ended, because only the test's own
// goroutine may end the test.
type goroutineTB struct {
	testing.TB
	problems []string
}

func (d *goroutineTB) Helper() {}
func (d *goroutineTB) Errorf(format string, args ...any) {
	d.problems = append(d.problems, fmt.Sprintf(format, args...))
}
func (d *goroutineTB) Fatalf(format string, args ...any) { d.Errorf(format, args...); runtime.Goexit() }
func (d *goroutineTB) Fatal(args ...any)                 { d.Fatalf("%s", fmt.Sprint(args...)) }

// concurrently runs functions in parallel and waits for all of them. They share the log, but each
// group is used by only one function, just as one loop owns it in a node.
func (s *logRun) concurrently(parts ...func(s *logRun)) {
	s.Helper()
	sides := make([]*goroutineTB, len(parts))
	var all sync.WaitGroup
	for i, part := range parts {
		sides[i] = &goroutineTB{TB: s.TB}
		own := *s
		own.TB = sides[i]
		// Goroutine: one part of the case; awaited below.
		all.Go(func() { part(&own) })
	}
	all.Wait()
	for _, g := range s.groups {
		g.s = s
	}
	for i, d := range sides {
		if len(d.problems) > 0 {
			s.Fatalf("goroutine %d of %d: %s", i+1, len(parts), strings.Join(d.problems, "; "))
		}
	}
}

// churn returns a function that writes, reads, truncates and purges, and compares the group with
// its model.
func (g *group) churn(rounds int) func(*logRun) {
	return func(s *logRun) {
		g.s = s
		for round := range rounds {
			g.append(3, 100)
			g.append(1, 700)
			g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true}, Frame: g.normal(2, 40)})
			g.checkFrame(g.read(g.last()), g.last()-1, g.last())
			switch round % 4 {
			case 1:
				g.leader.Term++
				g.truncate(g.last() - 4)
			case 3:
				g.check()
				g.purge(g.starts[len(g.starts)/2] - 1)
			}
			if round%8 == 7 {
				g.wait(g.seq)
				g.check()
			}
		}
		g.wait(g.seq)
		g.check()
	}
}

// storePeers returns a function that stores peers, as connections do, and checks each time that all
// earlier ones are there.
func storePeers(first codec.NodeID, peers int, want map[codec.NodeID]codec.Incarnation) func(*logRun) {
	return func(s *logRun) {
		for i := range peers {
			id := first + codec.NodeID(i)
			if err := s.remember(id, want[id]); err != nil {
				s.Fatalf("RememberPeer: %v", err)
			}
			known := s.log.Peers()
			for before := first; before <= id; before++ {
				if known[before] != want[before] {
					s.Fatalf("peer %d has incarnation %v after peer %d was stored, want %v", before, known[before], id, want[before])
				}
			}
		}
	}
}

var togetherCases = []logCase{
	{name: "two groups", run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		b.leader = codec.LeaderID{Term: 3, Node: 9}
		s.concurrently(a.churn(60), b.churn(60))
		a.check()
		b.check()
		s.restartIfKept()
	}},
	{name: "peers during writes", run: func(s *logRun) { // connections arrive while the groups' loops write
		const each = 25
		a, b := s.group(1), s.group(2)
		want := map[codec.NodeID]codec.Incarnation{}
		parts := []func(*logRun){a.churn(20), b.churn(20)}
		for i := range 4 {
			first := codec.NodeID(100 * (i + 1))
			for n := range each {
				want[first+codec.NodeID(n)] = codec.Incarnation{byte(i), byte(n), 1}
			}
			parts = append(parts, storePeers(first, each, maps.Clone(want)))
		}
		s.concurrently(parts...)
		s.checkPeers(want)
		if s.restartIfKept(); !s.config.Forgets {
			s.checkPeers(want)
		}
	}},
	{name: "groups are opened during writes", run: func(s *logRun) {
		a := s.group(1)
		opened := make([]*group, 8)
		open := func(own *logRun) { // the groups join the others when it is done
			for i := range opened {
				opened[i] = own.group(codec.GroupID(10 + i))
				opened[i].wait(opened[i].append(2, 50))
			}
		}
		s.concurrently(a.churn(20), open)
		for _, g := range opened {
			g.s = s
			s.groups = append(s.groups, g)
			g.check()
		}
		a.check()
		s.restartIfKept()
	}},
	{name: "reads during truncations", run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		s.concurrently(a.readsDuring(func() (sure bool) {
			a.leader.Term++
			a.truncate(a.last() - 20)
			for range 7 { // with other frames than before
				a.append(3, 90)
			}
			return false
		}), b.churn(20))
		s.restartIfKept()
	}},
	{name: "reads during purges", run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		s.concurrently(a.readsDuring(func() (sure bool) {
			a.purge(a.starts[10] - 1)
			for range 12 {
				a.append(1, 300)
			}
			return true
		}), b.churn(20))
		s.restartIfKept()
	}},
}

// readsDuring returns a function that requests frames and changes the log before the answers
// arrive. An answer must be the old or the new frame, or an error. change reports whether frames
// that it didn't touch must be returned: a truncation may cause an error for every read before it.
func (g *group) readsDuring(change func() (sure bool)) func(*logRun) {
	return func(s *logRun) {
		g.s = s
		for g.last() < 60 {
			g.append(1, 300)
		}
		for range 12 {
			from, old := g.base.ID.Index+1, slices.Clone(g.entries)
			replies := make([]answers[answer], g.last()+1-from)
			for n := range replies {
				i := from + codec.Index(n)
				replies[n] = expect[answer](fmt.Sprintf("ReadFrame(%d)", i), 1)
				g.log.ReadFrame(i, func(f codec.Frame, err error) { replies[n].put(answer{f, err}) })
			}
			sure := change()
			for n := range replies {
				i := from + codec.Index(n)
				switch a := replies[n].only(s); {
				case a.err == nil:
					g.checkEither(a.frame, i, old)
				case sure && i > g.base.ID.Index:
					s.Fatalf("group %d: ReadFrame(%d): %v, although the entry was in the log all the time", g.id, i, a.err)
				}
			}
			g.check()
		}
		g.wait(g.seq)
	}
}

// checkEither checks that a frame contains index i, and matches the log before or after a change.
func (g *group) checkEither(f codec.Frame, i codec.Index, old []codec.Entry) {
	g.s.Helper()
	if f.IsZero() {
		g.s.Fatalf("group %d: the frame for index %d is empty", g.id, i)
	}
	m := f.Meta()
	if m.Group != g.id || m.First > i || m.Last() < i {
		g.s.Fatalf("group %d: ReadFrame(%d) returned frame %+v", g.id, i, m)
	}
	entries, err := f.AppendEntries(nil)
	if err != nil {
		g.s.Fatalf("group %d: frame %+v: %v", g.id, m, err)
	}
	holds := func(model []codec.Entry) bool {
		for _, e := range entries {
			at := int(e.ID.Index) - 1
			if at >= len(model) || model[at].ID != e.ID || string(model[at].Data) != string(e.Data) {
				return false
			}
		}
		return true
	}
	if !holds(old) && !holds(g.entries) {
		g.s.Fatalf("group %d: ReadFrame(%d) returned frame %+v, which was neither in the log before the change nor is now",
			g.id, i, m)
	}
}
