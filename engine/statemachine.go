package engine

import (
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// StateMachine is the program's replicated state, and the one interface that every program
// implements.
//
// A node changes the state only through Apply.
//
// Implement [Snapshotter] too, unless the program is a test: without it the log is never purged,
// grows forever, and is replayed in full at each start.
type StateMachine = interface {
	// Apply receives committed entries in log order, a batch at a time, and only those that callers
	// proposed. The results slice has the same length as entries, with the log IDs already set.
	// Apply sets Data to the result for the proposer, or leaves it nil.
	//
	//   - Apply must be deterministic: the same entries must produce the same state on every node.
	//     It must not depend on time, random numbers, map order, or anything else outside the
	//     entries and the state. Instead of a clock, use the Time of an [Entry].
	//   - Results are compared, byte for byte, between nodes and with those of earlier runs. A node
	//     that differs withholds its state; see [Config].Compare. So keep these out of results:
	//     clocks, durations and node IDs; maps and interface values in gob; maps in protobuf,
	//     unless it is set to be deterministic; protojson and prototext; and the text of a
	//     library's error, which may change with a build. A reworded result needs a version, like a
	//     changed rule; see [Versioned].
	//   - Apply runs on a goroutine of the node, one call at a time. The program reads its state on
	//     other goroutines, so the state needs a lock.
	//   - Apply must not call its node. Writes, reads and Close wait for Apply, and so would wait
	//     forever; the node then logs an error, and Alive fails. Hand such work to another
	//     goroutine, and don't wait for it.
	//   - The entries' data is a copy, which Apply may change. Data that it keeps holds on to the
	//     memory of the whole batch, so copy what stays in the state. The node reuses both slices,
	//     and copies the results' data when Apply returns.
	//   - An error or a panic stops the node with a [StateMachineError], as it does every other
	//     node that applies the same entry. Report invalid input in a result, and return an error
	//     only if the state is no longer usable.
	//   - A node never skips an entry, nor applies one twice. After a restart it replays the log
	//     from the newest snapshot. Only a snapshot can take the place of entries; see
	//     [Snapshotter].
	Apply(entries []Entry, results []Result) error
}

// Entry is a committed entry, as Apply receives it. It has these fields:
//
//	ID          LogID       // its position in the log; ID.Index counts from 1
//	Data        []byte      // the command that was proposed
//	Time        time.Time   // the leader's time, the same on every node; zero without Config.EntryTime
//	RuleVersion RuleVersion // the rules under which it must be applied; see Versioned
//	Kind        EntryKind   // always EntryNormal for a state machine
//
// [codec.Entry] says what holds for times.
type Entry = codec.Entry

// Result is the result of a proposal. It has these fields:
//
//	LogID LogID  // the entry's position in the log
//	Data  []byte // the answer that Apply has set, nil if it gave none
type Result = contract.Result

// Snapshotter is a [StateMachine] that can save and load its state. Nodes use it to purge the log,
// to start quickly, and to catch up a peer whose missing entries have been purged. [Config].Snapshot says
// when they take one, and [Trigger.Snapshot] takes one at once.
//
// Snapshot and Restore are called on the same goroutine as Apply, never at the same time. A panic
// in either stops the node.
//
// Both must get the empty state right: at its start, the node takes a snapshot and restores it, and
// stops if that fails. It keeps the state of its first start, and begins from that until it has a
// snapshot. So a state machine may be opened again with the state that it had.
//
// A wrong signature would silently disable this or another optional interface, so Open warns
// about a method that nearly matches. It returns a [ConfigError] that lists the signatures if the
// state would be wrong: if the type is meant to be [OnDisk] or a [Ticker], or wraps one and hides
// its methods. If a field only refers to another state machine, tag it `millrace:"-"`.
//
// A follower that applies more slowly than the cluster writes gets a snapshot instead of its
// backlog, but only if its log needs the space. This happens when the log exceeds
// [HostConfig].LogBytesMax, when the disk is nearly full, or when the backlog has taken half of the
// disk space available to it, or four fifths while it is within [LogKeep]. If the free space is
// unknown, as for a custom Log, it also happens when the backlog exceeds both [LogKeep] and 256
// MiB. On a Host, the backlogs of all groups count together. The follower never asks for a snapshot
// during Restore, or if applying the backlog is faster than its last Restore was.
type Snapshotter = interface {
	StateMachine

	// Snapshot captures the state after the last Apply and must return quickly, since no entry is
	// applied meanwhile. It can copy a map, or take a database snapshot that does not block
	// writers. The node writes the source later, while Apply continues. A long read transaction is
	// not suitable for every database: in bbolt, it stalls Apply when the file has to grow. If
	// Snapshot fails, the node tries again later.
	Snapshot() (SnapshotSource, error)

	// Restore replaces the whole state with one that WriteTo wrote, perhaps on another node. It may
	// leave padding and a trailer of 64 bytes unread, as decoders do. Damage is reported at the end
	// of r, so an [OnDisk] state machine must read r to its end before it stores the state. After
	// an error the node stops, except while [Raft.Restore] validates a state: Restore is then
	// called again with the previous one.
	Restore(r io.Reader) error
}

// SnapshotSource is the state that [Snapshotter].Snapshot captured.
//
// If there is nothing to release, use a [SnapshotFunc].
type SnapshotSource = interface {
	// WriteTo writes the state as it was captured, whatever has been applied or restored since, and
	// returns the number of bytes. It runs on its own goroutine, at the same time as Apply and as
	// other sources. It must return errors from w unchanged, and close a compressor or an encoder
	// before it returns. w is a *bufio.Writer, which the node flushes. The snapshot fails if the
	// count exceeds what w received, since the rest is then in some other buffer.
	WriteTo(w io.Writer) (int64, error)

	// Close releases the captured state. It is called once, on any goroutine, after WriteTo or
	// without it.
	Close() error
}

// StateChecker is a [Snapshotter] that can check whether it could load a state; see [Raft.Restore].
type StateChecker = interface {
	Snapshotter

	// CheckState reads r as Restore or Adopt would, returns the error that they would return, and
	// changes nothing. It runs on its own goroutine, at the same time as Apply. Most state machines
	// can create a new instance of themselves and call its Restore.
	CheckState(r io.Reader) error
}

// Ticker is a [StateMachine] that receives the time once per [Config].EntryTime interval,
// regardless of other writes, so that deadlines also expire in an idle cluster.
type Ticker = interface {
	StateMachine

	// Tick works like Apply for an entry that nobody proposed: it has an ID and a Time, and no
	// data. An [OnDisk] state machine stores that ID, too. Open and [Host.Open] refuse a Ticker
	// if EntryTime is not set. Tick runs only once per interval, so Apply must still check
	// deadlines.
	Tick(Entry) error
}

// Versioned is a [StateMachine] whose rules have changed. Nodes replay their logs at each start, so
// a changed Apply would also change the past. Keep the old rule instead, and choose between the two
// by [Entry].RuleVersion.
//
// A group has one version at a time, and a new group begins with the newest that all its members
// have. Once all members have a newer one, the leader raises it by an entry, and the commands after
// that entry have it. A member that is down holds it back until it returns or is removed, and so
// does [Config].RuleVersionMax. A witness does not. The version never falls, and exports, Import
// and Recover keep it. A state machine that is not Versioned has only version 1.
//
// Snapshots must work across versions too. While the group has a version, every program that has it
// must be able to restore them.
type Versioned = interface {
	StateMachine
	// RuleVersions returns the oldest and the newest version that Apply and Tick implement, and
	// always the same. Drop an old version only when no node's data needs it, nor any backup that
	// you keep; millrace status and examine show that.
	RuleVersions() (oldest, newest RuleVersion)
}

// ProposalChecker is a [StateMachine] that can refuse a command before it is proposed. Apply can't:
// its error stops every node. Implement it if Apply would misread some commands, such as those that
// bypass an adapter which adds a header.
type ProposalChecker = interface {
	StateMachine
	// CheckBeforeProposal returns an error if a command must not be written. The write call then
	// returns an [ArgumentError] with that text, and has no effect. The method runs on the caller's
	// node and goroutine, at the same time as Apply, and perhaps several times for one command. It
	// gets a copy of the data. A type that wraps a ProposalChecker must forward it.
	CheckBeforeProposal(data []byte) error
}

// Digester is a [StateMachine] whose state can be compared between nodes; see [Config].Compare.
type Digester = interface {
	StateMachine

	// Digest returns a number that depends only on the state: nodes that have applied the same
	// entries must return the same number, also after Restore or Adopt. It is called a few times a
	// second on the same goroutine as Apply, and delays it, so update the number incrementally in
	// Apply instead of reading the whole state.
	Digest() uint64
}

// The lower layers know these interfaces from package contract. This compiles only while both
// declarations are identical.
var (
	_ *StateMachine    = (*contract.StateMachine)(nil)
	_ *Snapshotter     = (*contract.Snapshotter)(nil)
	_ *SnapshotSource  = (*contract.SnapshotSource)(nil)
	_ *StateChecker    = (*contract.StateChecker)(nil)
	_ *Ticker          = (*contract.Ticker)(nil)
	_ *Versioned       = (*contract.Versioned)(nil)
	_ *ProposalChecker = (*contract.ProposalChecker)(nil)
	_ *Digester        = (*contract.Digester)(nil)
)
