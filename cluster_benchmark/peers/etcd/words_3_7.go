//go:build etcd_new

package main

import (
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Adapters for raft 3.7, whose messages are pointers to Google protobuf structs. words_3_6.go
// defines the same names for 3.6.

const targetName = "etcd-new"

type (
	message   = *raftpb.Message
	entry     = *raftpb.Entry
	hardState = *raftpb.HardState
)

func receiver(m message) uint64           { return m.GetTo() }
func kindOf(m message) raftpb.MessageType { return m.GetType() }
func indexOf(e entry) uint64              { return e.GetIndex() }
func termOf(e entry) uint64               { return e.GetTerm() }
func termIn(s raft.BasicStatus) uint64    { return s.GetTerm() }

func entryAt(term, index uint64, data []byte) entry {
	return &raftpb.Entry{Term: new(term), Index: new(index), Data: data}
}

func newState(term, commit uint64) hardState {
	return &raftpb.HardState{Term: new(term), Vote: new(uint64(0)), Commit: new(commit)}
}

// stateIn returns the state that a MsgStorageAppend asks to save; it may be empty.
func stateIn(m message) hardState {
	return &raftpb.HardState{Term: new(m.GetTerm()), Vote: new(m.GetVote()), Commit: new(m.GetCommit())}
}

func proposal(from uint64, entries []entry) message {
	return &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(from), Entries: entries}
}

func newSnapshot(term, index uint64, members []uint64) *raftpb.Snapshot {
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: &raftpb.ConfState{Voters: members}, Index: new(index), Term: new(term)}}
}

// snapshotMark returns the WAL's record of a snapshot.
func snapshotMark(term, index uint64, members []uint64) *walpb.Snapshot {
	return &walpb.Snapshot{Index: new(index), Term: new(term), ConfState: &raftpb.ConfState{Voters: members}}
}

func appendMessage(dst []byte, m message) ([]byte, error) {
	return proto.MarshalOptions{}.MarshalAppend(dst, m)
}

// readMessage does not retain data.
func readMessage(data []byte) (message, error) {
	m := new(raftpb.Message)
	err := proto.Unmarshal(data, m)
	return m, err
}
