package main

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/peers"
)

func main() { peers.Main(library()) }

func library() peers.Library {
	return peers.Library{OpenNode: openAlone, Reads: slices.Collect(maps.Keys(readings)), Target: measure.Target{
		Name:          targetName,
		Library:       measure.Library("go.etcd.io/raft/v3", "go.etcd.io/etcd/server/v3"),
		Configuration: "RawNode per goroutine, yield before draining, one MsgProp per drain, asynchronous storage writes with one WAL Save for all that wait, 512 appends of 1 MiB in flight, PreVote, CheckQuorum, one ReadIndex for all reads that wait; with a capacity, applies beside the loop and refuses above 5,000 unapplied entries, as etcd's server does",
		WALBackend:    "etcd-wal",
		Open:          open,
	}}
}
