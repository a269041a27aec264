// Package upgrade is not for programs: it tests rolling upgrades from older versions. It has no code
// besides the tests and a program for the nodes.
//
//	go test ./cluster_benchmark/upgrade -upgrade.from released -v
//
// builds the program with the present engine and with that of each commit in .ci/released. The flag
// also takes commits of this checkout, separated by commas. For each commit, a cluster of three old
// nodes is upgraded one node at a time, while clients write through all of them:
//
//	node 1   old ------------------------> new --------------------->
//	node 2   old --> new -------------------------> old -----> new ->
//	node 3   old ----------> old -----------> new ------------------>
//	leader     1      2         3         3       1         2
//
// Nodes of either version lead, and each version sends a snapshot to the other. One node goes back to the old version for a while. New nodes write
// the time of entries to the log from the start, which old ones must keep without knowing it.
//
// # What is checked
//
//   - Every acknowledged write is on every node, once. A command of a session takes effect once, and a refused write never.
//   - At no time do all writes wait for longer than an election takes.
//   - All nodes have the same state, also after they have read it from their disks again.
//
// # Reading order
//
// upgrade_test.go, the steps; load_test.go, the clients; member_test.go, the processes; build_test.go, the builds. Nodes are those of package
// cluster_benchmark/member, and package safety checks their states.
package upgrade
