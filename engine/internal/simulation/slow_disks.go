package simulation

import "time"

// slowSyncs is the number of slow syncs that an election may take, beyond the usual time. Each
// attempt needs three or more. If every voter is needed, half of them may end in a split vote.
const slowSyncs = 120

// electOnSlowDisks makes syncs take longer than the election timeout on most nodes of a healthy
// cluster, and crashes its leader. A leader can commit on such disks, so one must be elected.
func (s *run) electOnSlowDisks() {
	if !s.faults.on[ClassStall] || s.trial != nil || s.over() || !s.settled() {
		return
	}
	r := s.faults.rolls[ClassStall]
	longest := 4 * s.shape.timeout
	if s.shape.diskStall > 0 {
		longest = min(longest, s.shape.diskStall*3/4) // beyond the limit, a leader must step down
	}
	// Nodes of an abandoned history campaign for ever, and each time cost the others a slow sync.
	if longest <= s.shape.timeout || len(s.check.histories) > 1 {
		return
	}
	sync := logDuration(r, s.shape.timeout, longest)
	s.tracef("syncs take %v", sync)
	for _, n := range s.nodes {
		if r.IntN(4) > 0 {
			n.disk.slow = sync
		}
	}
	former := s.leader()
	before := former.status.LastLog.Index
	former.crash(r, r.IntN(2) == 0)
	former.start()
	commits := func() bool {
		l := s.leader()
		return l != nil && l.status.Commit > before
	}
	s.within(answerTimeouts*2*s.shape.timeout+slowSyncs*sync, commits)
	elected := commits()
	for _, n := range s.nodes {
		n.disk.slow = 0
	}
	if elected {
		s.counts[CountSlowElections]++
	} else if !s.over() && !s.liftFloors() {
		s.violate("no leader commits while syncs take %v%s", sync, s.describeNodes())
	}
	s.await("equal logs after disks were slow", s.settled)
	s.freshWrite()
}

// slowCampaign returns how much longer than usual a leader may wait for its first answers, after a
// campaign of the given duration.
func (h *shape) slowCampaign(took time.Duration) time.Duration {
	if took < h.timeout/2 {
		return 0
	}
	return min(took, max(h.diskStall, 4*2*h.timeout))
}
