package netio

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// TestLocateIsAskedFirst: a peer is dialed at the address from Link.Locate, and if it doesn't
// answer there, at that from SetPeers. Each new attempt tries both.
func TestLocateIsAskedFirst(t *testing.T) {
	sampleModes(t)
	t.Parallel()
	other := start(t, testConfig(3), newSink())
	for what, wrong := range map[string]string{
		"nothing": "", "nobody": "127.0.0.1:1", "another node": other.Addr(), "no address": "nowhere", "itself": "self",
	} {
		t.Run(what, func(t *testing.T) {
			var found atomic.Pointer[string]
			found.Store(&wrong)
			tr, err := NewTCP(testConfig(1))
			if err != nil {
				t.Fatal(err)
			}
			link := newSink().link()
			link.Locate = func(_ context.Context, id codec.NodeID) string {
				if id != 2 {
					t.Errorf("asked for node %d", id)
				}
				if *found.Load() == "self" {
					return tr.Addr()
				}
				return *found.Load()
			}
			if err := tr.Start(link); err != nil {
				t.Fatal(err)
			}
			defer tr.Close()
			cfg := testConfig(2)
			cfg.Listen = loopback.Address(t) // free once it is closed
			old := start(t, cfg, newSink())
			connect(t, tr, 2, old.Addr())
			if err := old.Close(); err != nil {
				t.Fatal(err)
			}
			moved := start(t, testConfig(2), newSink())
			address := moved.Addr()
			found.Store(&address)
			until(t, "connections where it is now", func() bool { return int(moved.Stats().ConnectionsIn) == streams })
		})
	}
}

// TestLocateThatPanicsOrWaits: a panic is contained, and Close doesn't wait for Locate.
func TestLocateThatPanicsOrWaits(t *testing.T) {
	t.Parallel()
	for what, locate := range map[string]func(context.Context, codec.NodeID) string{
		"panics": func(context.Context, codec.NodeID) string { panic("no idea") },
		"waits":  func(ctx context.Context, _ codec.NodeID) string { <-ctx.Done(); return "" },
	} {
		t.Run(what, func(t *testing.T) {
			b := start(t, testConfig(2), newSink())
			tr, err := NewTCP(testConfig(1))
			if err != nil {
				t.Fatal(err)
			}
			link := newSink().link()
			var called atomic.Bool
			link.Locate = func(ctx context.Context, id codec.NodeID) string {
				called.Store(true)
				return locate(ctx, id)
			}
			if err := tr.Start(link); err != nil {
				t.Fatal(err)
			}
			tr.SetPeers([]codec.Node{{ID: 2, Address: b.Addr()}})
			until(t, "a call of Locate", called.Load)
			if what == "panics" {
				waitAllUp(t, tr, 2)
			}
			if err := tr.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestPeerThatWasFoundKeepsItsConnections: SetPeers with the address at which Link.Locate found the
// peer changes nothing.
func TestPeerThatWasFoundKeepsItsConnections(t *testing.T) {
	t.Parallel()
	b := start(t, testConfig(2), newSink())
	tr, err := NewTCP(testConfig(1))
	if err != nil {
		t.Fatal(err)
	}
	link := newSink().link()
	link.Locate = func(context.Context, codec.NodeID) string { return b.Addr() }
	if err := tr.Start(link); err != nil {
		t.Fatal(err)
	}
	defer tr.Close()
	tr.SetPeers([]codec.Node{{ID: 2, Address: "127.0.0.1:1"}})
	waitAllUp(t, tr, 2)
	found := (*tr.peers.Load())[2]
	until(t, "the address that the peer announces", func() bool { return found.where.reached() == b.Addr() })
	tr.SetPeers([]codec.Node{{ID: 2, Address: b.Addr()}})
	if (*tr.peers.Load())[2] != found {
		t.Error("the peer was connected again")
	}
}

// slowToClose is a connection whose Close waits for a signal.
type slowToClose struct {
	net.Conn
	proceed <-chan struct{}
}

func (c slowToClose) Close() error {
	<-c.proceed
	return c.Conn.Close()
}

// slowToGreet is a connection that waits for a signal at the end of its handshake, when the
// deadline is cleared.
type slowToGreet struct {
	net.Conn
	proceed <-chan struct{}
}

func (c slowToGreet) SetDeadline(at time.Time) error {
	err := c.Conn.SetDeadline(at)
	if at.IsZero() {
		<-c.proceed
	}
	return err
}

// TestReplacedStreamThatIsLate: SetPeers changes a peer's address, and the old streams end, or
// finish their handshakes, after the new ones have connected. The node must still know which
// process it has reached.
func TestReplacedStreamThatIsLate(t *testing.T) {
	for late, slow := range map[string]func(net.Conn, <-chan struct{}) net.Conn{
		"end":       func(c net.Conn, proceed <-chan struct{}) net.Conn { return slowToClose{c, proceed} },
		"handshake": func(c net.Conn, proceed <-chan struct{}) net.Conn { return slowToGreet{c, proceed} },
	} {
		t.Run(late, func(t *testing.T) {
			onPipes(t, func(t *testing.T) {
				here, there, proceed := newPipeListener(), newPipeListener(), make(chan struct{})
				var moved atomic.Bool
				dial := func(ctx context.Context, address string) (net.Conn, error) {
					c, err := dialPipe(there, new(atomic.Bool))(ctx, address)
					if err == nil && !moved.Load() {
						c = slow(c, proceed)
					}
					return c, err
				}
				a := start(t, pipeConfig(1, here, dial), newSink())
				b := start(t, pipeConfig(2, there, dialPipe(here, new(atomic.Bool))), newSink())
				connect(t, b, 1, "a:1") // a learns of b, and dials it
				synctest.Wait()
				moved.Store(true)
				connect(t, a, 2, "b:1")
				synctest.Wait()
				close(proceed)
				synctest.Wait()

				found := a.peer(2)
				a.SetPeers([]codec.Node{{ID: 2, Address: there.Addr().String()}})
				if a.peer(2) != found {
					t.Error("the peer was connected again, at the address that it had announced")
				}
			})
		})
	}
}
