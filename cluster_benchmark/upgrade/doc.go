// Package upgrade is not for programs: it tests rolling upgrades from older versions. It has no
// code besides the tests and a program for the nodes.
//
//	go test ./cluster_benchmark/upgrade -upgrade.from released -v
//
// builds the program with the present engine and with that of the last release. The flag also takes
// a later commit of this checkout.
//
// A cluster of three old nodes is upgraded one node at a time, taken back, and upgraded again with
// Config.EntryTime, while clients write through all of them. That happens four times: plain, with
// TLS, with Config.Join and member data, and with a member down. Each column has the versions after
// a step, and its leader:
//
//	step     1     2     3     4     5     6     7     8     9     10    11    12
//	node 1   old   old   new   new   new   old   old   old   time  time  time  time
//	node 2   new   new   new   new   old   old   old   time  time  time  time  time
//	node 3   old   old   old   new   new   new   old   old   old   time  old   time
//	leader   1     2     3     3     1     2     3     1     2     3     1     3
//
// Nodes of either version lead, and each version sends a snapshot to the other. The session table
// is full throughout, and each leader evicts sessions. The cluster with a member down has five
// voters. Node 4 stays old during these steps, and node 5 starts only after them.
//
// # What is checked
//
//   - Every acknowledged write is on every node, once. A command of a session takes effect once,
//     and a refused write never.
//   - All nodes evict the same sessions.
//   - A new leader raises the protocol level to 6 while a member is down, and old nodes follow.
//   - With Join, a node of either version joins under a leader of the other, and member data
//     reaches all nodes after each restart.
//   - At no time do all writes wait for longer than an election takes.
//   - All nodes have the same state, also after they have read it from their disks again.
//
// # Reading order
//
// upgrade_test.go, the steps; load_test.go, the clients; sessions_test.go, the full table;
// member_test.go, the processes; build_test.go, the builds. Nodes are those of package
// cluster_benchmark/member, and package safety checks their states.
package upgrade
