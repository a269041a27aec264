package node

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// checkReads returns an error that wraps [target.ErrUnsupported] unless the clients can make the
// reads of a scenario.
func checkReads(s setting.Scenario, libraries []Library) error {
	offers := func(l Library) bool { return l.Name == s.Target && slices.Contains(l.Reads, s.Read) }
	if s.ReadRatio == 0 || (s.Embedded && (libraryOf(s) == "" || slices.ContainsFunc(libraries, offers))) {
		return nil
	}
	return fmt.Errorf("%g %% %s reads: %w", 100*s.ReadRatio, s.Read, target.ErrUnsupported)
}

// Reader implements [load.ReadSource] for embedded clients.
func (p *processes) Reader(client int) (load.Reader, error) { return p.routes[0].Reader(client) }

// Reader returns a reader on the embedded clients' node. It fails until that node has the role,
// leader or follower, that the scenario requires.
func (r *route) Reader(int) (load.Reader, error) {
	if _, err := r.Proposer(); err != nil {
		return nil, err
	}
	g := r.local.groups[r.group-1]
	if own, ok := g.Replica.(millrace); ok {
		return target.NewReader(own.Raft, g.machine, r.local.cfg.Read), nil
	}
	return g.Replica.(load.Reader), nil
}
