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
	descriptorsChild = 5  // of this process for a node in another, or for the pause meter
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
	busiest, relay := node*s.Nodes, 0
	switch {
	case s.Connect:
		busiest = s.Nodes + s.Connections
	case s.Embedded:
		busiest = node + descriptorsChild*(s.Nodes-1)
	case s.Processes:
		busiest = max(node, descriptorsChild*s.Nodes) + s.Connections*min(max(1, s.Groups), s.Nodes) // to each leader
	}
	if s.Delay > 0 { // the relay has an end of two connections for each that it delays
		relay = s.Nodes + 2*descriptorsPeer*s.Nodes*(s.Nodes-1)
	}
	return descriptorsOwn + max(busiest+descriptorsChild, relay)
}

// checkDescriptors refuses a cluster that needs more file descriptors than a process may have. Its
// nodes would wait for each other until the time is up, and report only that there is no quorum.
func checkDescriptors(targets []string, scenarios []setting.Scenario, limit int) error {
	if !slices.Contains(targets, setting.Millrace) {
		return nil
	}
	for _, s := range scenarios {
		needed := descriptorsNeeded(s)
		if needed <= limit || s.Hosts { // which have limits of their own
			continue
		}
		flag, value := "nodes", s.Nodes
		if 2*s.Connections > needed {
			flag, value = "connections", s.Connections
		}
		return usagef("--%s %d: needs about %d file descriptors, but a process may have %d, want a higher limit (ulimit -n) or fewer %[1]s",
			flag, value, needed, limit)
	}
	return nil
}
