package engine

import (
	"cmp"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/vfs"
)

// importIndexMax leaves room for entries below the greatest index of the Consensus Module.
const importIndexMax Index = 1 << 61

// ImportState prepares the first node of a new cluster that begins with an existing state, such as
// that of another Raft library or of a database. All entries of the new cluster have an index above
// at, so a program that uses the index as a version passes the last one that it has used, and
// otherwise 1. Don't simply fill the state machine before [Open]: other nodes would never get that
// state.
//
// ImportState loads the state into sm, by Restore, or by Adopt if sm is [OnDisk]. It then writes a
// snapshot of sm into the data directory of cfg, which must be empty. The address is where peers
// reach the node, as in the membership for [Raft.Initialize]. If it is "", the node uses
// [Raft.Addr] when it adds the second member.
//
// Call it for one node only, and then open that node with cfg. It is the only member, and elects
// itself. An OnDisk state machine must keep what it has adopted; any other loads the snapshot. Add
// the other nodes with empty directories, by [AddVoter] or [Config].Join. The leader sends them the
// state. Until they are voters, writes are on one disk only.
//
// The state becomes group 1; [ImportHostStates] takes other groups. If it is the result of
// [OpenExport], its group, indexes and entry time are as with [Import].
//
// Errors:
//
//   - a [ConfigError]; an [ArgumentError] for a nil reader, or an index that is 0 or above 2^61;
//     one that wraps [ErrMembership] for an address that can't be dialed, or [fs.ErrExist] for a
//     directory or an OnDisk state machine that is not empty, or [ErrNotSnapshotter] or
//     [ErrNotAdopter]. Nothing has changed.
//   - the reader's error, or a [StateMachineError] if sm can't load the state. The directory is
//     still empty.
//   - an I/O error, or one of the snapshot's WriteTo. [Open] rejects the directory, as it does
//     after a crash. Call ImportState again, which deletes the unfinished files. It takes the same
//     reader again if [Raft.Restore] would.
func ImportState(cfg Config, sm StateMachine, state io.Reader, at Index, address string) error {
	s := GroupState{StateMachine: sm, State: state, At: at}
	if _, exported := state.(*Exported); !exported {
		s.Group = live.LoneGroup
	}
	return ImportHostStates(HostConfig{Config: cfg}, address, s)
}

// GroupState is an existing state from which [ImportHostStates] creates a group.
type GroupState struct {
	// Group is the group that gets the state. It may be 0 only if State is the result of
	// [OpenExport], which names its group.
	Group GroupID
	// StateMachine loads the state. Each group needs its own.
	StateMachine StateMachine
	// State is what the state machine restores.
	State io.Reader
	// At is the last index that the program has used, or 1. The group's entries have higher ones.
	At Index
}

// ImportHostStates does what [ImportState] does for a [Host]: it prepares one data directory with a
// group for each state, all of them or none. Open the host with cfg, and then its groups.
//
// Errors are those of ImportState, and an [ArgumentError] for no states, a state without a group,
// or two with the same group.
func ImportHostStates(cfg HostConfig, address string, states ...GroupState) error {
	if err := cfg.Config.importStates(address, states); err != nil {
		return ownRefusal(fmt.Errorf("import of a state into %s: %w", brief.Value(cfg.Dir), brief.Error(err)))
	}
	return nil
}

func (c Config) importStates(address string, states []GroupState) error {
	err := c.setNodeID()
	if err == nil {
		c, err = c.withDefaults()
	}
	switch {
	case err != nil:
		return err
	case c.Dir == "":
		return fault.Config("Dir", `""`, "a data directory to prepare")
	case c.Witness:
		return fault.Config("Witness", true, "false: a witness has no state")
	case len(states) == 0:
		return fault.Argument("ImportHostStates", "no states", "one for each group")
	}
	var all []offline.State
	taken := map[GroupID]bool{}
	for _, given := range states {
		s, err := c.checkState(given)
		if err != nil {
			return err
		}
		if taken[s.Group] {
			return fault.Argument("ImportHostStates", fmt.Sprint("two states for group ", s.Group), "one for each group")
		}
		taken[s.Group] = true
		all = append(all, s)
	}
	member := codec.Node{ID: c.NodeID, Address: address}
	m := NewMembership(member)
	if err := live.PrepareFirst(&m); err != nil {
		return err
	}
	if err := live.CheckAddresses(c.futureTransport(), nil, &m); err != nil {
		return err
	}
	files := vfs.NewOwned(c.Dir, c.logger(ComponentLog))
	files.Inherit("")
	return c.target().Begin(files, member, all)
}

// checkState validates a state, and completes it with what an export says about itself.
func (c *Config) checkState(given GroupState) (s offline.State, err error) {
	snapshotter, isSnapshotter := given.StateMachine.(Snapshotter)
	s = offline.State{Group: given.Group, Machine: snapshotter, Reader: given.State, At: given.At}
	export, exported := given.State.(*Exported)
	switch {
	case given.State == nil || (exported && export == nil):
		return s, fault.Argument("ImportState", "a nil reader", "a reader of the state")
	case s.At == 0 || s.At > importIndexMax:
		return s, fault.Argument("ImportState", fmt.Sprint("index ", s.At), fmt.Sprint("1 to ", importIndexMax))
	}
	if exported {
		_, named := export.Cluster()
		base := export.Info().Base
		s.Group, s.At = cmp.Or(s.Group, named), max(s.At, base.ID.Index)
		if s.Clock, err = pipeline.OnlyTime(export.Sessions()); err != nil {
			return s, err
		}
		s.Version = base.Membership.Membership.RuleVersion
		if s.Clock != nil {
			s.Level = snapshots.InheritedLevel(&base.Membership.Membership)
		}
	}
	if s.Group == 0 || s.Group > live.GroupMax {
		return s, fault.Argument("ImportHostStates", fmt.Sprint("group ", s.Group),
			fmt.Sprint("1 to ", live.GroupMax, ", since only an export names its group"))
	}
	// A warning about a near miss may explain the error below. Otherwise Open gives it later.
	warns := !isSnapshotter
	if err := c.checkNearMisses(given.StateMachine, warns); err != nil {
		return s, err
	}
	if !isSnapshotter {
		return s, fmt.Errorf("%T is %w", given.StateMachine, ErrNotSnapshotter)
	}
	has := pipeline.VersionsOf(snapshotter)
	if s.Version = max(s.Version, has.Oldest); s.Version > 1 {
		s.Level = codec.RuleVersionLevel
	}
	return s, cmp.Or(has.Validate(snapshotter), has.Check(c.NodeID, s.Version))
}

// futureTransport stands for the transport of a node that is not open yet, to check addresses.
func (c *Config) futureTransport() any {
	if c.Transport != nil {
		return c.Transport
	}
	return (*netio.TCP)(nil)
}
