package member

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Way is a kind of append or read.
type Way uint8

// Kinds of appends.
const (
	WriteOnLeader  Way = iota + 1 // proposed by the node that is asked, which has to lead
	WriteForwarded                // by any node, through the leader
	WriteInSession                // forwarded, and applied once despite retries; see [Session]
)

// Kinds of reads.
const (
	ReadOnLeader   Way = iota + 21 // by a read index, of a node that leads
	ReadByLease                    // by the leader's lease, on any node; needs LeaseReads in every node's Config
	ReadOnFollower                 // by a read index, on any node
	ReadStale                      // from any node's own state, no older than [StaleMax]
)

// StaleMax is the maximum age of a [ReadStale]: it sees everything committed that long before it
// began.
const StaleMax = time.Second

// String returns the way's name.
func (w Way) String() string {
	return map[Way]string{
		WriteOnLeader: "write on the leader", WriteForwarded: "forwarded write", WriteInSession: "write in a session",
		ReadOnLeader: "read on the leader", ReadByLease: "read by lease", ReadOnFollower: "read on a follower", ReadStale: "stale read",
	}[w]
}

// Kinds of requests. Nodes of the last release know them by these numbers; those from 14 to 17 are
// taken, see [Done].
const (
	kindAppend     Kind = 2
	kindRead       Kind = 3 // the length of the list
	kindOpen       Kind = 4 // a session
	KindStatus     Kind = 5
	kindState      Kind = 6
	KindInitialize Kind = 7
	kindTransfer   Kind = 8
	kindAdd        Kind = 9
	kindRemove     Kind = 10
	kindSnapshot   Kind = 11
	kindLeader     Kind = 12
	kindSettle     Kind = 13
	kindExport     Kind = 18
	kindTo         Kind = 19 // before a request to another group than 1: the group (8 bytes) and the request's kind (1)
	kindSpread     Kind = 20
	kindLeave      Kind = 21
	kindLevel      Kind = 22 // of the cluster
	kindSyncs      Kind = 23
	kindMemberData Kind = 24
)

// request has the fields of a request, little endian, and the membership if nodes are named, or the
// directory of an export.
type request struct {
	fields
	nodes codec.Membership
	dir   string
	group codec.GroupID // written by [addressed]
}

// fields has the fields of all requests; most requests use few.
type fields struct {
	Millis  uint32 // for how long the node may try; 0 for as long as the connection lasts
	Way     Way
	_       uint32
	Value   uint64
	Session uint64
	Serial  uint64
	Node    uint64
}

func (r *request) bytes() ([]byte, error) {
	b, err := binary.Append(nil, binary.LittleEndian, &r.fields)
	if len(r.nodes.Nodes) > 0 && err == nil {
		if err := r.nodes.Validate(); err != nil {
			return nil, fmt.Errorf("%w: %w", engine.ErrMembership, err)
		}
		b = codec.AppendMembership(b, &r.nodes)
	}
	return append(b, r.dir...), err
}

// addressed returns a request to a group. One to group 1 needs no prefix.
func addressed(group codec.GroupID, k Kind, body []byte) (Kind, []byte) {
	if group == 1 {
		return k, body
	}
	return kindTo, append(append(binary.LittleEndian.AppendUint64(nil, uint64(group)), byte(k)), body...)
}

// TakeGroup returns the group that a request is for, and leaves the request as it would be for
// group 1.
func (m *Message) TakeGroup() codec.GroupID {
	if m.Kind != kindTo || len(m.Body) <= 8 {
		return 1
	}
	group := codec.GroupID(binary.LittleEndian.Uint64(m.Body))
	if group > 1 { // otherwise the kind stays kindTo, which is refused
		m.Kind, m.Body = Kind(m.Body[8]), m.Body[9:]
	}
	return group
}

// readRequest decodes a request, and sets the message's kind to its own. Errors:
// [codec.ErrCorrupt], [codec.ErrVersion].
func readRequest(m *Message) (*request, error) {
	r := &request{group: m.TakeGroup()}
	if operations[m.Kind] == nil {
		return nil, fmt.Errorf("a request of kind %d: %w", m.Kind, codec.ErrCorrupt)
	}
	n, err := binary.Decode(m.Body, binary.LittleEndian, &r.fields)
	if err != nil {
		return nil, fmt.Errorf("a request of %d bytes: %w", len(m.Body), codec.ErrCorrupt)
	}
	rest := m.Body[n:]
	switch m.Kind {
	case KindInitialize, kindAdd:
		if r.nodes, n, err = codec.ReadMembership(rest); err != nil {
			return nil, err
		}
		rest = rest[n:]
	case kindExport:
		r.dir, rest = string(rest), nil
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("a request with %d trailing bytes: %w", len(rest), codec.ErrCorrupt)
	}
	return r, nil
}

// number returns the body of an answer that is a number, 8 bytes; empty for 0.
func number(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }

func readNumber(b []byte) (uint64, error) {
	switch len(b) {
	case 0:
		return 0, nil
	case 8:
		return binary.LittleEndian.Uint64(b), nil
	}
	return 0, fmt.Errorf("a number of %d bytes: %w", len(b), codec.ErrCorrupt)
}

// Syncs counts the syncs of a log by the path that they took. Buffered writes go through the page
// cache, and direct writes bypass it.
type Syncs struct {
	Buffered, Direct         int64
	BufferedRing, DirectRing int64 // those among them that went through io_uring
}

// Add adds the counts of other.
func (s *Syncs) Add(other Syncs) {
	s.Buffered += other.Buffered
	s.Direct += other.Direct
	s.BufferedRing += other.BufferedRing
	s.DirectRing += other.DirectRing
}

// Status is the position of a node.
type Status struct {
	Node     codec.NodeID
	Role     engine.Role
	Term     codec.Term
	Leader   codec.NodeID // 0 for none known
	Last     codec.Index  // the last entry in its log
	Applied  codec.Index  // the last applied entry of any kind
	Snapshot codec.Index  // last one in the newest snapshot
}

// StatusOf returns the position of a node of this engine.
func StatusOf(node *engine.Raft) Status {
	now := node.Metrics()
	return Status{
		Node: node.NodeID(), Role: now.Role, Term: now.Term, Leader: now.Leader,
		Last: now.Last.Index, Applied: now.Applied, Snapshot: now.Snapshot.Index,
	}
}

// Bytes returns the answer to a [KindStatus].
func (s Status) Bytes() ([]byte, error) { return binary.Append(nil, binary.LittleEndian, s) }
