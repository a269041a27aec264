// Package node is a part of the benchmark suite and not for programs: it measures nodes that run
// outside the clients' process, either as child processes of a run or started by hand on several
// machines. A node consists of a front end for clients and a [Replica], which is implemented by
// Millrace or by another [Library]. Clients have their own protocol and port; the peer port accepts
// only peers.
//
//	the run's process                                              a node's process
//	clients -> [pipeline.Intake] -> stream ---- frames of puts ---> requests -> [Replica] -> [safety.Machine]
//	clients <- answers ------------ stream <------- log ids --------  requests <- answers
//	            remote ------------ peer ------ questions --------> requests: its status, its counters,
//	                                peer <----- replies -----------  and the state of its state machine
//
// Messages use the protocol of package member. Control requests, called questions, are rare and are
// encoded as JSON. Writes are sent as a frame of package codec, like the engine's own batches. The
// answer to a frame has the log IDs of its writes, or one error for all of them.
//
// # Promises
//
//   - All writes that wait while a connection is busy form one frame, so that a write needs no
//     system call of its own. With several connections, the clients are divided evenly; with one
//     for each client, every write is a request of its own.
//   - Embedded clients run in the process of node 1 and call its replica directly. Leadership is
//     transferred to node 1, or to node 2 if the clients are to write through a follower. If they
//     write at any node, each node's process runs a share of the clients, and node 1 leads at the
//     start.
//   - With remote clients, a run begins once node 1 is the leader. For a cluster that is already
//     running, the node with the first address takes that role.
//   - The client follows the leader: after a refusal, or if the leader falls silent because its
//     machine is gone, the client asks all nodes. Writes on a broken connection have an unknown
//     outcome; those that were not sent were certainly not applied.
//   - A node serves one run at a time, until its last connection is closed and all accepted writes
//     are answered. Other runs are refused, with the address of the current one. A run begins with
//     an entry in the log, so that all replicas begin it at the same position, even when one
//     applies its log again after a restart.
//   - At the end each node returns its full state, and the check is the same as for nodes in one
//     process. A node that can't be asked is named, and the others are checked.
//   - Child processes support the same events as in-process nodes ([target.Play]); a leader is
//     killed with SIGKILL and restarted from its directory. Nodes started by hand don't support
//     events.
//   - A child process has its own process group, so that ctrl-C reaches only the parent.
//   - Nodes of other libraries have no TLS and no events, and start from an empty directory.
//   - A node with certificates uses mutual TLS with peers and clients, which have different roles.
//     A node without them listens on loopback only, unless Insecure is set: then nobody is
//     authenticated, and nothing is encrypted.
//   - Nothing that a client sends is decompressed.
//
// # Decisions
//
//   - A connection has a reader and a writer goroutine at each end. With the front end gnet, event
//     loops serve the node's ends, which pays only with thousands of connections.
//   - Several groups share the connections to a node. Their leaders are assigned to the nodes
//     round-robin, except that node 1 leads all groups if the clients are embedded in it or the run
//     uses hosts.
//   - The client batches writes with the engine's own intake. Before sending, its writer waits for
//     the clients that were just answered to write again, so batches form as if the leader were in
//     the same process. Because the clients don't share a Go scheduler with three nodes, a
//     multi-process run may be faster than a single-process one, and the two are not compared.
//   - The node proposes the writes of a frame one by one, as clients would, and answers them
//     together. If only some of them were applied, the outcome of all counts as unknown.
//   - A node's log is never purged between runs. After many long runs, start over with an empty
//     directory.
//   - A process is asked for its counters just before it is killed; its work after that is not
//     counted.
//   - Reads are not part of this protocol, so only embedded clients make them.
//
// # Reading order
//
// protocol.go, the requests and answers. The node's end: node.go, replica.go, millrace.go,
// requests.go and puts.go; config.go; secure.go, certificates. The clients' end: stream.go,
// pool.go, remote.go, leader.go and reads.go. Nodes that a run starts: processes.go, embedded.go
// and event.go.
package node
