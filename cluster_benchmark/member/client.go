package member

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Client calls one of a node's Raft groups. Its methods may be called concurrently, see [Conn]. The
// errors of all calls are those of [Conn.Call]; [engine.FateOf] returns the outcome of each.
type Client struct {
	*Conn
	group engine.GroupID
}

// Group returns a client of another group of the node, which uses the same connection.
func (c *Client) Group(id engine.GroupID) *Client { return &Client{c.Conn, id} }

// timeoutMillis returns the node's time limit in milliseconds, or 0 for none. It is nine tenths of
// the caller's, since the node's error is usually more informative than an expired context.
func timeoutMillis(ctx context.Context) uint32 {
	deadline, limited := ctx.Deadline()
	if !limited {
		return 0
	}
	const most = time.Hour
	return uint32(max(1, min(time.Until(deadline), most).Milliseconds()*9/10))
}

// call sends a request and waits for the answer.
func (c *Client) call(ctx context.Context, k Kind, r request) ([]byte, error) {
	r.Millis = timeoutMillis(ctx)
	body, err := r.bytes()
	if err != nil {
		return nil, err
	}
	changes := k != kindRead && k != KindStatus && k != kindState && k != kindLeader && k != kindSettle && k != kindLevel && k != kindSyncs
	k, body = addressed(c.group, k, body)
	return c.Call(ctx, k, body, changes)
}

// ask is call for an answer that is a number.
func ask[N ~uint32 | ~uint64](ctx context.Context, c *Client, k Kind, r request) (N, error) {
	body, err := c.call(ctx, k, r)
	if err != nil {
		return 0, err
	}
	v, err := readNumber(body)
	if err != nil {
		return 0, &engine.UnknownError{Cause: fmt.Errorf("%s: %w", c.Address(), err)}
	}
	return N(v), nil
}

// Append appends to the list, by [WriteOnLeader] or [WriteForwarded], and returns the value's
// position, from 1.
func (c *Client) Append(ctx context.Context, way Way, value uint64) (place uint32, err error) {
	return ask[uint32](ctx, c, kindAppend, request{fields: fields{Way: way, Value: value}})
}

// Length returns the length of the list, using the given kind of read.
func (c *Client) Length(ctx context.Context, way Way) (uint32, error) {
	return ask[uint32](ctx, c, kindRead, request{fields: fields{Way: way}})
}

// State returns the list and the index of the last append. Nodes with the same index must have the
// same list.
func (c *Client) State(ctx context.Context) (list []uint64, applied uint64, err error) {
	body, err := c.call(ctx, kindState, request{})
	if err != nil {
		return nil, 0, err
	}
	s, err := readState(bytes.NewReader(body))
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %w", c.Address(), err)
	}
	return s.list, s.applied, nil
}

// Status returns the node's position.
func (c *Client) Status(ctx context.Context) (Status, error) {
	var s Status
	body, err := c.call(ctx, KindStatus, request{})
	if err != nil {
		return s, err
	}
	if _, err := binary.Decode(body, binary.LittleEndian, &s); err != nil {
		return s, fmt.Errorf("%s: %w: %w", c.Address(), codec.ErrCorrupt, err)
	}
	return s, nil
}

// Level returns the protocol level of the cluster, as far as the node knows it.
func (c *Client) Level(ctx context.Context) (uint64, error) {
	return ask[uint64](ctx, c, kindLevel, request{})
}

// MemberData returns the node's membership as "ID=data", separated by spaces.
func (c *Client) MemberData(ctx context.Context) (string, error) {
	body, err := c.call(ctx, kindMemberData, request{})
	return string(body), err
}

// Syncs returns the syncs of the node's log since the previous call to its process.
func (c *Client) Syncs(ctx context.Context) (s Syncs, err error) {
	body, err := c.call(ctx, kindSyncs, request{})
	if err == nil {
		_, err = binary.Decode(body, binary.LittleEndian, &s)
	}
	return s, err
}

// Leader waits until the node knows a leader, and returns its id.
func (c *Client) Leader(ctx context.Context) (engine.NodeID, error) {
	return ask[engine.NodeID](ctx, c, kindLeader, request{})
}

// Settle waits until the node has applied its log up to an index.
func (c *Client) Settle(ctx context.Context, applied engine.Index) error {
	_, err := c.call(ctx, kindSettle, request{fields: fields{Value: uint64(applied)}})
	return err
}

// Initialize forms a cluster of nodes with their ids and peer addresses. See
// [engine.Raft.Initialize].
func (c *Client) Initialize(ctx context.Context, nodes ...engine.Node) error {
	_, err := c.call(ctx, KindInitialize, request{nodes: engine.NewMembership(nodes...)})
	return err
}

// Transfer makes the leader transfer its leadership to a node, or to the best one if that is 0. See
// [engine.Raft.TransferLeadership].
func (c *Client) Transfer(ctx context.Context, to engine.NodeID) error {
	_, err := c.call(ctx, kindTransfer, request{fields: fields{Node: uint64(to)}})
	return err
}

// Add makes the leader add a node, first as a learner, and returns when it is a voter.
func (c *Client) Add(ctx context.Context, node engine.Node) error {
	_, err := c.call(ctx, kindAdd, request{nodes: engine.NewMembership(node)})
	return err
}

// Remove makes the leader remove a node.
func (c *Client) Remove(ctx context.Context, node engine.NodeID) error {
	_, err := c.call(ctx, kindRemove, request{fields: fields{Node: uint64(node)}})
	return err
}

// Spread makes the node transfer leaderships to nodes that lead fewer groups. See
// [engine.Host.SpreadLeaders].
func (c *Client) Spread(ctx context.Context) error {
	_, err := c.call(ctx, kindSpread, request{})
	return err
}

// Leave makes the node delete its member of the group, which must have been removed from the
// membership, and open a new one with an empty log. See [engine.Host.Remove].
func (c *Client) Leave(ctx context.Context) error {
	_, err := c.call(ctx, kindLeave, request{})
	return err
}

// Snapshot makes the node take a snapshot and returns the index of its last entry.
func (c *Client) Snapshot(ctx context.Context) (engine.Index, error) {
	return ask[engine.Index](ctx, c, kindSnapshot, request{})
}

// Export makes the node write its state to a directory on its machine, which must be empty or
// missing, and returns the index of the last entry. See [engine.Raft.Export].
func (c *Client) Export(ctx context.Context, dir string) (engine.Index, error) {
	return ask[engine.Index](ctx, c, kindExport, request{dir: dir})
}

// Session applies each append once, however often it is sent, over any connections and to any
// nodes. It allows one append at a time, and is not safe for concurrent use.
type Session struct {
	newest  fields
	unknown bool // an attempt of the newest append may have taken effect
}

// OpenSession opens a session in the cluster. It outlasts the connection.
func (c *Client) OpenSession(ctx context.Context) (*Session, error) {
	id, err := ask[uint64](ctx, c, kindOpen, request{})
	if err != nil {
		return nil, err
	}
	return &Session{newest: fields{Way: WriteInSession, Session: id}}, nil
}

// Append appends to the list, and returns the value's position, from 1. After an error with an
// unknown outcome, call Retry to learn it. If another append is started instead, the outcome stays
// unknown, and the old one has no effect once the new one is answered. An error that wraps an
// [engine.SessionExpiredError] ends the session, and unknown outcomes stay unknown.
func (s *Session) Append(ctx context.Context, through *Client, value uint64) (place uint32, err error) {
	s.newest.Serial++
	s.newest.Value, s.unknown = value, false
	return s.Retry(ctx, through)
}

// Retry sends the newest append again.
func (s *Session) Retry(ctx context.Context, through *Client) (place uint32, err error) {
	place, err = ask[uint32](ctx, through, kindAppend, request{fields: s.newest})
	switch engine.FateOf(err) {
	case engine.FateUnknown:
		s.unknown = true
	case engine.FateNotDone:
		if s.unknown { // not by this attempt, but perhaps by an earlier one
			err = &engine.UnknownError{Cause: err}
		}
	case engine.FateDone:
		s.unknown = false
	}
	return place, err
}
