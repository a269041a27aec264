package simulation

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// In a seventh of the runs, most lives of a node want other data in the membership, and some want
// none.

func (s *run) hasMemberData() bool { return s.trial == nil && mix(s.seed, 0xda7a)%7 == 0 }

// drawMemberData returns the setting of a node's next life. It stays the same once the faults have
// ended.
func (n *node) drawMemberData() string {
	switch {
	case !n.s.hasMemberData() || n.s.healing:
		return n.memberData
	case n.lot(7)%3 == 0:
		return ""
	}
	return fmt.Sprintf("node %d in life %d", n.id, n.life)
}

// awaitMemberData expects the data of all running members in the membership.
func (s *run) awaitMemberData() {
	if !s.hasMemberData() {
		return
	}
	missing := func(member codec.Node) bool { return !s.member(s.node(member.ID)) || !s.node(member.ID).up }
	unpublished := func(member codec.Node) bool {
		want := s.node(member.ID).memberData
		return !missing(member) && want != "" && member.Data != want
	}
	s.await("the data of all members", func() bool {
		return s.settled() && !slices.ContainsFunc(s.leader().core.Membership().Nodes, unpublished)
	})
}
