package join

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// Ballot is an attempt to decide on the first membership. Ballots are ordered by round, then by
// node.
type Ballot struct {
	Round uint64
	By    codec.Incarnation // the node that makes the attempt
}

// Compare returns -1, 0 or 1.
func (b Ballot) Compare(o Ballot) int {
	return cmp.Or(cmp.Compare(b.Round, o.Round), bytes.Compare(b.By[:], o.By[:]))
}

// Proposal is a first membership, proposed in a ballot. It is decided once all acceptors have
// accepted it in that ballot.
type Proposal struct {
	Ballot    Ballot
	Nodes     []codec.Node // with ID, address and incarnation, ascending
	Acceptors []codec.Incarnation
}

// Saved is the durable state of a new node. The zero value belongs to an empty directory.
type Saved struct {
	// Ballot is the highest ballot in which the node takes part.
	Ballot Ballot
	// Accepted is the newest proposal that it has accepted, zero for none.
	Accepted Proposal
	// Added is set once a leader has added the node to its cluster.
	Added bool
	// Cluster is the number of that cluster, 0 if unknown. It tells apart clusters of one name.
	Cluster uint64
}

// State is the state that a new node sends to others.
type State struct {
	// Expect is the number of new nodes that it waits for, 0 if it forms no cluster.
	Expect int
	Saved
}

// Message is a request or an answer. A new node sends its State, a member answers with Member. A
// node that only wants to know which member is there, and who leads, asks with an empty Member.
type Message struct {
	Version int
	// Group is 0 for group 1, the only group of a node without a host.
	Group   codec.GroupID `json:",omitempty"`
	State   *State
	Member  *Member
	Witness bool   // the new node is a witness
	Learner bool   `json:",omitempty"` // the new node stays a learner
	You     string // answer: the address at which the asking node seems to be reachable
}

// Member is the answer of a member, or of a node that can't help.
type Member struct {
	// Leader has the leader's ID and address, zero if the answering node knows none. The asking
	// node should ask there, unless it was Added or Removed.
	Leader codec.Node
	// Added says that the asking node is a member.
	Added bool
	// Cluster is the number of the answering node's cluster, 0 if unknown.
	Cluster uint64
	// Removed says that the asking node is a former member.
	Removed bool
	// Refused says why the asking node can't become a member, "" if it can.
	Refused string
	// Awaits says what must happen before a leader adds it, "" for nothing special.
	Awaits string
}

const (
	messageVersion = 3
	// ExpectMax is the greatest [State].Expect. Two memberships of that size fit into a message.
	ExpectMax = 64
)

// Encode returns the bytes of a message.
func (m *Message) Encode() []byte {
	m.Version = messageVersion
	return encode(m)
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("BUG: %T can't be encoded: %v", v, err))
	}
	return b
}

// ReadMessage decodes a message. Errors wrap [codec.ErrCorrupt] or [codec.ErrVersion].
func ReadMessage(b []byte) (*Message, error) {
	m := new(Message)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("message about joining: %w: %w", err, codec.ErrCorrupt)
	}
	if m.Version != messageVersion {
		return nil, fmt.Errorf("message about joining has version %d, want %d: %w",
			m.Version, messageVersion, codec.ErrVersion)
	}
	if (m.State == nil) == (m.Member == nil) {
		return nil, fmt.Errorf("message about joining, want one with either a state or a member's answer: %w",
			codec.ErrCorrupt)
	}
	if m.State != nil {
		if err := m.State.validate(); err != nil {
			return nil, fmt.Errorf("message about joining: %w: %w", err, codec.ErrCorrupt)
		}
	}
	return m, nil
}

func (s *State) validate() error {
	if s.Expect < 0 || s.Expect > ExpectMax {
		return fmt.Errorf("it expects %d nodes, want 0 to %d", s.Expect, ExpectMax)
	}
	return s.Saved.validate()
}

func (s *Saved) validate() error {
	a := &s.Accepted
	if s.Ballot.Compare(a.Ballot) < 0 {
		return fmt.Errorf("it takes part in ballot %d, and has accepted in ballot %d", s.Ballot.Round, a.Ballot.Round)
	}
	if a.Ballot == (Ballot{}) {
		return nil
	}
	if min(len(a.Nodes), len(a.Acceptors)) == 0 || max(len(a.Nodes), len(a.Acceptors)) > ExpectMax {
		return fmt.Errorf("%d nodes are proposed to %d acceptors, want 1 to %d of both",
			len(a.Nodes), len(a.Acceptors), ExpectMax)
	}
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, a.Nodes...)
	if !slices.Equal(m.Nodes, a.Nodes) {
		return fmt.Errorf("the proposed nodes are not in order")
	}
	return m.Validate()
}

// A file begins with a line that holds the checksum of the rest. The state follows in JSON.

const fileVersion = 1

type file struct {
	Version int
	Saved
}

// AppendFile returns the content of the file that keeps s.
func (s *Saved) AppendFile(dst []byte) []byte {
	body := append(encode(file{fileVersion, *s}), '\n')
	return append(fmt.Appendf(dst, "%08x\n", codec.Checksum(body)), body...)
}

// ReadFile decodes such a file. Errors wrap [codec.ErrCorrupt] or [codec.ErrVersion].
func ReadFile(b []byte) (Saved, error) {
	head, body, _ := bytes.Cut(b, []byte("\n"))
	if got := fmt.Sprintf("%08x", codec.Checksum(body)); got != string(head) {
		return Saved{}, fmt.Errorf("checksum %s, stored %.8q: %w", got, head, codec.ErrCorrupt)
	}
	var f file
	if err := json.Unmarshal(body, &f); err != nil {
		return Saved{}, fmt.Errorf("%w: %w", err, codec.ErrCorrupt)
	}
	if f.Version != fileVersion {
		return Saved{}, fmt.Errorf("version %d, want %d; use the version of the program that wrote it: %w",
			f.Version, fileVersion, codec.ErrVersion)
	}
	if err := f.Saved.validate(); err != nil {
		return Saved{}, fmt.Errorf("%w: %w", err, codec.ErrCorrupt)
	}
	return f.Saved, nil
}
