package scenes

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// addLearner adds node 3 to a cluster of two.
func (s *stage) addLearner() {
	s.must(errorOf(s.nodes[1].ChangeMembership(s.within(time.Minute), engine.AddLearner(s.Machine(3).Member()))))
}

// writeSteadily writes 2 MiB a second, in entries that cost nothing.
func writeSteadily(leader *engine.Raft, d time.Duration) *site.Load {
	return site.Arrive(100, d, site.Submit(leader, engine.Proposal{Data: sized(cheap, 20*kib)}))
}

// slowRestore: a new node needs 6 s to restore a snapshot, while the leader takes one every 4 s.
// It restores once, and then applies the entries that it has received meanwhile.
func slowRestore(s *stage) {
	s.Adjust = func(cfg *engine.Config) { cfg.Snapshot.Entries = 400 }
	s.open(3)
	leader, m := s.form(2), s.machines[3]
	m.SetRestoreTime(6 * time.Second)
	writeSteadily(leader, 25*time.Second)
	time.Sleep(5 * time.Second)
	s.addLearner()
	isCurrent := func() bool { return s.nodes[3].Metrics().Applied+10 >= leader.Metrics().Commit }
	s.wait("catching up", await(20*time.Second, isCurrent), 8*time.Second)
	s.mistakes("further calls of Restore", m.restores.Load()-1)
}

// learnerSeesEveryEntry: a learner passes each entry on to a system that is down for 10 s. The
// cluster keeps its whole log, so no snapshot takes the place of entries.
func learnerSeesEveryEntry(s *stage) {
	s.Adjust = func(cfg *engine.Config) {
		cfg.Snapshot.Entries = 400
		cfg.Keep = engine.LogKeep{Entries: 1 << 40, Bytes: 1 << 40, Ratio: 1 << 30}
	}
	s.open(3)
	leader := s.form(2)
	s.addLearner()
	load := writeSteadily(leader, 15*time.Second)
	time.Sleep(2 * time.Second)
	s.machines[3].Stall(10 * time.Second)
	writes := load.Wait()
	time.Sleep(5 * time.Second)
	s.mistakes("entries that Apply has missed", int64(len(writes))-s.machines[3].seen.Load())
}

// slowHost: one host applies a quarter of what is written. HostConfig.LogBytesMax bounds its log.
func slowHost(s *stage) {
	const limit = 4 * mib
	s.Adjust = func(cfg *engine.Config) {
		cfg.SegmentBytes = 256 * kib
	}
	for id := engine.NodeID(1); id <= 3; id++ {
		host := s.Machine(id).OpenHost(engine.HostConfig{LogBytesMax: limit})
		var m engine.StateMachine = s.newMachine(id)
		if id == 3 {
			s.Machine(id).Cost.SetEntryTime(time.Second / 25)
			m = &site.Counter{Cost: s.Machine(id).Cost}
		}
		var err error
		s.nodes[id], err = host.Open(1, engine.GroupConfig{}, m)
		s.must(err)
	}
	load := writeSteadily(s.form(3), 20*time.Second)
	var largest int64
	for range 200 {
		time.Sleep(100 * time.Millisecond)
		largest = max(largest, s.nodes[3].Metrics().WAL.LiveBytes)
	}
	s.size("largest log of the slow host", largest, 3*limit)
	s.failed("failed writes", load.Wait())
}

// examineHealthyNode: a program discards a directory if NodeData.Missing is set. It is not set for
// a node that was closed in good health, with its state on disk and its log purged.
func examineHealthyNode(s *stage) {
	s.Adjust = func(cfg *engine.Config) {
		cfg.Keep.Entries = 10
	}
	m := &durableMachine{machine: s.newMachine(1)}
	m.applied.Store(&engine.LogID{})
	r := s.Machine(1).Open(m)
	s.nodes[1] = r
	site.Arrive(50, time.Second, site.Submit(s.form(1), engine.Proposal{Data: cheap})).Wait()
	s.must(errorOf(r.Trigger().Snapshot(s.within(time.Minute))))
	time.Sleep(time.Second)
	if r.Metrics().Purged.Index == 0 {
		s.Fatal("the log was not purged")
	}
	s.must(r.Close())

	data, err := engine.StoppedNode{Dir: s.Machine(1).Dir}.Examine()
	s.must(err)
	s.fails("reports of a missing file", data.Missing)
}

// durableMachine is an [engine.OnDisk] state machine.
type durableMachine struct {
	*machine
	applied atomic.Pointer[engine.LogID]
}

func (m *durableMachine) Apply(entries []engine.Entry, results []engine.Result) error {
	last := entries[len(entries)-1].ID
	m.applied.Store(&last)
	return m.machine.Apply(entries, results)
}

func (m *durableMachine) Applied() (engine.LogID, error) { return *m.applied.Load(), nil }
func (m *durableMachine) Sync() (engine.LogID, error)    { return m.Applied() }
