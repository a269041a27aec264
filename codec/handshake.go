package codec

import (
	"encoding/binary"
	"fmt"
)

// ProtocolVersion is the version of the peer protocol. Handshakes with another version are
// rejected.
const ProtocolVersion = 1

// ClusterIDBytesMax is the maximum size of a cluster name in bytes.
const ClusterIDBytesMax = 64

const handshakeMagic = "MLRC"

// HandshakeSizeMax is the maximum size of a handshake in bytes.
const HandshakeSizeMax = handshakeFixedSize + ClusterIDBytesMax + AddressBytesMax

const handshakeFixedSize = 4 + 2 + 1 + 1 + 1 + 1 + 1 + 8 + 8 + 16 + 4

// Role is the role of the node that opens a connection.
type Role uint8

// The roles.
const (
	// RolePeer is a node that uses the peer protocol.
	RolePeer Role = 1
	// RoleAsker is a node that sends one request and disconnects. It may not know which node it
	// asks: To is then 0. Versions without this role refuse the handshake as corrupt.
	RoleAsker Role = 2
)

// Lane is one of the separate streams between two nodes, so that heartbeats never wait behind
// appends.
type Lane uint8

// The lanes. Each has its own connection in each direction.
const (
	LaneControl Lane = 1 // votes, heartbeats, and their replies
	LaneAppend  Lane = 2 // appends, forwarded proposals, and their replies
	// LaneSnapshot carries snapshot chunks and their replies.
	LaneSnapshot Lane = 3

	// LaneEnd is one past the last lane.
	LaneEnd Lane = 4
)

// String returns the name of the lane.
func (l Lane) String() string {
	switch l {
	case LaneControl:
		return "control"
	case LaneAppend:
		return "append"
	case LaneSnapshot:
		return "snapshot"
	}
	return fmt.Sprintf("Lane(%d)", uint8(l))
}

// HandshakeStatus is the result of a handshake, sent by the accepting node.
type HandshakeStatus uint8

// The results.
const (
	HandshakeHello            HandshakeStatus = 0 // sent by the dialing node
	HandshakeAccepted         HandshakeStatus = 1
	HandshakeWrongCluster     HandshakeStatus = 2 // the accepting node belongs to another cluster
	HandshakeWrongNode        HandshakeStatus = 3 // the answering node is not the dialed one
	HandshakeWrongIncarnation HandshakeStatus = 4 // the dialer's ID belongs to another disk
	HandshakeUnknownPeer      HandshakeStatus = 5 // node ID, role or lane not accepted

	handshakeStatusEnd HandshakeStatus = 6
)

// String returns the result in words.
func (s HandshakeStatus) String() string {
	names := [...]string{"hello", "accepted", "wrong cluster", "wrong node", "wrong incarnation", "unknown peer"}
	if s < handshakeStatusEnd {
		return names[s]
	}
	return fmt.Sprintf("HandshakeStatus(%d)", uint8(s))
}

// Handshake is the first message of each node on a connection. The accepting node answers with the
// same fields from its point of view and a status.
//
// HandshakeUnknownPeer with the dialing node's own Incarnation means that another process is
// already connected under that node ID; Address is then the address of that process.
type Handshake struct {
	Status      HandshakeStatus
	Role        Role
	Lane        Lane
	From        NodeID // sender
	To          NodeID // intended receiver, 0 if a RoleAsker doesn't know it
	Incarnation Incarnation
	ClusterID   string // 1 to ClusterIDBytesMax bytes
	// Address is the address at which the sender listens, at most AddressBytesMax bytes, or "" if
	// it can't be reached. Nodes without a membership use it to answer a candidate.
	Address string
}

func (h *Handshake) valid() bool {
	// Only an asker may dial a node without knowing its ID.
	validRole := (h.Role == RolePeer && h.To != 0) || h.Role == RoleAsker
	knownLane := h.Lane > 0 && h.Lane < LaneEnd
	validCluster := len(h.ClusterID) > 0 && len(h.ClusterID) <= ClusterIDBytesMax
	validSender := h.From != 0 && len(h.Address) <= AddressBytesMax
	return h.Status < handshakeStatusEnd && validRole && knownLane && validCluster && validSender
}

// AppendHandshake appends the encoding of a handshake: magic "MLRC", protocol version (2), status,
// role, lane, length of the cluster name, length of the address (1 each), from, to (8 each),
// incarnation (16), cluster name, address, CRC32C of all before. An invalid handshake panics.
func AppendHandshake(dst []byte, h *Handshake) []byte {
	if !h.valid() {
		panic(fmt.Sprintf("BUG: handshake %+v", *h))
	}
	start := len(dst)
	le := binary.LittleEndian
	dst = append(dst, handshakeMagic...)
	dst = le.AppendUint16(dst, ProtocolVersion)
	dst = append(dst, byte(h.Status), byte(h.Role), byte(h.Lane), byte(len(h.ClusterID)), byte(len(h.Address)))
	dst = le.AppendUint64(dst, uint64(h.From))
	dst = le.AppendUint64(dst, uint64(h.To))
	dst = append(dst, h.Incarnation[:]...)
	dst = append(dst, h.ClusterID...)
	dst = append(dst, h.Address...)
	return le.AppendUint32(dst, Checksum(dst[start:]))
}

// ReadHandshake decodes the handshake that src starts with, and returns its size. Errors:
// [ErrShort] if more data is needed, [ErrVersion], [ErrCorrupt]. A wrong magic is detected at its
// first wrong byte.
func ReadHandshake(src []byte) (Handshake, int, error) {
	n := min(len(src), len(handshakeMagic))
	if string(src[:n]) != handshakeMagic[:n] {
		return Handshake{}, 0, fmt.Errorf("handshake starts with %q, want %q: %w", src[:n], handshakeMagic, ErrCorrupt)
	}
	// The first 11 bytes end with the two lengths, which give the size of the rest.
	if len(src) < 11 {
		return Handshake{}, 0, ErrShort
	}
	le := binary.LittleEndian
	if v := le.Uint16(src[4:]); v != ProtocolVersion {
		return Handshake{}, 0, fmt.Errorf("peer protocol version %d, want %d: %w", v, ProtocolVersion, ErrVersion)
	}
	idBytes := int(src[9])
	if idBytes == 0 || idBytes > ClusterIDBytesMax {
		return Handshake{}, 0, fmt.Errorf("cluster name of %d bytes, want 1 to %d: %w", idBytes, ClusterIDBytesMax, ErrCorrupt)
	}
	n = handshakeFixedSize + idBytes + int(src[10])
	if len(src) < n {
		return Handshake{}, 0, ErrShort
	}
	if got, want := Checksum(src[:n-4]), le.Uint32(src[n-4:]); got != want {
		return Handshake{}, 0, fmt.Errorf("handshake checksum %08x, stored %08x: %w", got, want, ErrCorrupt)
	}
	h := Handshake{
		Status:    HandshakeStatus(src[6]),
		Role:      Role(src[7]),
		Lane:      Lane(src[8]),
		From:      NodeID(le.Uint64(src[11:])),
		To:        NodeID(le.Uint64(src[19:])),
		ClusterID: string(src[43 : 43+idBytes]),
		Address:   string(src[43+idBytes : n-4]),
	}
	copy(h.Incarnation[:], src[27:43])
	if !h.valid() {
		return Handshake{}, 0, fmt.Errorf("handshake has status %d, role %d and lane %d, from node %d to node %d: %w",
			h.Status, h.Role, h.Lane, h.From, h.To, ErrCorrupt)
	}
	return h, n, nil
}
