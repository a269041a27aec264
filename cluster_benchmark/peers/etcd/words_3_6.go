//go:build !etcd_new

package main

import (
	"slices"

	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Adapters for raft 3.6, whose messages are plain gogo protobuf structs. words_3_7.go defines the
// same names for 3.7.

const targetName = "etcd"

type (
	message   = raftpb.Message
	entry     = raftpb.Entry
	hardState = raftpb.HardState
)

func receiver(m message) uint64           { return m.To }
func kindOf(m message) raftpb.MessageType { return m.Type }
func indexOf(e entry) uint64              { return e.Index }
func termOf(e entry) uint64               { return e.Term }
func termIn(s raft.BasicStatus) uint64    { return s.Term }

func entryAt(term, index uint64, data []byte) entry {
	return entry{Term: term, Index: index, Data: data}
}
func newState(term, commit uint64) hardState { return hardState{Term: term, Commit: commit} }

// stateIn returns the state that a MsgStorageAppend asks to save; it may be empty.
func stateIn(m message) hardState { return hardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit} }

func proposal(from uint64, entries []entry) message {
	return message{Type: raftpb.MsgProp, From: from, Entries: entries}
}

func newSnapshot(term, index uint64, members []uint64) raftpb.Snapshot {
	return raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{ConfState: raftpb.ConfState{Voters: members}, Index: index, Term: term}}
}

// snapshotMark returns the WAL's record of a snapshot.
func snapshotMark(term, index uint64, members []uint64) walpb.Snapshot {
	return walpb.Snapshot{Index: index, Term: term, ConfState: &raftpb.ConfState{Voters: members}}
}

func appendMessage(dst []byte, m message) ([]byte, error) {
	start, size := len(dst), m.Size()
	dst = slices.Grow(dst, size)[:start+size]
	_, err := m.MarshalToSizedBuffer(dst[start:])
	return dst, err
}

// readMessage does not retain data.
func readMessage(data []byte) (message, error) {
	var m message
	err := m.Unmarshal(data)
	return m, err
}
