package storagetest

import (
	"maps"

	"github.com/millrace/millrace/codec"
)

var commitCases = []logCase{
	{name: "is saved with a frame", needs: needKeeps, run: func(s *logRun) {
		g := s.group(1)
		g.appendMany(5, 40)
		g.wait(g.submit(codec.LogWrite{Frame: g.normal(1, 40), Commit: 4}))
		s.close()
		s.open()
		if state := g.openAgain(); state.Commit != 4 {
			s.Fatalf("saved commit %d after Close, want 4", state.Commit)
		}
	}},
	{name: "alone is reported too", run: func(s *logRun) {
		g := s.group(1)
		g.appendMany(5, 40)
		g.wait(g.submit(codec.LogWrite{Commit: 3}))
		g.wait(g.submit(codec.LogWrite{Commit: 3}))
		g.wait(g.append(1, 40))
		g.check()
		s.restartIfKept()
	}},
	{name: "is never higher than submitted", needs: needKeeps, run: func(s *logRun) { // checkState compares it
		g := s.group(1)
		for i := range codec.Index(20) {
			g.submit(codec.LogWrite{Frame: g.normal(1, 40), Commit: i})
		}
		g.wait(g.seq)
		s.restart()
	}},
	{name: "is separate for each group", needs: needKeeps, run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		a.submit(codec.LogWrite{Frame: a.normal(5, 40), Commit: 2})
		b.submit(codec.LogWrite{Frame: b.normal(5, 40), Commit: 4})
		a.wait(a.submit(codec.LogWrite{Frame: a.normal(1, 40), Commit: 3}))
		b.wait(b.seq)
		s.close()
		s.open()
		if x, y := a.openAgain().Commit, b.openAgain().Commit; x != 3 || y != 4 {
			s.Fatalf("saved commits %d and %d, want 3 and 4", x, y)
		}
	}},
}

var reportCases = []logCase{
	{name: "every write is reported", run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.append(1, 40))
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader}}))
		g.wait(g.submit(codec.LogWrite{Commit: 1}))
		g.wait(g.append(1, 40))
		g.wait(g.truncate(1))
		g.wait(g.append(1, 40))
		g.wait(g.purge(1))
		g.wait(g.jump(codec.LogID{Leader: g.leader, Index: 50}, ""))
		g.wait(g.submit(codec.LogWrite{}))
	}},
	{name: "in order, none before it was submitted", run: func(s *logRun) { // flushed checks that
		g := s.group(1)
		for range 300 {
			g.append(1, 40)
		}
		g.wait(g.seq)
		if seq, _, err := g.reports.lastReport(); seq != g.seq || err != nil {
			s.Fatalf("reported up to %d with %v, want %d", seq, err, g.seq)
		}
	}},
	{name: "sequence numbers may have gaps", run: func(s *logRun) {
		g := s.group(1)
		for _, seq := range []uint64{7, 8, 1000, 1 << 60} {
			g.wait(g.submitAs(seq, codec.LogWrite{Frame: g.normal(1, 40)}))
		}
		g.check()
	}},
	{name: "sequence numbers restart after reopening", needs: needKeeps, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.submitAs(1000, codec.LogWrite{Frame: g.normal(1, 40)}))
		s.restart()
		g.wait(g.submitAs(1, codec.LogWrite{Frame: g.normal(1, 40)}))
	}},
	{name: "each group gets its own", run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		a.seq = 500
		for range 20 {
			a.append(1, 40)
			b.append(1, 40)
		}
		a.wait(a.seq)
		b.wait(b.seq)
		idle := s.group(3)
		a.wait(a.append(1, 40))
		if _, calls, _ := idle.reports.lastReport(); calls > 0 {
			s.Fatalf("a group without writes got %d reports", calls)
		}
	}},
}

func (s *logRun) checkPeers(want map[codec.NodeID]codec.Incarnation) {
	s.Helper()
	if got := s.log.Peers(); !maps.Equal(got, want) {
		s.Fatalf("Peers returned %v, want %v", got, want)
	}
}

var peerCases = []logCase{
	{name: "are stored", run: func(s *logRun) {
		want := map[codec.NodeID]codec.Incarnation{}
		for id := range codec.NodeID(5) {
			want[id+1] = codec.Incarnation{byte(id), 1}
			if err := s.remember(id+1, want[id+1]); err != nil {
				s.Fatalf("RememberPeer: %v", err)
			}
		}
		s.checkPeers(want)
		if s.restartIfKept(); !s.config.Forgets {
			s.checkPeers(want)
		}
	}},
	{name: "the newest incarnation counts", run: func(s *logRun) {
		for i := range byte(3) {
			if err := s.remember(9, codec.Incarnation{i + 1}); err != nil {
				s.Fatalf("RememberPeer: %v", err)
			}
		}
		want := map[codec.NodeID]codec.Incarnation{9: {3}}
		s.checkPeers(want)
		if s.restartIfKept(); !s.config.Forgets {
			s.checkPeers(want)
		}
	}},
	{name: "the map from Peers belongs to the caller", run: func(s *logRun) {
		if err := s.remember(9, codec.Incarnation{1}); err != nil {
			s.Fatalf("RememberPeer: %v", err)
		}
		peers := s.log.Peers()
		peers[9] = codec.Incarnation{2}
		peers[10] = codec.Incarnation{3}
		s.checkPeers(map[codec.NodeID]codec.Incarnation{9: {1}})
	}},
	{name: "between writes of groups", run: func(s *logRun) {
		g := s.group(1)
		for i := range byte(10) {
			g.append(2, 40)
			if err := s.remember(9, codec.Incarnation{i + 1}); err != nil {
				s.Fatalf("RememberPeer: %v", err)
			}
		}
		g.wait(g.seq)
		g.check()
		s.restartIfKept()
	}},
	{name: "not after Close", run: func(s *logRun) {
		l := s.log
		s.close()
		replies := expect[error]("RememberPeer", 1)
		l.RememberPeer(9, codec.Incarnation{1}, replies.put)
		if err := replies.only(s); err == nil {
			s.Fatal("RememberPeer after Close succeeded")
		}
	}},
}

var closeCases = []logCase{
	{name: "makes waiting writes durable", needs: needKeeps, run: func(s *logRun) {
		g := s.group(1)
		for range 50 {
			g.append(2, 100)
		}
		g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true}})
		s.close()
		if seq, _, err := g.reports.lastReport(); seq != g.seq || err != nil {
			s.Errorf("reported up to %d with %v when Close returned, want %d", seq, err, g.seq)
		}
		s.reopen()
	}},
	{name: "no report after Close", run: func(s *logRun) {
		g := s.group(1)
		for range 50 {
			g.append(2, 100)
		}
		s.close()
		_, before, _ := g.reports.lastReport()
		s.open()
		s.close()
		if _, after, _ := g.reports.lastReport(); after != before {
			s.Errorf("flushed was called after Close")
		}
	}},
	{name: "CleanClose is true", needs: needKeeps, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true},
			Frame: g.normal(2, 40)}))
		for round := range 3 {
			s.close()
			s.open()
			state := g.openAgain()
			if !state.CleanClose {
				s.Fatalf("CleanClose is false after clean close %d", round+1)
			}
			g.checkState(state)
		}
	}},
	{name: "a closed log opens no group", run: func(s *logRun) {
		l := s.log
		s.close()
		if g, _, err := l.Group(1, func(uint64, error) {}); err == nil {
			s.Fatalf("Group after Close returned %v", g)
		}
	}},
	{name: "a group is opened once", run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.append(1, 40))
		if again, _, err := s.log.Group(1, func(uint64, error) {}); err == nil {
			s.Fatalf("opening an open group returned %v", again)
		}
		g.wait(g.append(1, 40))
		g.check()
	}},
	{name: "a place is opened once", needs: needKeeps, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.append(1, 40))
		if again, err := s.place.Open(); err == nil {
			s.Errorf("opening an open log returned %v", again)
			if err := again.Close(); err != nil {
				s.Errorf("Close: %v", err)
			}
		}
		g.wait(g.append(1, 40))
		s.restart()
	}},
	{name: "unopened groups are kept", needs: needKeeps, run: func(s *logRun) {
		a, b := s.group(1), s.group(2)
		a.append(3, 40)
		b.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: b.leader, Committed: true}, Frame: b.membership("a:1")})
		b.append(1, 40)
		b.wait(b.purge(1))
		for range 3 {
			s.close()
			s.open()
			a.checkState(a.openAgain())
			a.appendMany(a.last()+1, 40)
		}
		s.restart()
	}},
}

var crashCases = []logCase{
	{name: "reported writes are kept", needs: needKeeps | needCrash, run: func(s *logRun) {
		g := s.group(1)
		for round := range 6 {
			if round > 0 {
				g.leader.Term++
				g.wait(g.append(2, 100))
			}
			switch round {
			case 1:
				g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true}}))
			case 2:
				g.appendMany(20, 100)
			case 3:
				g.wait(g.truncate(10))
			case 4:
				g.wait(g.purge(g.starts[2] - 1))
			case 5:
				g.wait(g.jump(codec.LogID{Leader: g.leader, Index: 100}, "a:5"))
			}
			s.crash()
			s.reopen()
		}
	}},
	{name: "each report is true at once", needs: needKeeps | needCrash, run: func(s *logRun) {
		g := s.group(1)
		for range 12 {
			g.wait(g.append(1, 300))
			s.crash()
			s.reopen()
		}
	}},
	{name: "unreported writes are lost from the end", needs: needKeeps | needCrash, run: func(s *logRun) {
		g := s.group(1)
		for range 10 {
			g.wait(g.append(2, 100))
			durable := g.last()
			for range 10 {
				g.append(1, 100)
			}
			s.crash()
			s.open()
			state := g.openAgain()
			last := durable
			if frames := framesOf(&state); len(frames) > 0 {
				last = frames[len(frames)-1].Last()
			}
			if last < durable || last > g.last() {
				s.Fatalf("the log ends at %d, but %d was reported and %d submitted", last, durable, g.last())
			}
			g.truncateModel(last)
			g.checkState(state)
			g.check()
		}
	}},
	{name: "CleanClose is false", needs: needKeeps | needCrash, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true},
			Frame: g.normal(2, 40)}))
		s.crash()
		s.open()
		if state := g.openAgain(); state.CleanClose {
			s.Fatal("CleanClose is true after a crash")
		}
		s.restart() // a later clean close doesn't make up for the crash
		s.close()
		s.open()
		if state := g.openAgain(); state.CleanClose {
			s.Fatal("CleanClose is true although the log crashed after the vote was written")
		}
	}},
	{name: "right after opening", needs: needKeeps | needCrash, run: func(s *logRun) { // a clean close counts for one opening
		g := s.group(1)
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true},
			Frame: g.normal(2, 40)}))
		s.restart()
		s.crash()
		s.open()
		state := g.openAgain()
		if g.checkState(state); state.CleanClose {
			s.Fatal("CleanClose is true after a crash that followed a clean close")
		}
	}},
	{name: "peers and incarnation are kept", needs: needKeeps | needCrash, run: func(s *logRun) {
		before := s.log.Incarnation()
		if err := s.remember(9, codec.Incarnation{1}); err != nil {
			s.Fatalf("RememberPeer: %v", err)
		}
		s.crash()
		s.reopen()
		if after := s.log.Incarnation(); after != before {
			s.Fatalf("Incarnation %v after a crash, was %v", after, before)
		}
		s.checkPeers(map[codec.NodeID]codec.Incarnation{9: {1}})
	}},
}

var poisonCases = []logCase{
	{name: "every group gets the error once", needs: needFail, run: func(s *logRun) {
		groups := []*group{s.group(1), s.group(2)}
		for _, g := range groups {
			g.wait(g.append(1, 40))
		}
		s.place.Fail()
		for _, g := range groups {
			if err := g.reported(g.append(1, 40)); err == nil {
				s.Fatal("a write was reported as durable although the storage fails")
			}
		}
		for range 10 { // they are dropped, without another call of flushed
			for _, g := range groups {
				g.append(1, 40)
			}
		}
		s.closePoisoned()
	}},
	{name: "nothing is acknowledged afterwards", needs: needFail, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.append(1, 40))
		s.place.Fail()
		if err := g.reported(g.append(1, 40)); err == nil {
			s.Fatal("a write was reported as durable although the storage fails")
		}
		s.place.Repair() // a later success proves nothing about the lost writes
		before, _, _ := g.reports.lastReport()
		g.append(1, 40)
		if err := s.remember(9, codec.Incarnation{1}); err == nil {
			s.Error("RememberPeer succeeded on a log that has failed")
		}
		if after, _, _ := g.reports.lastReport(); after != before {
			s.Errorf("write %d was reported after an error", after)
		}
		s.closePoisoned()
	}},
	{name: "reported writes are kept", needs: needFail | needKeeps, run: func(s *logRun) {
		g := s.group(1)
		g.wait(g.submit(codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: g.leader, Committed: true},
			Frame: g.normal(5, 100)}))
		g.wait(g.append(1, 40))
		durable := g.last()
		s.place.Fail()
		if err := g.reported(g.append(1, 40)); err == nil {
			s.Fatal("a write was reported as durable although the storage fails")
		}
		s.closePoisoned()
		s.place.Repair()
		s.open()
		state := g.openAgain()
		last := codec.Index(0)
		if frames := framesOf(&state); len(frames) > 0 {
			last = frames[len(frames)-1].Last()
		}
		if last < durable || last > g.last() || state.CleanClose {
			s.Fatalf("the log ends at %d, clean close: %v; %d was reported before it failed", last,
				state.CleanClose, durable)
		}
		g.truncateModel(last)
		g.checkState(state)
		g.check()
	}},
}

// closePoisoned closes a log that has failed. Close must return the error.
func (s *logRun) closePoisoned() {
	s.Helper()
	l := s.log
	s.log = nil
	if err := l.Close(); err == nil {
		s.Errorf("Close of a log that has failed returned %v", err)
	}
}
