package storagetest

import (
	"github.com/millrace/millrace/codec"
)

// populatedGroup returns a log with entries, a base, memberships, a vote, a commit index, and a
// frame that was truncated.
func (s *logRun) populatedGroup() *group {
	g := s.group(1)
	g.submit(codec.LogWrite{Frame: g.membership("a:1")})
	g.append(3, 40)
	g.submit(codec.LogWrite{Frame: g.membership("a:2")})
	g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true}, Frame: g.normal(9, 40), Commit: 5})
	g.purge(4)
	g.wait(g.truncate(11))
	return g
}

var reopenCases = []logCase{
	{name: "a group keeps everything", needs: needRemoves, run: func(s *logRun) {
		g := s.populatedGroup()
		for range 3 {
			g.close()
			g.openInSameLog()
			g.wait(g.append(2, 40))
		}
		s.restartIfKept()
	}},
	{name: "closing a group makes its writes durable", needs: needRemoves | needKeeps | needCrash, run: func(s *logRun) {
		g := s.group(1)
		for range 50 {
			g.append(2, 100)
		}
		g.close()
		s.crash()
		s.reopen()
	}},
	{name: "a closed group gets no reports", needs: needRemoves, run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		a.append(1, 40)
		a.close()
		_, before, _ := a.reports.lastReport()
		for range 50 {
			b.wait(b.append(1, 40))
		}
		if _, after, _ := a.reports.lastReport(); after != before {
			s.Errorf("flushed was called after the group was closed")
		}
	}},
	{name: "during writes of another group", needs: needRemoves, run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		s.concurrently(b.churn(30), func(own *logRun) {
			a.s = own
			for range 30 {
				a.append(2, 100)
				a.close()
				a.openInSameLog()
			}
		})
		a.s = s
		b.wait(b.append(2, 40))
		a.close()
		b.check()
		a.openInSameLog()
		s.restartIfKept()
	}},
}

var removeCases = []logCase{
	{name: "only the vote is left", needs: needRemoves, run: func(s *logRun) {
		g := s.populatedGroup()
		g.remove()
		g.openInSameLog()
		s.restartIfKept()
	}},
	{name: "a group that never voted", needs: needRemoves, run: func(s *logRun) {
		g := s.elevenEntries()
		g.remove()
		g.openInSameLog()
		s.restartIfKept()
	}},
	{name: "another group is unaffected", needs: needRemoves, run: func(s *logRun) {
		other := s.group(2)
		other.appendMany(5, 40)
		g := s.populatedGroup()
		g.remove()
		other.check()
		other.wait(other.append(2, 40))
		if s.restartIfKept(); s.config.Forgets {
			other.check()
		}
	}},
	{name: "the group starts again", needs: needRemoves, run: func(s *logRun) { // and is removed again
		g := s.populatedGroup()
		for range 4 {
			g.remove()
			g.openInSameLog()
			g.leader.Term++
			g.append(3, 40)
			g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader}, Frame: g.membership("a:9")}))
			g.check()
			s.restartIfKept()
		}
	}},
	{name: "a new log is as good as the old one", needs: needRemoves, run: func(s *logRun) {
		g := s.populatedGroup()
		g.remove()
		g.openInSameLog()
		g.leader.Term++
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true}}))
		s.restartIfKept()
		g.jump(codec.LogID{Leader: g.leader, Index: 7}, "a:7")
		g.append(4, 40)
		g.append(2, 40)
		g.purge(11)
		g.wait(g.truncate(12))
		g.check()
		s.restartIfKept()
	}},
	{name: "long ago", needs: needRemoves | needKeeps, run: func(s *logRun) { // logs may move the removal to free space
		g, other := s.populatedGroup(), s.group(2)
		g.remove()
		for range 3 {
			other.appendMany(other.last()+200, 400)
			other.wait(other.purge(other.last()))
			s.restart()
		}
	}},
	{name: "a removal outlives a power cut", needs: needRemoves | needKeeps | needCrash, run: func(s *logRun) {
		g := s.populatedGroup()
		for range 4 {
			g.remove()
			s.crash()
			s.reopen()
			g.leader.Term++
			g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader}, Frame: g.normal(2, 40)}))
			s.crash()
			s.reopen()
		}
	}},
}
