package main

import (
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// File descriptors that a measurement uses, as counted on Linux.
const (
	descriptorsOwn   = 10 // standard streams, the runtime and result files
	descriptorsLog   = 6  // of a node with a log in files
	descriptorsPeer  = 6  // of a node for each peer: three connections in each direction
	descriptorsChild = 5  // of this process for a node in another
)

// descriptorsNeeded returns the file descriptors of the busiest process in a scenario.
func descriptorsNeeded(s setting.Scenario) int {
	node := 0
	if s.Store == setting.StoreWAL {
		node += descriptorsLog
	}
	if s.Net != setting.NetInproc {
		node += 1 + descriptorsPeer*(s.Nodes-1)
	}
	switch {
	case s.Connect:
		return descriptorsOwn + s.Nodes
	case s.Processes:
		return descriptorsOwn + max(node, descriptorsChild*s.Nodes)
	}
	return descriptorsOwn + node*s.Nodes
}

// checkDescriptors refuses a cluster that needs more file descriptors than a process may have.
// Its nodes would wait for each other until the time is up, and report only that there is no quorum.
func checkDescriptors(targets []string, scenarios []setting.Scenario, limit int) error {
	if !slices.Contains(targets, setting.Millrace) {
		return nil
	}
	for _, s := range scenarios {
		if needed := descriptorsNeeded(s); needed > limit {
			return usagef("--nodes %d: needs about %d file descriptors, but a process may have %d, want a higher limit (ulimit -n) or fewer nodes",
				s.Nodes, needed, limit)
		}
	}
	return nil
}
