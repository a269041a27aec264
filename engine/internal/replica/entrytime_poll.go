package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// pollInterval is how often a leader that writes the time asks for the clocks of the voters.
const pollInterval = ClockLeadMax / 2

// clockPoll finds the agreed time of a leadership: the latest time that the wall clocks of a
// majority of the voters have reached. One clock can't make it leap. Weights and flexible quorums
// don't count here, since they can make one node a quorum.
//
// A poll ends when all voters have answered, or after an election timeout.
type clockPoll struct {
	// agreed is the result of the newest poll that a majority has answered; zero for none.
	agreed reading
	// settled says that further answers are not worth waiting for: a poll has ended, or a majority
	// agrees with the leader's clock.
	settled bool
	// unaided says that the leader can't get a majority's clocks, and has to judge its own: too few
	// voters have the protocol level.
	unaided bool

	token          uint64
	endsAt, nextAt consensus.Instant // of the open poll, and of the next one
	// voters has the other voters while a poll is open, and is empty otherwise.
	voters []polledVoter
}

type polledVoter struct {
	id       codec.NodeID
	askAt    consensus.Instant // when the query is to be sent, or sent again
	answered bool
	clock    reading
}

func (p *clockPoll) open() bool { return len(p.voters) > 0 }

// majority returns how many voters are a majority, the leader included. The poll must be open.
func (p *clockPoll) majority() int { return (len(p.voters)+1)/2 + 1 }

// beginPoll opens a poll, if there is anybody to ask.
func (k *timekeeper) beginPoll() {
	r, p := k.r, &k.poll
	p.token, p.endsAt = uint64(r.now), r.now.Add(r.cfg.ElectionTimeoutMin)
	p.nextAt = r.now.Add(pollInterval)
	m := r.core.Membership()
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != r.cfg.Node && m.IsVoter(id) {
			p.voters = append(p.voters, polledVoter{id: id})
		}
	}
	if !p.open() {
		k.endPoll()
		return
	}
	k.continuePoll()
}

// continuePoll sends the queries that are due. A leader has a round at least with each heartbeat.
func (k *timekeeper) continuePoll() {
	r, p := k.r, &k.poll
	if r.now >= p.endsAt {
		k.endPoll()
	}
	for i := range p.voters {
		v := &p.voters[i]
		if !v.answered && r.now >= v.askAt && r.table.TellsClock(v.id) {
			v.askAt = r.now.Add(r.cfg.HeartbeatInterval)
			r.SendControl(v.id, control.ClockQuery{Token: p.token})
		}
	}
}

func (k *timekeeper) endPoll() {
	r, p := k.r, &k.poll
	able := 1
	for _, v := range p.voters {
		if r.table.TellsClock(v.id) {
			able++
		}
	}
	p.unaided = able < p.majority() && !r.levels.reached(timeLevel)
	p.voters, p.settled = p.voters[:0], true
}

// handleClockQuery answers even if the leader's level is not known yet: the query proves it.
func (k *timekeeper) handleClockQuery(from codec.NodeID, m control.ClockQuery) {
	if k.r.cfg.level() >= timeLevel {
		k.r.SendControl(from, control.ClockReply{Token: m.Token, Millis: k.clock()})
	}
}

// noteAnswer counts a voter's clock. The time that the answer has travelled is not added, so the
// agreed time errs on the early side.
func (k *timekeeper) noteAnswer(from codec.NodeID, m control.ClockReply) {
	p := &k.poll
	i := slices.IndexFunc(p.voters, func(v polledVoter) bool { return v.id == from })
	if i < 0 || m.Token != p.token {
		return
	}
	p.voters[i].answered, p.voters[i].clock = true, reading{m.Millis, k.uptime}

	own := k.clock()
	clocks, near := []int64{own}, 1
	for _, v := range p.voters {
		if v.answered {
			v.clock.advance(k.uptime, time.Millisecond)
			clocks = append(clocks, v.clock.millis)
			if between(own, v.clock.millis).Abs() <= ClockLeadMax {
				near++
			}
		}
	}
	if len(clocks) < p.majority() {
		return
	}
	slices.Sort(clocks)
	p.agreed, p.unaided = reading{clocks[len(clocks)-p.majority()], k.uptime}, false
	p.settled = p.settled || near >= p.majority()
	if len(clocks) > len(p.voters) {
		k.endPoll()
	}
}
