package search

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// fact is something that a node did or learned, and that the checks of the whole cluster need.
type fact struct {
	kind factKind
	// id is a log ID, of which some kinds use only the leader or the index.
	id codec.LogID
	// log is the node's log at that moment, for the kinds that need it.
	log logID
	// peer and commit are the sender and its commit index, for factHeard.
	peer   codec.NodeID
	commit codec.Index
}

type factKind uint8

const (
	factTold         factKind = iota // the node was told that it was rolled back
	factHeard                        // a peer whose log ended at id has answered its greeting
	factVoted                        // it has voted for a candidate, which may be itself
	factAcknowledged                 // it has acknowledged the entries up to id
	factFollowed                     // it has accepted a message of the leader id.Leader
	factWon                          // it has won the election of id.Leader
	factLeads                        // it has begun to lead under id.Leader
	factCommitted                    // as leader it has committed id.Index
	factRead                         // its read was confirmed, with id.Index
)

// factsID is the number of a list of facts.
type factsID uint32

// observer implements [replica.Observer]. It records the facts of an input in their order.
//
// Owner: the [node] it is part of.
type observer struct {
	n     *node
	facts []fact
	// status and log are those before the step that is being observed.
	status consensus.Status
	log    logID
	// floors are the newest that the core was given: that of a node that was rolled back, and an
	// entry that a peer has committed.
	floors [2]codec.LogID
	// answered has the nodes that have answered a request for a vote in this life.
	answered [nodesMax]bool
	// notices counts those of this round that were looked at.
	notices int
}

// begin is called before the first round.
func (o *observer) begin() {
	member := o.n.member
	o.status, o.log = member.Core().Status(), o.n.storage.written.log
	if o.status.WentBack {
		o.floors[0] = consensus.MoreThanAny
	}
	o.floors[1] = member.PublishedStatus().Floor.Entry
}

// floor returns the entry that the node waits for, zero for none.
func (o *observer) floor() codec.LogID {
	if floor := codec.MaxLogID(o.floors[0], o.floors[1]); floor.Compare(o.status.LastLog) > 0 {
		return floor
	}
	return codec.LogID{}
}

func (o *observer) add(f fact) {
	if !slices.Contains(o.facts, f) {
		o.facts = append(o.facts, f)
	}
}

func (o *observer) noteArrival(from codec.NodeID, p *packet) {
	if p.answersGreeting() {
		answer := control.Decode(&p.Packet).(control.HelloAck)
		o.add(fact{kind: factHeard, id: answer.LastLog, peer: from, commit: p.senderCommit})
	}
}

func (o *observer) readNotices() {
	notices := o.n.work.Notices
	for _, notice := range notices[o.notices:] {
		if back, is := notice.Event.(contract.DiskWentBack); is && back.Node == o.n.id {
			o.add(fact{kind: factTold})
		}
	}
	o.notices = len(notices)
}

func (o *observer) endRound() {
	o.readNotices()
	o.notices = 0
	for _, answer := range o.n.work.Reads {
		if answer.Step == replica.ReadConfirmed {
			o.add(fact{kind: factRead, id: codec.LogID{Index: answer.Index}})
		}
	}
}

func (o *observer) Stepped(in *consensus.Input, out *consensus.Output) {
	now := o.n.member.Status()
	o.readNotices()
	o.notePromises(in, out)
	switch in.Kind {
	case consensus.InputMessage:
		if in.Message.Kind == codec.MessageVoteReply {
			o.answered[positionOf(in.Peer)] = true
		}
	case consensus.InputWentBack:
		o.floors[0] = in.Log
	case consensus.InputCommitted:
		o.floors[1] = in.Log
	}
	for _, e := range out.Events {
		if e.Kind == consensus.ElectionWon {
			o.add(fact{kind: factWon, id: codec.LogID{Leader: e.Vote.Leader}, log: o.log})
		}
	}
	led := o.status.Role == consensus.Leader
	if !led && now.Role == consensus.Leader {
		o.n.checkAsked(o.answered)
		o.add(fact{kind: factLeads, id: codec.LogID{Leader: now.Vote.Leader}, log: o.n.storage.written.log})
	}
	// A leader may commit and step down in one step. If its vote has changed, it was told the
	// commit index by its successor.
	if led && now.Vote == o.status.Vote && now.Commit > o.status.Commit {
		o.add(fact{kind: factCommitted, id: codec.LogID{Index: now.Commit}, log: o.log})
	}
	o.n.checkStep(in, out, &o.status, o.log)
	o.status, o.log = *now, o.n.storage.written.log
}

// notePromises records the votes and acknowledgements of a step. They count from when the node
// decides on them, since it can't take back one that waits for the disk.
func (o *observer) notePromises(in *consensus.Input, out *consensus.Output) {
	now, m := o.n.member.Status(), &in.Message
	isMessage := in.Kind == consensus.InputMessage
	grants := isMessage && m.Kind == codec.MessageVote && !m.PreVote && now.Vote == m.Vote
	if grants || (out.Write.HasVote && now.Role >= consensus.Candidate) {
		o.add(fact{kind: factVoted})
	}
	fromLeader := isMessage && (m.Kind == codec.MessageAppend || m.Kind == codec.MessageHeartbeat)
	if !(fromLeader || in.Kind == consensus.InputInstall) || now.Vote != m.Vote {
		return
	}
	o.add(fact{kind: factFollowed, id: codec.LogID{Leader: m.Vote.Leader}})
	core := o.n.member.Core()
	if m.Kind != codec.MessageHeartbeat && core.Holds(m.Log) {
		last, _ := core.LogIDAt(core.Verified())
		o.add(fact{kind: factAcknowledged, id: last})
	}
}

func (o *observer) Proposed(codec.FrameMeta, pipeline.Traces) {}
func (o *observer) Committed(codec.Index)                     {}

func (o *observer) Forwarded(contract.TraceParent, string, int) (func(contract.StageTime), func(codec.LogID, error)) {
	return nil, nil
}
