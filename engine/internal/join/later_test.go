package join

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// This file searches all states of three machines that share an older group, and open a later one.
// Its steps are whole attempts to start that group; sim_test.go has the faults within an attempt.

const (
	machines = 3
	disksMax = 3 // of each machine
)

// holding is what a disk has of the later group.
type holding uint8

const (
	holdsNothing holding = iota
	holdsLog
	holdsRemoval
)

// fleet is a state of the search.
type fleet struct {
	disk     [machines]uint8 // how often each machine was replaced
	holds    [machines]holding
	chosen   bool
	founders [machines]uint8 // the disks when the program chose them
	started  bool
}

// policy is how the machines open the later group.
type policy struct {
	founders bool // they pass founders
	older    int  // how many run a version that knows neither founders nor the rule on removals
	keepsOne bool // no disk is lost that has the last record of the group

	// Planted bugs.
	quorum  bool // a majority of the older group decides
	current bool // each start passes the current members as founders
	forgets bool // a host from which the group was removed counts as new
}

func hostAt(machine int, disk uint8) codec.Node {
	return codec.Node{
		ID: codec.NodeID(1 + machine*disksMax + int(disk)), Address: fmt.Sprintf("host-%d:1", machine),
		Incarnation: codec.Incarnation{1, byte(machine), disk},
	}
}

// open returns a machine's part in forming the group, nil if it is a member.
func (p policy) open(s fleet, machine int) *Formation {
	if s.holds[machine] == holdsLog {
		return nil
	}
	f := New(hostAt(machine, s.disk[machine]), machines, Saved{})
	if p.quorum {
		f.expect = machines/2 + 1
	}
	f.SetNamed()
	if machine < p.older {
		return f
	}
	if p.current {
		s.founders = s.disk
	}
	if p.founders {
		var nodes []codec.Node
		for m, disk := range s.founders {
			nodes = append(nodes, hostAt(m, disk))
		}
		f.SetFounders(nodes)
	}
	if s.holds[machine] == holdsRemoval && !p.forgets {
		f.SetRemoved()
	}
	return f
}

// attempt lets the running machines open the group, and returns those that elect a first leader.
func (p policy) attempt(s fleet, running []int) (electors []int) {
	var parts []*Formation // of those that answer as new nodes
	var all [machines]*Formation
	var places []Place
	for m := range machines {
		runs := slices.Contains(running, m)
		if runs {
			all[m] = p.open(s, m)
		}
		switch f := all[m]; {
		case f != nil && f.Abstains() == "":
			parts, places = append(parts, f), append(places, Place{Node: f.self.Incarnation})
		case runs || !p.quorum:
			places = append(places, Place{Failure: "no new node"})
		}
	}
	for round := range 6 {
		now := time.Duration(round) * time.Millisecond
		for _, f := range parts {
			for _, from := range parts {
				state := from.State()
				f.Hear(now, from.self, &state)
				f.WasSaved()
			}
			f.Advance(now, places)
			f.WasSaved()
		}
	}
	for _, f := range all {
		if f == nil || f.Creates() == nil {
			continue
		}
		// A member votes for a log of one entry only if it has no log of its own, and never had
		// one.
		first := f.Creates()
		electors = slices.DeleteFunc(slices.Clone(running), func(m int) bool {
			return s.holds[m] != holdsNothing || !slices.Contains(first, hostAt(m, s.disk[m]))
		})
		if 2*len(electors) > len(first) {
			return electors
		}
	}
	return nil
}

// search returns the steps after which the group starts a second time, "" if it never does, and
// whether it can start with a machine down after a replacement.
func (p policy) search() (twice string, available bool) {
	path := map[fleet]string{{}: ""}
	for queue := []fleet{{}}; len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		reach := func(next fleet, step string, of any) {
			if _, known := path[next]; !known {
				path[next], queue = fmt.Sprintf("%s%s %v; ", path[s], step, of), append(queue, next)
			}
		}
		for m := range machines {
			next := s
			next.disk[m]++
			next.holds[m] = holdsNothing
			if next.disk[m] < disksMax && (!p.keepsOne || !s.started || next.holds != [machines]holding{}) {
				reach(next, "replace", m)
			}
			if next = s; s.holds[m] == holdsLog {
				next.holds[m] = holdsRemoval
				reach(next, "remove from", m)
			} else if slices.Contains(s.holds[:], holdsLog) {
				next.holds[m] = holdsLog
				reach(next, "replicate to", m)
			}
		}
		if next := s; !s.chosen {
			next.chosen, next.founders = true, s.disk
			reach(next, "choose", s.disk)
			continue
		}
		for _, running := range [][]int{{0}, {1}, {2}, {0, 1}, {0, 2}, {1, 2}, {0, 1, 2}} {
			electors := p.attempt(s, running)
			if electors == nil {
				continue
			}
			if s.started {
				return fmt.Sprint(path[s], "start ", running), available
			}
			available = available || (len(running) < machines && s.disk != [machines]uint8{})
			next := s
			next.started = true
			for _, m := range electors {
				next.holds[m] = holdsLog
			}
			reach(next, "start", running)
		}
	}
	return "", available
}

// TestLaterGroupStartsOnce: with founders whichever disks are lost, and without them while one disk
// has the group or remembers its removal.
func TestLaterGroupStartsOnce(t *testing.T) {
	for _, p := range []policy{{founders: true}, {founders: true, older: 1}, {founders: true, older: 2}, {keepsOne: true}} {
		twice, available := p.search()
		if twice != "" {
			t.Errorf("%+v: the group starts twice: %s", p, twice)
		}
		if available != p.founders {
			t.Errorf("%+v: the group can start while a machine is down: %t, want %t", p, available, p.founders)
		}
	}
}

// TestSearchFindsSecondStarts, among them the reason why a quorum of an older group can't decide.
func TestSearchFindsSecondStarts(t *testing.T) {
	for _, p := range []policy{{quorum: true, keepsOne: true}, {founders: true, current: true, keepsOne: true}, {forgets: true, keepsOne: true}} {
		twice, _ := p.search()
		t.Logf("%+v: %s", p, twice)
		if twice == "" {
			t.Errorf("%+v: the search finds no second start", p)
		}
	}
}
