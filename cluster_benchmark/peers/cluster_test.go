package peers

import "testing"

type countingNode struct {
	Node
	applied
	leads bool
}

func (n *countingNode) Leads() bool                      { return n.leads }
func (n *countingNode) Counts() (batches, writes uint64) { return n.batches, n.writes }

func TestFramesAreCountedAtTheLeader(t *testing.T) {
	nodes := []*countingNode{{}, {}}
	c := Cluster[*countingNode]{Nodes: nodes}
	processes := []replica{{led: &leaderCounts{}}, {led: &leaderCounts{}}}
	for _, step := range []struct {
		name          string
		leader        int
		first, second applied
		want          applied
	}{
		{"the first node lags", 1, applied{}, applied{8, 10}, applied{8, 10}},
		{"it catches up in one batch", 1, applied{1, 10}, applied{8, 10}, applied{8, 10}},
		{"it leads, with fewer batches", 0, applied{3, 15}, applied{9, 15}, applied{10, 15}},
	} {
		nodes[0].applied, nodes[1].applied = step.first, step.second
		var apart applied
		for i, n := range nodes {
			n.leads = i == step.leader
			processes[i].Standalone = countingProcess{node: n}
			one := processes[i].Counters()
			apart = applied{apart.batches + one.Frames, apart.writes + one.Entries}
		}
		sum := c.Counters()
		if together := (applied{sum.Frames, sum.Entries}); together != step.want || apart != step.want {
			t.Errorf("%s: %v in one process and %v in two, want %v", step.name, together, apart, step.want)
		}
	}
}

type countingProcess struct {
	Standalone
	node *countingNode
}

func (p countingProcess) Leads() bool                      { return p.node.Leads() }
func (p countingProcess) Counts() (batches, writes uint64) { return p.node.Counts() }
func (p countingProcess) Written() (bytes, syncs uint64)   { return 0, 0 }
