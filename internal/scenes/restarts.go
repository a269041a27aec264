package scenes

import (
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// rollingRestart: each node is restarted in turn, while clients write at the next one.
func rollingRestart(s *stage) {
	s.start(3)
	var writes site.Results
	for id := engine.NodeID(1); id <= 3; id++ {
		write := site.Submit(s.nodes[id%3+1], engine.Proposal{Data: row, Forward: true})
		load := site.Arrive(capacity/5, 5*time.Second, write.Timeout(5*time.Second))
		time.Sleep(time.Second)
		s.must(s.Machine(id).Close())
		time.Sleep(time.Second)
		s.openNode(id)
		writes = append(writes, load.Wait()...)
		time.Sleep(5 * time.Second) // the node replays its log
	}
	s.failures("failed writes", writes, 1)
	s.wait("slowest write", writes.Quantile(1), time.Second)
	s.mistakes("lost rows", max(0, int64(len(writes)-len(writes.Failed()))-s.machines[3].rows.Load()))
}

// restartOfAll: a cluster is closed and opened again.
func restartOfAll(s *stage) {
	s.start(3)
	s.writeRows(100)
	s.closeAll()
	s.open(3)
	s.expectRows(100)
}

// importOnOneNode: a new cluster begins with a backup that only one of its nodes has imported.
func importOnOneNode(s *stage) { restoreBackup(s, 1) }

// importOnAllNodes: all of them have imported it.
func importOnAllNodes(s *stage) { restoreBackup(s, 1, 2, 3) }

func restoreBackup(s *stage, importers ...engine.NodeID) {
	s.start(3)
	s.writeRows(100)
	backup := s.export()
	s.loseCluster()
	for _, id := range importers {
		s.importAt(id, backup)
	}
	s.open(3)
	s.expectRows(100)
}

func (s *stage) writeRows(n int) {
	for range n {
		s.must(errorOf(s.nodes[1].Propose(s.within(time.Minute), row)))
	}
}

func (s *stage) export() (dir string) {
	dir = filepath.Join(s.TempDir(), "export")
	s.must(errorOf(s.nodes[1].Export(s.within(time.Minute), dir)))
	return dir
}

func (s *stage) closeAll() {
	for _, m := range s.Machines() {
		s.must(m.Close())
	}
}

// loseCluster leaves empty machines for a cluster with another name.
func (s *stage) loseCluster() {
	s.closeAll()
	for _, m := range s.Machines() {
		s.must(os.RemoveAll(m.Dir))
	}
	s.Adjust = func(cfg *engine.Config) { cfg.ClusterID = "restored" }
}

func (s *stage) importAt(id engine.NodeID, export string) {
	members := engine.NewMembership(s.Machine(1).Member(), s.Machine(2).Member(), s.Machine(3).Member())
	s.must(engine.Import(s.Machine(id).Config(), export, members))
}

// expectRows records how soon all nodes serve reads, and whether they have the right state.
func (s *stage) expectRows(rows int64) {
	var waited time.Duration
	var wrong int64
	for id, r := range s.nodes {
		serves := func() bool { return errorOf(r.EnsureLinearizable(s.within(time.Second))) == nil }
		waited += await(20*time.Second, serves)
		if !serves() || s.machines[id].rows.Load() != rows {
			wrong++
		}
	}
	s.wait("start", waited, 5*time.Second)
	s.mistakes("nodes without the state", wrong)
}
