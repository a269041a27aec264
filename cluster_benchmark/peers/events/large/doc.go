// Command large measures clusters with millions of keys, in memory and in pebble:
//
//	go run -C cluster_benchmark/peers/events ./large
//
// With its defaults it needs about 12 minutes on two cores, 8 GB of memory and 12 GB of disk space.
// It prints a line of JSON for each measurement, with times in microseconds.
//
//	driver --- net/rpc ---> node 1, the leader, with the clients
//	                   +--> node 2
//	                   +--> node 3, which is killed and replaced
//
// Each node is a process with a durable log and the default settings, except that only node 1
// campaigns. A write replaces the 100 bytes of a random key, and about half of them compress. There
// are two clusters, of which one idles. The two rows of pebble share one, since each write says
// whether Apply reads the old value.
//
// # Measurements
//
//   - reboot: a follower is killed and misses more writes than the default Keep covers. The leader
//     takes a snapshot, which purges its log. The time runs from the start of the follower's
//     process until it has caught up. Reboots come first, since their writes also give pebble
//     several levels.
//   - rate: 256 clients wait for their writes, in interleaved rounds. The time ends when all nodes
//     have applied them. Compactions that are left over finish between the rounds.
//   - snapshot: the leader takes one. For pebble that is a flush; only a replacement needs all
//     keys.
//   - restart: a follower takes a snapshot, and is killed and started at once.
//   - replacement: an empty node takes the place of a killed one. A leader in memory sends the
//     snapshot that it has, whereas one on pebble must write it first.
//   - fast-replacement: the same with a SnapshotBytesPerSecond of 300 MB on all nodes.
//
// All but the rate are measured once, beside 2,000 writes a second whose latency counts from when
// they were due. Killing a process leaves its files in the page cache, unlike a machine's reboot.
//
// After each measurement, every node must have applied exactly as many writes as were acknowledged.
// At the end, all must have the same keys and values.
//
// # Reading order
//
// main.go has the order of the measurements, measure.go their steps, and cluster.go the processes.
// node.go is such a process, with the clients of load.go and a state machine of state.go.
package main
