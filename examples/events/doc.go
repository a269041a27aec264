// Command events is a replicated event log whose state is on disk, in pebble. Producers append
// events through any node, consumers follow them on any node, and old events expire.
//
//	POST /events, PUT /retention             GET /events?from=N
//	      | Submit                                 ^ Follow
//	      v                                        |
//	engine.Raft -- Apply, Tick --------------> eventlog.Log
//	      |                                        | Update, Read, Changed
//	      |                                        v
//	      +------- Sync, Snapshot, Restore --> pebblestate.Store
//
// Read package eventlog first: it is the state machine. server.go is the HTTP API, and main.go
// starts a node. Package pebblestate has the parts that every state machine on pebble needs, and
// programs can import it. Command counter is the smallest service that uses it. README.md shows how
// to run a cluster.
//
// This is a module of its own, so that the engine does not depend on pebble.
package main
