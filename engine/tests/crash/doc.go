// Package crash contains only tests and is not for programs. They cut the power of whole nodes'
// disks, and send nodes invalid input. The suite's fault injection (cluster_benchmark/chaos) kills
// nodes in processes of their own, and cuts the power of real disks.
//
//	clients: closed loop, and many in flight          each put carries (client, serial)
//	   |  asked, acked, refused, unknown
//	   v
//	  answerLog  <----------- three nodes in this process: vfs.Mem     disks lose power
//	   v
//	 check <----- the logs as the crash left them, read without the engine
//	   +   <----- the state machines of the reopened nodes
//
// # What the checker verifies
//
//   - Each acknowledged put is found by its identity at its acknowledged log id, on a quorum of
//     logs.
//   - No identity appears twice in a log: a client repeats a put only after an error that says it
//     had no effect.
//   - A put whose last answer was such an error is in no log.
//   - In each log, a client's puts are in the order in which it made them.
//   - Where two logs have the same log id they have the same bytes.
//   - After each crash the cluster elects a leader and acknowledges new puts.
//
// The checker reads copies of the logs: opening a log ends with a seal, which on a crashed node's
// own disk would claim a clean close.
//
// # How nodes die
//
//   - powercut_test.go: power cuts of one, two or all nodes over [vfs.Mem], at a random disk
//     operation, also while a node repairs the damage of the previous cut, with slow disks, and
//     after leaders were cut off and deposed. Each start of a node chooses between buffered and
//     direct writes.
//     It also proves that the checker notices a disk whose sync lies.
//   - snapshotcut_test.go: the same while nodes take snapshots, purge their logs and install
//     received snapshots; and a cut before every single operation of taking and of installing one.
//     Afterwards there must be an intact snapshot that reaches the beginning of the log.
//     diskmachine_test.go adds state machines that sync their own files in the background; those
//     must hold all that a snapshot without a state relies on.
//   - newnode_test.go: a cut before every operation of a node that joins its cluster. It has
//     forgotten its peers, and the cluster needs it at once.
//   - reclaim_linux_test.go, with the build tag root: a log alone on ext4, while it frees the space
//     of old segments.
//
// Each test counts its effects (bytes lost, canaries gone) and fails below a minimum.
//
// # Invalid input
//
// directory_test.go: directories that are damaged, in use, or belong to another node.
// fulldisk_test.go and fulldisk_linux_test.go: no space left. coldread_test.go: a log that can't be
// read back. strangers_test.go: garbage and unknown candidates on the peer port. limits_test.go:
// oversized proposals and unusable addresses.
//
// # Reading order
//
// put_test.go, the identities; answerlog_test.go, the checker; load_test.go, clients and state
// machine; disklog_test.go, reading logs without the engine; powerdisk_test.go, disks that lose
// power; nodes_test.go, nodes on the machine's own disk and network; journal_test.go, the nodes'
// logs for failed tests; then the tests; main_test.go, the flags.
package crash
