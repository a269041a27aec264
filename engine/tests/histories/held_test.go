package histories

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// TestHeldWrites lets a crowd open, resume and close sessions while earlier attempts to open them
// are still on their way. Another one makes asynchronous writes after some that were given up.
func TestHeldWrites(t *testing.T) {
	// The crowds are separate, since a blocking call is not sent while it is behind an asynchronous
	// write that has no answer.
	meetBoth := func(c *cluster) {
		for _, a := range []action{briefSession, streamWrite} {
			kind := crowd{name: a.name, clients: 32, steps: 2, actions: []action{a}}
			c.meet(resting(kind), heldWrites)
		}
	}
	runSeeds(t, layouts, workload{
		parts: []func(*cluster){meetBoth},
		events: []string{
			"held stream reached a later leadership", "unknown write lost",
			"late command: *contract.SessionExpiredError without effect",
			retryName + ": *contract.SessionExpiredError after an effect",
		},
	})
}

// heldWrites is for a crowd that rests. It holds the stream on which that forwards its writes, just
// before all clients call again.
var heldWrites = fault{"held writes", func(c *cluster, g *group, m *site.Machine) {
	c.pause(rest - time.Millisecond)
	leader, follower := c.leaderAndFollower(g, m)
	c.holdAcrossTransfers(g, leader, stream{follower, leader, codec.LaneAppend})
}}

// holdStream holds one stream between the leader and a follower. It prefers that of forwarded
// writes, since Raft's terms don't protect those from arriving late.
func (c *cluster) holdStream(g *group, m *site.Machine) {
	leader, follower := c.leaderAndFollower(g, m)
	held := stream{follower, leader, codec.LaneAppend}
	if c.random.IntN(4) == 0 {
		held = oneOf(c.random,
			stream{follower, leader, codec.LaneControl},
			stream{leader, follower, codec.LaneControl},
			stream{leader, follower, codec.LaneAppend})
	}
	c.holdAcrossTransfers(g, leader, held)
}

// leaderAndFollower returns m as the follower, unless it leads.
func (c *cluster) leaderAndFollower(g *group, m *site.Machine) (leader, follower engine.NodeID) {
	leader, follower = g.leader(c.random).NodeID(), m.ID
	for follower == leader {
		follower = g.anyMember(c.random).NodeID()
	}
	return leader, follower
}

// holdAcrossTransfers holds a stream while the leadership leaves a node and returns to it. The old
// messages then reach a leader again, after their sender has given up on them and gone on.
func (c *cluster) holdAcrossTransfers(g *group, leader engine.NodeID, held stream) {
	release := c.holds.begin(held)
	c.wait(electionTimeout / 3)

	hasLeft := false
	for _, i := range c.random.Perm(len(g.members)) {
		// The node at the other end of the stream may be unable to catch up.
		if next := engine.NodeID(i + 1); !hasLeft && next != held.from && next != held.to {
			hasLeft = c.transferTo(g, next)
		}
	}
	// A follower waits an election timeout for the answers of a former leader. Its calls then need
	// time for their retries at the new one.
	c.pause(electionTimeout)
	c.wait(electionTimeout)
	hasReturned := c.transferTo(g, leader)
	c.wait(electionTimeout / 3)

	wasWaiting := release()
	c.sawIf(hasLeft && hasReturned && wasWaiting, "held stream reached a later leadership")
	c.wait(electionTimeout / 3)
}

func (c *cluster) transferTo(g *group, next engine.NodeID) bool {
	ctx, cancel := context.WithTimeout(context.Background(), outage)
	defer cancel()
	return g.leader(c.random).TransferLeadership(ctx, next) == nil
}

// stream names the connection on which one node sends one class of messages to another.
type stream struct {
	from, to engine.NodeID
	lane     codec.Lane
}

// holds has the stream that is held, if any. Unlike a paused link, it lets all other streams go on.
//
// Owner: shared by the test and the readers of all connections; mu guards it.
type holds struct {
	mu   sync.Mutex
	held stream
	// released is closed when the hold ends.
	released chan struct{}
	// isWaiting is set once data has arrived on the held stream.
	isWaiting bool
}

// begin holds a stream until release is called, which reports whether any data had to wait.
func (h *holds) begin(s stream) (release func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held, h.released = s, make(chan struct{})
	h.isWaiting = false
	return func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.held = stream{}
		close(h.released)
		return h.isWaiting
	}
}

// arrive returns the channel for which data of a stream must wait, or nil.
func (h *holds) arrive(s stream) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s != h.held {
		return nil
	}
	h.isWaiting = true
	return h.released
}

// holdingListener holds streams at their receiver. So the sender's writes succeed, and it can't
// take them back.
type holdingListener struct {
	net.Listener
	holds *holds
}

func (l holdingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &holdingConn{Conn: conn, holds: l.holds, closed: make(chan struct{})}, nil
}

// holdingConn is an accepted connection.
//
// Owner: the goroutine that reads it. Any goroutine may close it.
type holdingConn struct {
	net.Conn
	holds *holds
	// stream is zero until greeting is a complete handshake.
	stream   stream
	greeting []byte
	closing  sync.Once
	closed   chan struct{}
}

func (c *holdingConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if c.stream == (stream{}) {
		c.greeting = append(c.greeting, data[:n]...)
		if h, _, err := codec.ReadHandshake(c.greeting); err == nil {
			c.stream = stream{h.From, h.To, h.Lane}
		}
		return n, err
	}
	if released := c.holds.arrive(c.stream); released != nil {
		select {
		case <-released:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	return n, err
}

func (c *holdingConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
