package main

import (
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func main() { peers.Main(library(), withDatabase()) }

func library() peers.Library {
	return peers.Library{OpenNode: opener(openNode).alone, Target: measure.Target{
		Name:          "hashicorp",
		Library:       measure.Library("github.com/hashicorp/raft", "github.com/hashicorp/raft-wal"),
		Configuration: "BatchApplyCh, MaxAppendEntries 1024, BatchingFSM, NetworkTransport with 2 calls in flight or InmemTransport, raft-wal behind a LogCache of 16384 or InmemStore; a deadline is the timeout of Apply",
		WALBackend:    "raft-wal",
		Open:          open,
	}}
}

// withDatabase returns the library with its state in pebble.
func withDatabase() peers.Library {
	return peers.Library{OpenNode: opener(openOnDisk).alone, Target: measure.Target{
		Name:    setting.HashicorpPebbleState,
		Library: measure.Library("github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", state.Pebble),
		Configuration: "as hashicorp, with the database of millrace-pebble behind the BatchingFSM; " +
			"a snapshot every 262144 entries, which holds only metadata and waits in Persist for pebble's flush",
		WALBackend: "raft-wal",
		Open:       opener(openOnDisk).cluster,
	}}
}
