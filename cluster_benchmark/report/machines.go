package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// isRemote reports whether the nodes ran elsewhere. The result's Machine and Build are then those
// of the clients' process, and say nothing about the nodes.
func isRemote(r *result.Result) bool { return len(r.Places) > 0 }

// ofNodes returns the different descriptions of a result's nodes, sorted.
func ofNodes(r *result.Result, describe func(*result.Node) string) string {
	var all distinct
	for i := range r.NodeDetails {
		all = all.add(describe(&r.NodeDetails[i]))
	}
	slices.Sort(all)
	return strings.Join(all, " and ")
}

// nodeMachines names the machines on which the nodes ran.
func nodeMachines(r *result.Result) string {
	if !isRemote(r) {
		return Machine(&r.Machine)
	}
	named := ofNodes(r, func(n *result.Node) string { return Machine(&n.Machine) })
	return cmp.Or(named, "other machines") // older results have no details
}

// nodeBuilds names the builds that the nodes ran.
func nodeBuilds(r *result.Result) string {
	if !isRemote(r) || len(r.NodeDetails) == 0 {
		return buildOf(r)
	}
	return ofNodes(r, func(n *result.Node) string { return buildOf(&result.Result{Build: n.Build}) })
}

// ranOn names the nodes' machines, and the clients' machine if they ran separately.
func ranOn(r *result.Result) string {
	if !isRemote(r) || r.Hosts {
		return nodeMachines(r)
	}
	return nodeMachines(r) + ", with clients on " + Machine(&r.Machine)
}

// noteLeaders says where the leader of remote nodes was, since their latency depends on that.
func noteLeaders(results []result.Result, say func(text, of string)) {
	for i := range results {
		if r := &results[i]; isRemote(r) && r.Leader > 0 {
			say("Leader", nodeName(r, r.Leader))
		}
	}
}

// nodeName returns a node's number and place.
func nodeName(r *result.Result, id int) string {
	i := slices.IndexFunc(r.NodeDetails, func(n result.Node) bool { return n.ID == id })
	switch {
	case i < 0 || !isRemote(r):
		return fmt.Sprintf("node %d", id)
	case r.Hosts:
		return fmt.Sprintf("node %d on host %s", id, r.NodeDetails[i].Host)
	}
	return fmt.Sprintf("node %d at %s", id, r.NodeDetails[i].Address)
}

// machineConditions are the conditions that describe [result.Result.Machine].
var machineConditions = []string{"os", "arch", "cpu", "cores", "cpu_limit", "memory_bytes", "kernel", "filesystem"}
