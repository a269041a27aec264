package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// diskWatch tracks how far the log is durable, and detects a stalled disk.
type diskWatch struct {
	r         *common
	admitting *admitting

	// submitted is the Seq of the newest write, and flushed the Seq up to which the core knows all
	// writes to be durable.
	submitted, flushed uint64
	// others is how often the log did other work first, as of the last [diskWatch.takeProgress].
	others uint64
	// waiting is when the current wait began: at the log's last progress, or at the first write
	// after it had flushed everything.
	waiting consensus.Instant
	// unwatched is set while a flush does not wake the member, so that its duration is unknown.
	unwatched bool
	// checkedAt is the last round in which writes waited.
	checkedAt consensus.Instant
	// recheck is set if the wait seemed a stall after a time without rounds. The process may have
	// been frozen together with the log's goroutines, so they get until then.
	recheck timer
	// stalled is set while a reported stall lasts, and since is when that stall began.
	stalled bool
	since   consensus.Instant
}

func (d *diskWatch) noteSubmit(seq uint64) {
	// Only the first pending write starts the clock, or steady writes would hide a stalled disk.
	if d.flushed == d.submitted {
		d.waiting = d.r.now
	}
	d.submitted = seq
}

// takeProgress returns the Seq up to which the log is durable, and whether the disk has made any
// progress since the last call.
func (d *diskWatch) takeProgress() (seq uint64, progressed bool) {
	seq, others := d.r.log.Progress()
	if seq == d.flushed && others == d.others {
		return seq, false
	}
	if seq > d.flushed && !d.unwatched {
		d.admitting.window.NoteFlush(time.Duration(d.r.now - d.waiting))
	}
	d.flushed = seq
	d.others = others
	d.waiting = d.r.now
	return seq, true
}

// waits returns how long the log has flushed none of the waiting writes, 0 if none wait.
func (d *diskWatch) waits(now consensus.Instant) time.Duration {
	if d.flushed >= d.submitted {
		return 0
	}
	return time.Duration(now - d.waiting)
}

// hasWork reports whether a stall may have begun or ended.
func (d *diskWatch) hasWork() bool { return d.stalled || d.flushed < d.submitted || d.recheck.set }

func (d *diskWatch) round() {
	now, timeout := d.r.now, d.r.cfg.ElectionTimeoutMin
	waits, unseen := d.waits(now), time.Duration(now-d.checkedAt)
	d.checkedAt = now
	if waits < timeout {
		d.recheck = timer{}
	}
	switch {
	case !d.stalled && waits >= timeout:
		if unseen > timeout/2 {
			d.recheck.startOnce(now.Add(timeout / 2))
		}
		if d.recheck.pending(now) {
			return
		}
		d.stalled, d.recheck = true, timer{}
		d.since = now.Add(-waits)
		d.r.notice(event.Warn("disk has stalled: it has flushed nothing; "+
			"check the disk and the kernel's log, or raise DiskStallTimeout if such pauses are normal",
			"waited", waits).And(contract.DiskStalled{Waits: waits}))
	case d.stalled && waits < time.Duration(now-d.since):
		// The current wait is shorter than the stall, so the disk has made progress.
		d.stalled = false
		stalled := time.Duration(now - d.since)
		d.r.notice(event.Info("disk has recovered", "waited", event.UnlessZero(stalled)).And(contract.DiskRecovered{Stalled: stalled}))
	}
}

// silenceWatch detects connected peers and leaders that fall silent. The transport reports peers
// that are not connected.
type silenceWatch struct {
	status    func() *PublishedStatus
	r         *common
	nextCheck consensus.Instant
	// peers has the peers that were reported as silent.
	peers map[codec.NodeID]bool
	// leaderlessSince is when a check first found no leader. It is 0 while a leader is heard.
	leaderlessSince consensus.Instant
	// leaderHeard is when a leader was last heard after leaderlessSince, or became known.
	leaderHeard consensus.Instant
	// lostLeader is a leadership that has been silent for so long that it no longer counts, or
	// zero.
	lostLeader codec.Vote
	// stored is the vote that the log had at startup. It becomes zero once its leader is heard.
	stored codec.Vote
	// warnAt is when a missing leader is reported next, and warned is set once it has been.
	warnAt consensus.Instant
	warned bool
}

// silentTimeouts is how many maximum election timeouts of silence are reported. A cluster that can
// elect a leader has one by then.
const silentTimeouts = 3

func (s *silenceWatch) round() {
	r := s.r
	s.nextCheck = r.now.Add(r.cfg.ElectionTimeoutMin)
	if r.status.Role == consensus.Leader {
		s.checkPeers()
	} else {
		s.peers = nil
	}
	if !r.core.Postpones(r.now) { // an only voter waits on purpose
		s.checkLeader()
	}
}

// deadline returns the latest time for the next round. A node that can't be elected has no timer of
// its own for a silent leader.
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
			r.notice(event.Warn("peer is connected but not responding: check whether its process is paused or hung",
				"peer", p.Node, "waited", waited))
		case told && !silent:
			delete(s.peers, p.Node)
			r.notice(event.Info("peer is responding again", "peer", p.Node))
		}
	}
}

func (s *silenceWatch) checkLeader() {
	r := s.r
	if r.core.Membership() == nil || r.core.HearsLeader(r.now) {
		if s.warned {
			waited := time.Duration(r.now - s.leaderlessSince)
			r.notice(event.Info("contact with a leader restored", "leader", r.status.Leader, "waited", event.UnlessZero(waited)))
		}
		s.leaderlessSince = 0
		s.warned = false
		s.lostLeader = codec.Vote{}
		return
	}
	if s.leaderlessSince == 0 {
		s.leaderlessSince = r.now
		s.warnAt = r.now.Add(silentTimeouts * r.cfg.ElectionTimeoutMax)
	}
	// A quorum would have elected another leader by now. Stop naming the old one, or callers would
	// keep trying it.
	silentSince := max(s.leaderlessSince, s.leaderHeard)
	if r.status.Leader != 0 && r.now >= silentSince.Add(r.cfg.ElectionTimeoutMax) {
		s.lostLeader = r.status.Vote
	}
	if r.now < s.warnAt {
		return
	}
	waited := time.Duration(r.now - s.leaderlessSince)
	s.warned = true
	s.warnAt = r.now.Add(waited) // the intervals double
	r.notice(event.Warn("no contact with a leader; writes are failing; "+
		`check the network if the other nodes have one, or else see "Lost quorum" in docs/operations.md`,
		"waited", event.UnlessZero(waited), "awaits", s.status().Awaits()))
}

// noteLeaderMessage notes that the leader from before the restart still leads.
func (s *silenceWatch) noteLeaderMessage(p *codec.Packet) {
	m := &p.Message
	if s.stored.IsZero() || m.Vote != s.stored {
		return
	}
	if m.Vote.Leader.Node == p.Node && isAppendOrHeartbeat(m) {
		s.stored = codec.Vote{}
	}
}

// noteHeard runs after each step, so that a leader that returns counts again before the next check.
func (s *silenceWatch) noteHeard() {
	if s.leaderlessSince != 0 && s.r.core.HearsLeader(s.r.now) {
		s.leaderHeard = s.r.now
		s.lostLeader = codec.Vote{}
	}
}

// notePause reports a pause of this member, which others may have taken for dead. It restarts the
// checks, since the peers' silence meanwhile is unknown.
func (s *silenceWatch) notePause(waited time.Duration) {
	s.r.notice(event.Warn("node was paused: its process or machine was suspended or got no CPU time, or a callback blocked it; "+
		"check for swapping, CPU limits and busy processors",
		"waited", waited))
	s.nextCheck = s.r.now.Add(silentTimeouts * s.r.cfg.ElectionTimeoutMax)
}
