// Package state is a part of the benchmark suite and not for programs: it is the database of the
// targets millrace-pebble, dragonboat-pebble-state and hashicorp-pebble-state. All three run this
// code, so they store the same keys and values with the same version and options of pebble.
//
//	committed writes -> [DB.Add] -> [DB.Commit] -> eventlog.Log.Apply -> one batch in pebblestate
//
// It is the state machine of examples/events, with the defaults of its package pebblestate. Every
// write becomes an event, and none expires. Pebble's write-ahead log is off, since the Raft log
// does its job: the state becomes durable when a snapshot flushes the memtables.
//
// [DB.Close] reads all events back and compares their checksum with that of the writes that were
// added.
package state
