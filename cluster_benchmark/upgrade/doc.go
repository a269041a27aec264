// Package upgrade is not for programs: it tests rolling upgrades from older versions. It has no
// code besides the tests and a program for the nodes.
//
//	go test ./cluster_benchmark/upgrade -upgrade.from released -v
//
// builds the program with the present engine and with that of each commit in .ci/released. The
// value "sample" chooses the oldest release, the first of each protocol level, the newest, and one
// of the others, which depends on the hash of HEAD. The flag also takes commits of this checkout,
// separated by commas. Both "released" and "sample" include version 0.18.
//
// For each commit, a cluster of three old nodes is upgraded one node at a time, taken back, and
// upgraded again with Config.EntryTime, while clients write through all of them. Each column has
// the versions after a step, and its leader:
//
//	step     1     2     3     4     5     6     7     8     9     10
//	node 1   old   old   new   new   new   old   old   old   time  time
//	node 2   new   new   new   new   old   old   old   time  time  time
//	node 3   old   old   old   new   new   new   old   old   old   time
//	leader   1     2     3     3     1     2     3     1     2     3
//
// Nodes of either version lead, and each version sends a snapshot to the other. The session table
// is full throughout, and each leader evicts sessions. While node 3 is new, it alone has
// ProtocolLevel 5. After the last step the cluster rises to protocol level 2, and without that
// setting to 6. The old version is started once more at each level.
//
// # What is checked
//
//   - Every acknowledged write is on every node, once. A command of a session takes effect once,
//     and a refused write never.
//   - All nodes evict the same sessions.
//   - An old version of level 1 refuses the data of a cluster at level 2, names the reason, and
//     does no harm. A later one runs. All refuse level 6 in that way.
//   - At no time do all writes wait for longer than an election takes.
//   - All nodes have the same state, also after they have read it from their disks again.
//
// # Reading order
//
// upgrade_test.go, the steps; load_test.go, the clients; sessions_test.go, the full table;
// member_test.go, the processes; commits_test.go, the versions; build_test.go, the builds. Nodes
// are those of package cluster_benchmark/member, and package safety checks their states.
package upgrade
