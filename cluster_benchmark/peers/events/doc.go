// Command events measures this engine with its state on disk, as the target millrace-pebble. It is
// not another library, but is built like one, so that the suite does not depend on pebble:
//
//	./bench.sh peers durable --peer millrace-pebble --target millrace
//
// The nodes and their logs are set up as for the target millrace, with the same snapshot policy. In
// addition to the suite's state machine, each node runs that of examples/events, with an EntryTime
// of a second. The difference between the two targets is therefore the cost of a state on disk.
// Package state has the database, which the programs of dragonboat and hashicorp/raft share.
//
// The safety check is the usual one. When a node is closed, it also reads all events back and
// compares their checksum with that of the writes that it applied.
//
// The counters of bytes and syncs are those of the Raft log alone. Only --store wal and --net tcp
// are supported, without reads, groups or events other than a stall.
package main
