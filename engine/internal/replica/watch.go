package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// diskWatch tracks how far the log is durable, and detects a stalled disk.
type diskWatch struct {
	r                  *Replica
	submitted, flushed uint64            // Seq of the newest write, and up to which the core knows all to be durable
	others             uint64            // how often the log did other work first, as far as the core knows
	waiting            consensus.Instant // when the log last completed a flush, or got the first write to flush
	unwatched          bool              // a flush does not wake the member, so its time is unknown
	stalled            bool
	since              consensus.Instant
}

func (d *diskWatch) submits(seq uint64) {
	if d.flushed == d.submitted {
		d.waiting = d.r.now
	}
	d.submitted = seq
}

// takeProgress returns the Seq up to which the log is durable, and whether the disk has made any
// progress since the last call.
func (d *diskWatch) takeProgress() (seq uint64, news bool) {
	seq, others := d.r.log.Progress()
	if seq == d.flushed && others == d.others {
		return seq, false
	}
	if seq > d.flushed && !d.unwatched {
		d.r.admitting.window.NoteFlush(time.Duration(d.r.now - d.waiting))
	}
	d.flushed, d.others, d.waiting = seq, others, d.r.now
	return seq, true
}

// waits returns how long the log has flushed none of the waiting writes, 0 if none wait.
func (d *diskWatch) waits(now consensus.Instant) time.Duration {
	if d.flushed >= d.submitted {
		return 0
	}
	return time.Duration(now - d.waiting)
}

func (d *diskWatch) round() {
	now := d.r.now
	waits := d.waits(now)
	switch {
	case !d.stalled && waits >= d.r.cfg.ElectionTimeoutMin:
		d.stalled, d.since = true, now.Add(-waits)
		d.r.notice(event.DiskStalled{Waited: waits})
	case d.stalled && waits < time.Duration(now-d.since):
		d.stalled = false
		d.r.notice(event.DiskRecovered{Stalled: time.Duration(now - d.since)})
	}
}

// silenceWatch detects connected peers and leaders that fall silent. The transport reports peers that are not
// connected.
type silenceWatch struct {
	r               *Replica
	nextCheck       consensus.Instant
	peers           map[codec.NodeID]bool // peers reported as silent
	leaderlessSince consensus.Instant     // when a check first found no leader; 0 while one is heard
	leaderHeard     consensus.Instant     // when the leader was last heard after that, or became known
	lostLeader      codec.Vote            // leadership that was silent for so long that it no longer counts; zero for none
	stored          codec.Vote            // leadership in the log at startup, until its leader is heard; else zero
	warnAt          consensus.Instant     // next warning about a missing leader
	warned          bool
}

// silentTimeouts is how many maximum election timeouts of silence are reported. A cluster that can elect a leader has
// one by then.
const silentTimeouts = 3

func (s *silenceWatch) round() {
	r := s.r
	if r.now < s.nextCheck {
		return
	}
	s.nextCheck = r.now.Add(r.cfg.ElectionTimeoutMin)
	if r.status.Role == consensus.Leader {
		s.checkPeers()
	} else {
		s.peers = nil
	}
	s.checkLeader()
}

// deadline returns the latest time for the next round. A node that can't be elected has no timer of its own for a
// silent leader.
func (s *silenceWatch) deadline() consensus.Instant {
	if s.r.core.Membership() == nil || s.r.deadline != consensus.Never {
		return consensus.Never
	}
	return max(s.nextCheck, s.r.now+1)
}

func (s *silenceWatch) checkPeers() {
	r := s.r
	r.peers = r.core.Peers(r.peers[:0])
	for i := range r.peers {
		p := &r.peers[i]
		waited := p.Silent(r.now)
		silent := waited >= silentTimeouts*r.cfg.ElectionTimeoutMax
		switch told := s.peers[p.Node]; {
		case silent && !told && r.table.Reaches(p.Node):
			if s.peers == nil {
				s.peers = map[codec.NodeID]bool{}
			}
			s.peers[p.Node] = true
			r.notice(event.PeerSilent{Peer: p.Node, Waited: waited})
		case told && !silent:
			delete(s.peers, p.Node)
			r.notice(event.PeerAnswers{Peer: p.Node})
		}
	}
}

func (s *silenceWatch) checkLeader() {
	r := s.r
	if r.core.Membership() == nil || r.core.HearsLeader(r.now) {
		if s.warned {
			r.notice(event.LeaderHeard{Leader: r.status.Leader, Waited: time.Duration(r.now - s.leaderlessSince)})
		}
		s.leaderlessSince, s.warned, s.lostLeader = 0, false, codec.Vote{}
		return
	}
	if s.leaderlessSince == 0 {
		s.leaderlessSince, s.warnAt = r.now, r.now.Add(silentTimeouts*r.cfg.ElectionTimeoutMax)
	}
	if r.status.Leader != 0 && r.now >= max(s.leaderlessSince, s.leaderHeard).Add(r.cfg.ElectionTimeoutMax) {
		s.lostLeader = r.status.Vote // a quorum would have elected another leader by now; callers would otherwise keep asking the old one
	}
	if r.now < s.warnAt {
		return
	}
	waited := time.Duration(r.now - s.leaderlessSince)
	s.warned, s.warnAt = true, r.now.Add(waited)
	r.notice(event.Leaderless{Waited: waited})
}

// noteLeaderMessage notes that the leader from before the restart still leads.
func (s *silenceWatch) noteLeaderMessage(p *codec.Packet) {
	m := &p.Message
	if m.Vote == s.stored && !s.stored.IsZero() && m.Vote.Leader.Node == p.Node && (m.Kind == codec.MessageAppend || m.Kind == codec.MessageHeartbeat) {
		s.stored = codec.Vote{}
	}
}

func (s *silenceWatch) noteHeard() {
	if s.leaderlessSince != 0 && s.r.core.HearsLeader(s.r.now) {
		s.leaderHeard, s.lostLeader = s.r.now, codec.Vote{}
	}
}

// notePause reports a pause of this member, which others may have taken for dead. It restarts the checks, since the
// peers' silence meanwhile is unknown.
func (s *silenceWatch) notePause(waited time.Duration) {
	s.r.notice(event.NodePaused{Late: waited})
	s.nextCheck = s.r.now.Add(silentTimeouts * s.r.cfg.ElectionTimeoutMax)
}
