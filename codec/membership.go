package codec

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
)

// MembershipVersion is the format version of an encoded [Membership].
const MembershipVersion = 1

// MembershipVersion2 adds the protocol level. It is written only for levels above [Level1], so
// nodes of that level refuse exactly the logs, snapshots and appends that they must not use.
const MembershipVersion2 = 2

// Limits of a membership.
const (
	// MembershipNodesMax is the maximum number of nodes, voters and learners together.
	MembershipNodesMax = 1024
	// MembershipConfigsMax is the maximum number of voter configs.
	MembershipConfigsMax = 16
	// AddressBytesMax is the maximum size of an address in bytes.
	AddressBytesMax = 255
	// MemberDataBytesMax is the maximum size of [Node].Data in bytes.
	MemberDataBytesMax = 255
)

// Node is a member of a cluster. It is a voter if a [VoterConfig] of the [Membership] lists its ID,
// otherwise a learner, which receives the log but does not vote.
type Node struct {
	ID      NodeID
	Address string
	// Priority determines which voter should lead. Voters with a higher priority start elections
	// earlier, and receive the leadership once their log is complete. It does not influence votes.
	Priority uint8
	// Witness marks a node that votes and counts for commits, but stores no entries and has no
	// state. It never leads. To make it an ordinary member, remove it and add a node with a new ID.
	Witness bool
	// Promote marks a learner that the leader makes a voter once it has caught up.
	Promote bool
	// Leaving marks a node that will be removed when the current change of the membership is
	// complete.
	Leaving bool
	// Incarnation identifies the data directory of the node. It is zero until the cluster has
	// recorded it. From then on all members reject the node ID with any other directory.
	Incarnation Incarnation
	// Data belongs to the program, for example a name or the address for clients. A membership that
	// contains Data needs [Level3].
	Data string
}

// Membership lists the nodes of a cluster and defines which of them vote. An election or commit
// needs a quorum in each of the Configs. There is one config, or several while the membership
// changes (joint consensus). A membership takes effect as soon as its entry is appended to the log.
type Membership struct {
	Mode VoteMode
	// Transient marks a joint membership. Once it is committed, the leader replaces it with a
	// membership that has only its last config.
	Transient bool
	Configs   []VoterConfig
	Nodes     []Node // all voters and learners, sorted by ID
	// Level is the protocol level that every member must have; 0 means [Level1]. The leader raises
	// it to [LevelMin] before it appends a command. It never decreases, and changes of the
	// membership keep it.
	Level Level
	// RuleVersion is that of the commands after this membership; 0 means 1. It never decreases either,
	// and needs [RuleVersionLevel].
	RuleVersion RuleVersion
}

// RuleVersion numbers the versions of a state machine's rules, from 1 on.
type RuleVersion uint32

// RuleVersionLevel is the protocol level from which a group can have other versions than 1.
const RuleVersionLevel = Level6

// RequiredVersion returns the version that every state machine must have.
func (m *Membership) RequiredVersion() RuleVersion { return max(m.RuleVersion, 1) }

// InheritVersion gives a new cluster's membership the version of the state with which it begins.
func (m *Membership) InheritVersion(v RuleVersion) {
	if v > m.RequiredVersion() {
		m.Level, m.RuleVersion = max(m.Level, RuleVersionLevel), v
	}
}

// RequiredLevel returns the protocol level that every member must have.
func (m *Membership) RequiredLevel() Level { return max(m.Level, Level1) }

// RaiseLevelForData raises the level as [Node].Data requires, if any member has data.
func (m *Membership) RaiseLevelForData() {
	if slices.ContainsFunc(m.Nodes, func(n Node) bool { return n.Data != "" }) {
		m.Level = max(m.Level, Level3)
	}
}

// NewMembership returns a membership in which each of the given nodes has one vote, and a majority
// decides.
func NewMembership(mode VoteMode, nodes ...Node) Membership {
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	voters := make([]NodeID, len(nodes))
	for i, n := range nodes {
		voters[i] = n.ID
	}
	m := Membership{
		Mode:    mode,
		Configs: []VoterConfig{{Voters: voters, Quorum: QuorumSystem{Kind: QuorumMajority}}},
		Nodes:   nodes,
	}
	m.RaiseLevelForData()
	return m
}

// IsVoter reports whether the node is a voter in any config.
func (m *Membership) IsVoter(id NodeID) bool {
	for _, c := range m.Configs {
		if slices.Contains(c.Voters, id) {
			return true
		}
	}
	return false
}

// IsOnlyVoter reports whether the node is a voter, and no other node is.
func (m *Membership) IsOnlyVoter(id NodeID) bool {
	hasOthers := func(c VoterConfig) bool { return len(c.Voters) != 1 || c.Voters[0] != id }
	return len(m.Configs) > 0 && !slices.ContainsFunc(m.Configs, hasOthers)
}

// Stays reports whether the node is a voter in the last config, which alone remains after a
// transient membership.
func (m *Membership) Stays(id NodeID) bool {
	return slices.Contains(m.Configs[len(m.Configs)-1].Voters, id)
}

// Node returns the node with the given ID, or false if there is none.
func (m *Membership) Node(id NodeID) (Node, bool) {
	i, ok := slices.BinarySearchFunc(m.Nodes, id, func(n Node, id NodeID) int { return cmp.Compare(n.ID, id) })
	if !ok {
		return Node{}, false
	}
	return m.Nodes[i], true
}

// Validate returns an error if the membership is invalid. It does not check the format of
// addresses, which depends on the transport; they can be empty.
func (m *Membership) Validate() error {
	if m.Mode != SeveralLeadersPerTerm && m.Mode != OneLeaderPerTerm {
		return fmt.Errorf("membership: vote mode %d, want %d (%v) or %d (%v)", uint8(m.Mode),
			uint8(SeveralLeadersPerTerm), SeveralLeadersPerTerm, uint8(OneLeaderPerTerm), OneLeaderPerTerm)
	}
	if m.Level >= LevelEnd {
		return fmt.Errorf("membership: protocol level %d, want at most %d", m.Level, LevelEnd-1)
	}
	if m.RuleVersion != 0 && m.Level < RuleVersionLevel {
		return fmt.Errorf("membership: rule version %d at protocol level %d, want level %d", m.RuleVersion, m.RequiredLevel(), RuleVersionLevel)
	}
	if len(m.Nodes) > MembershipNodesMax {
		return fmt.Errorf("membership: %d nodes, limit %d", len(m.Nodes), MembershipNodesMax)
	}
	last, staying := NodeID(0), m.lastVoters()
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if n.ID <= last {
			return fmt.Errorf("membership: node %d after node %d, want ids above 0, sorted and unique", n.ID, last)
		}
		stays := staying.advanceTo(n.ID)
		if err := m.validateFlags(n, stays); err != nil {
			return err
		}
		if len(n.Address) > AddressBytesMax {
			return fmt.Errorf("membership: address of node %d has %d bytes, limit %d", n.ID, len(n.Address), AddressBytesMax)
		}
		if len(n.Data) > MemberDataBytesMax {
			return fmt.Errorf("membership: data of node %d has %d bytes, limit %d", n.ID, len(n.Data), MemberDataBytesMax)
		}
		if n.Data != "" && m.Level < Level3 {
			return fmt.Errorf("membership: node %d has data at protocol level %d, want level %d", n.ID, m.RequiredLevel(), Level3)
		}
		last = n.ID
	}
	if len(m.Configs) == 0 || len(m.Configs) > MembershipConfigsMax {
		return fmt.Errorf("membership: %d voter configs, want 1 to %d", len(m.Configs), MembershipConfigsMax)
	}
	if m.Transient && len(m.Configs) == 1 {
		return fmt.Errorf("membership: transient with one voter config, want at least 2")
	}
	for i := range m.Configs {
		if err := m.validateConfig(&m.Configs[i]); err != nil {
			return fmt.Errorf("membership: config %d: %w", i, err)
		}
	}
	return nil
}

// sortedIDs is used to compare two sorted lists in linear time. Peers can send memberships with a
// thousand voters, and validating one should not take longer than receiving it.
type sortedIDs []NodeID

// advanceTo drops all IDs below id and reports whether id is in the list. Call it with ascending
// IDs.
func (a *sortedIDs) advanceTo(id NodeID) bool {
	for len(*a) > 0 && (*a)[0] < id {
		*a = (*a)[1:]
	}
	return len(*a) > 0 && (*a)[0] == id
}

func (m *Membership) lastVoters() sortedIDs {
	if len(m.Configs) == 0 {
		return nil
	}
	return m.Configs[len(m.Configs)-1].Voters
}

// validateFlags checks Promote and Leaving. stays is set if the node is a voter in the last config.
func (m *Membership) validateFlags(n *Node, stays bool) error {
	switch {
	case n.Promote && stays:
		return fmt.Errorf("membership: node %d is marked for promotion, but is a voter already", n.ID)
	case n.Leaving && (stays || !m.Transient):
		return fmt.Errorf("membership: node %d is marked as leaving; want that only in a transient membership, and not for voters of its last config", n.ID)
	}
	return nil
}

func (m *Membership) validateConfig(c *VoterConfig) error {
	if len(c.Voters) == 0 {
		return fmt.Errorf("no voters")
	}
	last, nodes := NodeID(0), m.Nodes
	for _, v := range c.Voters {
		if v <= last {
			return fmt.Errorf("voter %d after voter %d, want ids above 0, sorted and unique", v, last)
		}
		for len(nodes) > 0 && nodes[0].ID < v {
			nodes = nodes[1:]
		}
		if len(nodes) == 0 || nodes[0].ID != v {
			return fmt.Errorf("voter %d is not among the nodes", v)
		}
		last = v
	}
	return c.Quorum.validate(c.Voters)
}

// Clone returns a deep copy of m.
func (m *Membership) Clone() Membership {
	out := *m
	out.Nodes, out.Configs = slices.Clone(m.Nodes), slices.Clone(m.Configs)
	for i := range out.Configs {
		out.Configs[i] = out.Configs[i].Clone()
	}
	return out
}

// Flags of a membership and of a node.
const (
	flagTransient = 1 << 0
	flagVersion   = 1 << 1 // a rule version follows; from level 6 on
	flagWitness   = 1 << 0
	flagPromote   = 1 << 1
	flagLeaving   = 1 << 2
	flagIncarnate = 1 << 3 // an incarnation follows
	flagData      = 1 << 4 // data follows the address; from level 3 on
)

func bit(on bool, mask byte) byte {
	if on {
		return mask
	}
	return 0
}

// AppendMembership appends the encoding of a valid membership: version, level (in version 2), mode,
// flags, rule version if set, configs (voters, quorum system), nodes (ID, priority, flags, incarnation if set, address,
// data if set). Counts, IDs and thresholds are uvarints. It has no checksum, because it is part of
// a frame.
func AppendMembership(dst []byte, m *Membership) []byte {
	if m.Level > Level1 {
		dst = append(dst, MembershipVersion2, byte(m.Level))
	} else {
		dst = append(dst, MembershipVersion)
	}
	dst = append(dst, byte(m.Mode), bit(m.Transient, flagTransient)|bit(m.RuleVersion != 0, flagVersion))
	if m.RuleVersion != 0 {
		dst = binary.AppendUvarint(dst, uint64(m.RuleVersion))
	}
	dst = binary.AppendUvarint(dst, uint64(len(m.Configs)))
	for i := range m.Configs {
		dst = appendIDs(dst, m.Configs[i].Voters)
		dst = appendQuorum(dst, &m.Configs[i].Quorum)
	}
	dst = binary.AppendUvarint(dst, uint64(len(m.Nodes)))
	for _, n := range m.Nodes {
		dst = binary.AppendUvarint(dst, uint64(n.ID))
		dst = append(dst, n.Priority, bit(n.Witness, flagWitness)|bit(n.Promote, flagPromote)|
			bit(n.Leaving, flagLeaving)|bit(!n.Incarnation.IsZero(), flagIncarnate)|bit(n.Data != "", flagData))
		if !n.Incarnation.IsZero() {
			dst = append(dst, n.Incarnation[:]...)
		}
		dst = binary.AppendUvarint(dst, uint64(len(n.Address)))
		dst = append(dst, n.Address...)
		if n.Data != "" {
			dst = binary.AppendUvarint(dst, uint64(len(n.Data)))
			dst = append(dst, n.Data...)
		}
	}
	return dst
}

// ReadMembership decodes the membership that src starts with, and returns its size. The result is
// valid and does not alias src. Errors wrap [ErrVersion] or [ErrCorrupt].
func ReadMembership(src []byte) (Membership, int, error) {
	r := reader{src: src}
	level, err := readMembershipLevel(&r)
	if err != nil {
		return Membership{}, 0, err
	}
	m := Membership{Mode: VoteMode(r.byte()), Level: level}
	own := r.flags(flagTransient | bit(level >= RuleVersionLevel, flagVersion))
	m.Transient = own&flagTransient != 0
	if own&flagVersion != 0 {
		version := r.uvarint()
		r.require(version > 0 && version <= math.MaxUint32)
		m.RuleVersion = RuleVersion(version)
	}
	for range r.count(MembershipConfigsMax) {
		m.Configs = append(m.Configs, VoterConfig{Voters: readIDs(&r), Quorum: readQuorum(&r)})
	}
	nodes := r.count(MembershipNodesMax)
	m.Nodes = slices.Grow(m.Nodes, nodes)
	for range nodes {
		n := Node{ID: NodeID(r.uvarint()), Priority: r.byte()}
		flags := r.flags(flagWitness | flagPromote | flagLeaving | flagIncarnate | bit(level >= Level3, flagData))
		n.Witness = flags&flagWitness != 0
		n.Promote = flags&flagPromote != 0
		n.Leaving = flags&flagLeaving != 0
		if flags&flagIncarnate != 0 {
			copy(n.Incarnation[:], r.bytes(len(n.Incarnation)))
			r.require(!n.Incarnation.IsZero())
		}
		n.Address = string(r.bytes(r.count(AddressBytesMax)))
		if flags&flagData != 0 {
			n.Data = string(r.bytes(r.count(MemberDataBytesMax)))
			r.require(n.Data != "")
		}
		m.Nodes = append(m.Nodes, n)
	}
	if r.failed {
		return Membership{}, 0, fmt.Errorf("membership is cut short, or has an invalid count or flag, at byte %d of %d: %w",
			r.pos, len(src), ErrCorrupt)
	}
	if err := m.Validate(); err != nil {
		return Membership{}, 0, fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return m, r.pos, nil
}

// readMembershipLevel reads the version of a membership and its level, which is 0 in version 1.
func readMembershipLevel(r *reader) (Level, error) {
	version := r.byte()
	if r.failed || version == MembershipVersion {
		return 0, nil
	}
	if version != MembershipVersion2 {
		return 0, fmt.Errorf("membership version %d, want %d or %d: %w", version, MembershipVersion, MembershipVersion2, ErrVersion)
	}
	level := Level(r.byte())
	if level >= LevelEnd {
		return 0, fmt.Errorf("the cluster needs protocol level %d, and this version has level %d; use a newer one: %w",
			level, LevelEnd-1, ErrVersion)
	}
	r.require(level > Level1)
	return level, nil
}
