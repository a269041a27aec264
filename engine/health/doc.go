// Package health answers health probes of orchestrators and load balancers for a node:
//
//	mux.Handle("/readyz", health.Ready(node))
//	mux.Handle("/livez", health.Alive(node))
//
// Each handler answers 200 and "ok", or 503 and the reason, as plain text. It answers within a
// second, the default timeout of probes in Kubernetes. [engine.Raft.Ready] and [engine.Raft.Alive]
// do the same as calls. Probes need no credential, so a reason never quotes the state machine's
// error, which may contain data.
//
// Ready says whether to send clients to the node, and whether a rolling update may go on to the
// next node. Alive fails only if a restart of the process could help.
//
//	state of the node                          ready  alive  what to do
//	voter or learner that has caught up        yes    yes    send clients
//	witness that has caught up                 yes    yes    send no clients: it has no state to read
//	no quorum, or cut off from it              no     yes    start or reach the other nodes; a restart of this one doesn't help
//	behind, or its disk hangs                  no     yes    wait; check the disk
//	waits for a snapshot, or receives one      no     yes    wait: a restart begins that anew
//	waits to be initialized, or to be added    no     yes    [engine.Raft.Initialize] on one node, or ChangeMembership on the leader
//	removed from the cluster                   no     yes    close it and remove its directory; it reports the same as a node that is cut off
//	being closed                               no     yes    wait until it has ended
//	stopped by an error                        no     no     restart the process; [engine.Raft.Err] says why
//
// # Hosts with many groups
//
//	mux.Handle("/readyz", health.HostReady(host)) // once all groups are open
//	mux.Handle("/livez", health.HostAlive(host))
//
// A host becomes ready when all its groups have caught up, so that a rolling update waits for them.
// Later it stays ready while it knows leaders for more than half of its groups: it is then not cut
// off, and can serve the others.
//
// # New clusters
//
// The nodes of a new cluster must be started together, not one after another, because none is ready
// before a quorum runs. They must also be able to reach one another before they are ready. In
// Kubernetes, set podManagementPolicy: Parallel and publishNotReadyAddresses: true. [engine.Open]
// reads the whole log before there is a node to ask, which can take long, so use a startup probe.
package health
