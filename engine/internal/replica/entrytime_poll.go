package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// pollInterval is how often a leader that writes the time polls the clocks of the voters.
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

	// token identifies the open poll, so that a late answer to an earlier one does not count.
	token          uint64
	endsAt, nextAt consensus.Instant // of the open poll, and of the next one
	// voters has the other voters while a poll is open, and is empty otherwise.
	voters []polledVoter
}

type polledVoter struct {
	id       codec.NodeID
	queryAt  consensus.Instant // when the query is to be sent, or sent again
	answered bool
	clock    reading
}

func (p *clockPoll) open() bool { return len(p.voters) > 0 }

// majority returns how many voters are a majority, the leader included. The poll must be open.
func (p *clockPoll) majority() int { return (len(p.voters)+1)/2 + 1 }

// beginPoll opens a poll, if there is another voter. An only voter's poll stays unsettled, since it
// may get a peer before it has written a time.
func (tk *timekeeper) beginPoll() {
	if tk.onlyVoter() {
		return
	}
	r, p := tk.r, &tk.poll
	p.token = uint64(r.now)
	p.endsAt = r.now.Add(r.cfg.ElectionTimeoutMin)
	p.nextAt = r.now.Add(pollInterval)
	m := r.core.Membership()
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != r.cfg.Node && m.IsVoter(id) {
			p.voters = append(p.voters, polledVoter{id: id})
		}
	}
	tk.continuePoll()
}

// continuePoll sends the queries that are due. A leader has a round at least with each heartbeat.
func (tk *timekeeper) continuePoll() {
	r, p := tk.r, &tk.poll
	if r.now >= p.endsAt {
		tk.endPoll()
	}
	for i := range p.voters {
		v := &p.voters[i]
		if !v.answered && r.now >= v.queryAt {
			v.queryAt = r.now.Add(r.cfg.HeartbeatInterval)
			r.SendControl(v.id, control.ClockQuery{Token: p.token})
		}
	}
}

func (tk *timekeeper) endPoll() {
	p := &tk.poll
	p.voters = p.voters[:0]
	p.settled = true
}

func (tk *timekeeper) handleClockQuery(from codec.NodeID, m control.ClockQuery) {
	tk.r.SendControl(from, control.ClockReply{Token: m.Token, Millis: tk.clock()})
}

// noteAnswer counts a voter's clock. The time that the answer has travelled is not added, so the
// agreed time errs on the early side.
func (tk *timekeeper) noteAnswer(from codec.NodeID, m control.ClockReply) {
	p := &tk.poll
	i := slices.IndexFunc(p.voters, func(v polledVoter) bool { return v.id == from })
	if i < 0 || m.Token != p.token {
		return
	}
	p.voters[i].answered = true
	p.voters[i].clock = reading{m.Millis, tk.uptime}

	own := tk.clock()
	clocks := []int64{own}
	near := 1 // clocks that are close to the leader's, its own included
	for _, v := range p.voters {
		if v.answered {
			v.clock.advance(tk.uptime, time.Millisecond)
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
	// A majority has reached this time, so a minority of fast clocks can't raise it.
	p.agreed = reading{clocks[len(clocks)-p.majority()], tk.uptime}
	p.settled = p.settled || near >= p.majority()
	if len(clocks) > len(p.voters) { // all have answered
		tk.endPoll()
	}
}
