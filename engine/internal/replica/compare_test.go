package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/pipeline"
)

// interval is the time between two marks in these tests.
const interval = markIntervals * 2 * timeout

func (g *group) submit(leader *member, data string) {
	g.t.Helper()
	var a answers
	if err := leader.Propose(&pipeline.Proposal{Data: []byte(data)}, a.Answer); err != nil {
		g.t.Fatal(err)
	}
	g.until(fmt.Sprintf("%q is applied", data), func() bool { return len(a.errs) > 0 })
	if a.errs[0] != nil {
		g.t.Fatal(a.errs[0])
	}
}

// TestStatesAreCompared: a member that alone differs stops, whether it leads or not; any other
// difference is reported once by each member.
func TestStatesAreCompared(t *testing.T) {
	for _, by := range []pipeline.Comparison{pipeline.CompareResults, pipeline.CompareDigests} {
		for _, c := range []struct {
			name  string
			size  int
			odd   func(m, leader *member) bool
			stops int
			tells int // members that report a difference
		}{
			{"all agree", 3, func(m, leader *member) bool { return false }, 0, 0},
			{"a follower is alone", 3, func(m, leader *member) bool { return m.id == leader.id%3+1 }, 1, 1},
			{"the leader is alone", 3, func(m, leader *member) bool { return m == leader }, 1, 0},
			{"two members differ", 2, func(m, leader *member) bool { return m == leader }, 0, 2},
			{"all differ", 3, func(m, leader *member) bool { return m != leader }, 0, 3},
			{"two of five are alone", 5, func(m, leader *member) bool { return m.id == leader.id%5+1 || m.id == (leader.id+1)%5+1 }, 2, 1},
			{"three of five are alone", 5, func(m, leader *member) bool { return m != leader && m.id != leader.id%5+1 }, 0, 5},
		} {
			t.Run(fmt.Sprint(by, "/", c.name), func(t *testing.T) {
				g, leader, _ := newComparingGroup(t, c.size, by).lead()
				g.submit(leader, "all agree")
				g.pass(2 * interval)
				before := leader.Status().LastLog.Index
				for _, m := range g.members {
					if len(noticesOf[event.StatesDiverged](m)) > 0 || m.Failure() != nil {
						t.Fatalf("member %d reports %v and stops with %v before anything differs", m.id, noticesOf[event.StatesDiverged](m), m.Failure())
					}
					m.odd = c.odd(m, leader)
				}
				g.submit(leader, "some differ")
				after := leader.Status().LastLog.Index
				g.pass(3 * interval)
				stopped, told := 0, 0
				for _, m := range g.members {
					var diverged *DivergedError
					if errors.As(m.Failure(), &diverged) {
						stopped++
						if *diverged != (DivergedError{m.id, before + 1, after}) || !m.odd {
							t.Errorf("member %d stops with %+v, the states diverged at %d", m.id, diverged, after)
						}
					}
					news := noticesOf[event.StatesDiverged](m)
					if len(news) > 0 {
						told++
					}
					want := 1
					if m == leader && c.stops > 1 {
						want = c.stops
					}
					if len(news) > want || len(news) > 0 && (news[0].Last != after || news[0].First != before+1 || (news[0].Alone != 0) != (c.stops > 0)) {
						t.Errorf("member %d reports %+v, the states diverged at %d", m.id, news, after)
					}
				}
				if stopped != c.stops || told != c.tells {
					t.Errorf("%d members stop and %d report, want %d and %d", stopped, told, c.stops, c.tells)
				}
			})
		}
	}
}

// TestLostMessagesAboutStates: the next comparison makes up for lost messages, even without writes.
func TestLostMessagesAboutStates(t *testing.T) {
	for _, step := range []control.StateStep{control.StateMark, control.StateAnswer, control.StateAlone} {
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			g, leader, follower := newComparingGroup(t, 3, pipeline.CompareResults).lead()
			lost := 0
			g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
				if !control.Is(&p.Message) || lost == 4 {
					return false
				}
				if check, _ := control.Decode(p).(control.StateCheck); check.Step != step {
					return false
				}
				lost++
				return true
			}
			follower.odd = true
			g.submit(leader, "a")
			g.pass(6 * interval)
			if lost != 4 || follower.Failure() == nil {
				t.Errorf("%d messages were lost, and the member that is alone stops with %v", lost, follower.Failure())
			}
		})
	}
}

// TestOneMemberComparesNothing: a member with a version before 0.3 or another setting does not keep
// the others from comparing, and reports nothing.
func TestOneMemberComparesNothing(t *testing.T) {
	g := newComparingGroup(t, 4, pipeline.CompareDigests)
	g.members[4].compare.by = pipeline.CompareOff
	g.members[4].odd = true
	g, leader, _ := g.lead()
	if leader.id == 4 {
		t.Fatal("the wrong member leads")
	}
	odd := g.members[leader.id%3+1]
	g.submit(leader, "a")
	odd.odd = true
	g.pass(4 * interval)
	for _, m := range g.members {
		if stops := m.Failure() != nil; stops != (m == odd) {
			t.Errorf("member %d, of which member %d is alone, stops with %v", m.id, odd.id, m.Failure())
		}
	}
}
