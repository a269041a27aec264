package simulation

import (
	"fmt"
	"slices"
)

// Class is a kind of fault or administrative request. Each seed switches each class on or off and
// draws its frequency.
type Class uint8

const (
	ClassLoss        Class = iota // a message is lost; on the append lane its connection ends
	ClassDuplicate                // a message arrives twice
	ClassReplay                   // an old message arrives again, after seconds, restarts and changes of leader
	ClassDelay                    // messages are slow and overtake each other; links have latency spikes
	ClassClog                     // a link delivers nothing for a while
	ClassPartition                // some nodes can't reach others, in one direction or both
	ClassReset                    // a connection ends
	ClassCorrupt                  // a bit of a message flips
	ClassFuture                   // a frame has entries of a kind that only newer versions know
	ClassKill                     // a process dies; its files stay as readers saw them
	ClassPowerCut                 // a node loses power; unsynced data may survive or not
	ClassAllDown                  // all nodes lose power at once
	ClassStop                     // a node is closed cleanly
	ClassOutage                   // a node stays down for long
	ClassPause                    // a process pauses
	ClassBurst                    // all its timers fire at once when it continues
	ClassClock                    // clocks run fast or slow
	ClassStall                    // a disk hangs
	ClassSyncError                // a sync fails and loses its data
	ClassShortWrite               // a write fails half-way
	ClassNoSpace                  // a disk is full for a while
	ClassReadError                // a read fails
	ClassRot                      // a bit of durable data flips
	ClassLostWrite                // a write reports success but does nothing
	ClassStrayWrite               // a write reports success but goes elsewhere
	ClassWipe                     // a node returns under its id with an empty disk
	ClassSnapshotRot              // a bit of a node's newest snapshot flips
	ClassReversion                // a node returns with an older disk, where that is allowed

	ClassLearner   // a node is added as a learner
	ClassPromote   // learners become voters
	ClassDemote    // voters become learners
	ClassRemove    // members are removed
	ClassReplace   // learners replace voters in one change
	ClassQuorum    // the quorum system changes
	ClassJoint     // a permanent membership with two configs
	ClassPriority  // priorities change
	ClassAddress   // a node's address changes
	ClassRefusable // a change that must be refused
	ClassTransfer  // the leadership is transferred
	ClassElect     // a node is told to campaign
	ClassForget    // nodes are told to forget their leader
	ClassSwitch    // elections, heartbeats or pre-votes are switched off for a while
	ClassHeartbeat // a leader is told to send heartbeats
	ClassRestore   // a state replaces the cluster's state
	ClassProgram   // a node runs another program, or results vary

	ClassImport // the cluster begins with an imported state on some nodes

	ClassSetBack // a node returns with an older disk, but the others have all its entries

	ClassLeftover // a node joins with files of an earlier cluster of the same name

	ClassHang    // a state machine hangs
	ClassSlow    // a state machine is slow for a while
	ClassReading // a state machine takes long to load its state at start

	ClassRepair // a node sets its damaged log aside, and joins under a new id
	ClassFill   // another program fills a disk, on which deleting files helps
	ClassVolume // snapshots have a volume of their own, and a start finds one of the two missing or foreign

	// ClassEnd is the number of classes.
	ClassEnd
)

var classNames = [ClassEnd]string{"loss", "duplicate", "replay", "delay", "clog", "partition", "reset", "corrupt", "future", "kill",
	"power-cut", "all-down", "stop", "outage", "pause", "burst", "clock", "stall", "sync-error", "short-write", "no-space",
	"read-error", "rot", "lost-write", "stray-write", "wipe", "snapshot-rot", "reversion",
	"learner", "promote", "demote", "remove", "replace", "quorum", "joint", "priority", "address", "refusable",
	"transfer", "elect", "forget", "switch", "heartbeat", "restore", "program",
	"import", "set-back", "leftover", "hang", "slow", "reading", "repair", "fill", "volume"}

func (c Class) changesMembership() bool { return c >= ClassLearner && c <= ClassRefusable }

// hinders reports whether a class can lose a message, or stop a node or its disk.
func (c Class) hinders() bool {
	switch c {
	case ClassDuplicate, ClassReplay, ClassDelay, ClassBurst, ClassClock, ClassReversion, ClassSetBack, ClassHeartbeat, ClassRefusable:
		return false
	}
	return true
}

// String returns the class's name, as [ParseClass] accepts it.
func (c Class) String() string {
	if c < ClassEnd {
		return classNames[c]
	}
	return fmt.Sprintf("Class(%d)", uint8(c))
}

// ParseClass returns the class with that name, or an error that wraps [ErrName].
func ParseClass(name string) (Class, error) {
	if i := slices.Index(classNames[:], name); i >= 0 {
		return Class(i), nil
	}
	return 0, fmt.Errorf("%w: fault class %q", ErrName, name)
}
