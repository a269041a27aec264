// Package moving contains only tests and is not for programs. It tests states that are larger than
// a node's memory, and measures how such a state moves to a new node under load.
//
//	test process                     child processes, one per node
//	   |  commands, one per line --> leader: 3 voters' puts, 128 bytes, 256 clients x 16; its resident set
//	   |  <-- answers                followers
//	   '                             learner: empty, gets the snapshot, then the log after it
//
// The state machine (machine_test.go) keeps a small table of puts and a large body, in memory or in
// a file. A capture copies the table and references the body, so it costs as little as with
// immutable data structures.
//
// # What is measured
//
//	go test ./engine/tests/moving -run Move -moving.mib 2048 -v
//
// The load is that of the suite's profile durable: 256 clients with 16 puts in flight each, unless
// set by -moving.clients and -moving.inflight. -moving.rate limits the transfer of the snapshot,
// -moving.restore the speed at which the learner loads it. With -moving.files the learner keeps the
// body in a file, and the other nodes compute it when it is read. That leaves the machine's memory
// to the page cache, and to the learner's data if that is in memory.
//
// At the start, each voter has as many snapshots as it keeps, and has purged its log. First the
// load runs alone. Then a learner is added; once it has applied everything that the leader had, it
// is removed and closed. Then the load runs alone again, because the speed of a machine changes
// within minutes. The test compares the leader's put/s during the move with the mean of both, and
// its resident set with the earlier maximum. Each part lasts -moving.seconds, about as long as the
// move: the nodes keep taking snapshots of the large state, and a shorter part might miss their
// cost. Without -moving.mib, the test moves a small state and only checks correctness.
//
// All nodes share one machine, so the learner takes CPU time and disk bandwidth from the leader,
// which it wouldn't on a machine of its own. These flags reduce that:
//
//	go test ./engine/tests/moving -run Move -moving.mib 2048 -moving.files -moving.learner /dev/shm -moving.nice 19 \
//		-moving.rate 134217728 -moving.restore 16777216 -v
//
// -moving.learner is a directory on another disk, or in memory, for the learner's data; it needs
// about 15 GB. -moving.nice is the niceness of the learner's process. The faster the snapshot is
// transferred, the less of the log must be sent after it.
//
// stream_test.go checks, in this process and without load, that a node stays within a memory budget
// smaller than its state.
package moving
