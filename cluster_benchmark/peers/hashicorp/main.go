package main

import (
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
)

func main() { peers.Main(library()) }

func library() peers.Library {
	return peers.Library{OpenNode: openAlone, Target: measure.Target{
		Name:          "hashicorp",
		Library:       measure.Library("github.com/hashicorp/raft", "github.com/hashicorp/raft-wal"),
		Configuration: "BatchApplyCh, MaxAppendEntries 1024, BatchingFSM, NetworkTransport with 2 calls in flight or InmemTransport, raft-wal behind a LogCache of 16384 or InmemStore; a deadline is the timeout of Apply",
		WALBackend:    "raft-wal",
		Open:          open,
	}}
}
