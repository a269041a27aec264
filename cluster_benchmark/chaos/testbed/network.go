package testbed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/loopback"
)

// Rule defines the faults of a link in one direction. The zero value has none.
type Rule struct {
	// Cut holds back all data. After the cut ends, the data is delayed for a further random time of
	// up to the time it was held, which imitates TCP's retransmission backoff.
	Cut bool
	// Late is the probability that a chunk of data is delayed, by Delay plus up to Jitter. Later
	// data on the connection waits behind it.
	Late          float64
	Delay, Jitter time.Duration
	// Break is the probability that the connection breaks after a chunk of data.
	Break float64
}

// link is one direction between two endpoints. An endpoint is a node or the [Driver].
type link struct {
	address string // proxy that the source dials to reach the destination; "" for none

	// mu guards the fields below. There is no single owner: connections read the rule while faults
	// change it.
	mu   sync.Mutex
	rule Rule
	off  bool // one of the endpoints has no power
	hits int  // times the current rule has affected traffic
}

// change calls f with the lock held. It returns the hit count of the previous rule and resets it.
func (l *link) change(f func()) (hits int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hits, l.hits = l.hits, 0
	f()
	return hits
}

// pass applies the rule to one chunk of data. It returns the chunk's delay and whether the
// connection breaks after it. If an endpoint has no power, both the chunk and the connection are
// lost.
func (l *link) pass() (late time.Duration, breaks, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.rule
	if rand.Float64() < r.Late {
		late = r.Delay + rand.N(r.Jitter+1)
		l.hits++
	}
	if breaks = rand.Float64() < r.Break; breaks {
		l.hits++
	}
	return late, breaks, l.off
}

// closed reports whether the link is cut or without power. A cut counts as a hit only if first is
// set, so that polling doesn't inflate the count.
func (l *link) closed(first bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rule.Cut && first {
		l.hits++
	}
	return l.rule.Cut || l.off
}

// network has a TCP proxy from each endpoint to each other node. Nodes listen on loopback.
type network struct {
	ctx     context.Context // canceled by close
	end     context.CancelFunc
	running sync.WaitGroup
	host    string
	links   [][]link    // indexed by source, then destination
	listens [][2]string // where each node listens for peers and for clients
}

func newNetwork(ends int) (*network, error) {
	n := &network{links: make([][]link, ends), listens: make([][2]string, ends)}
	n.ctx, n.end = context.WithCancel(context.Background())
	for i := range n.listens {
		n.links[i] = make([]link, ends)
		for port := range n.listens[i] {
			var err error
			if n.listens[i][port], err = loopback.Free(); err != nil {
				n.close()
				return nil, err
			}
		}
	}
	n.host, _, _ = net.SplitHostPort(n.listens[0][0])
	for from, links := range n.links {
		// Once a proxy listens, any process on this machine may connect to it, so the tables above
		// must be complete by now.
		for to := range links {
			if from == to || to == Driver {
				continue
			}
			var err error
			if links[to].address, err = n.accept(from, to); err != nil {
				n.close()
				return nil, err
			}
		}
	}
	return n, nil
}

// accept starts the proxy from one end to another, and returns its address.
func (n *network) accept(from, to int) (string, error) {
	l, err := net.Listen("tcp", n.host+":0")
	if err != nil {
		return "", err
	}
	// Goroutine: closes the listener when the network closes; returns at once.
	context.AfterFunc(n.ctx, func() { _ = l.Close() })
	// Goroutine: the accept loop; ended and awaited by Close.
	n.running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			// Goroutine: serves one connection; ends with it, or by Close.
			n.running.Go(func() { n.serve(c.(*net.TCPConn), from, to) })
		}
	})
	return l.Addr().String(), nil
}

// serve proxies one connection until it is closed.
func (n *network) serve(here *net.TCPConn, from, to int) {
	// Goroutine: closes this side when the network closes; returns at once.
	defer context.AfterFunc(n.ctx, func() { _ = here.Close() })()
	defer here.Close()
	forth, back := &n.links[from][to], &n.links[to][from]
	n.await(forth)
	n.await(back)
	port := 0
	if from == Driver {
		port = 1
	}
	c, err := new(net.Dialer).DialContext(n.ctx, "tcp", n.listens[to][port])
	if err != nil {
		return
	}
	there := c.(*net.TCPConn)
	// Goroutine: closes the other side when the network closes; returns at once.
	defer context.AfterFunc(n.ctx, func() { _ = there.Close() })()
	defer there.Close()
	var both sync.WaitGroup
	// Goroutine: copies data from the dialer to the node; awaited below.
	both.Go(func() { n.carry(there, here, forth) })
	// Goroutine: copies data from the node to the dialer; awaited below.
	both.Go(func() { n.carry(here, there, back) })
	both.Wait()
}

// piece is a part of a stream.
type piece struct {
	bytes  []byte
	due    time.Time
	breaks bool
}

// carry copies one direction of a connection until its sender has closed it or an end is gone.
func (n *network) carry(to, from *net.TCPConn, l *link) {
	under, gone := make(chan piece, 64), make(chan struct{})
	var reading sync.WaitGroup
	// Goroutine: reads ahead of the link's delay; ends with the connection.
	reading.Go(func() {
		defer close(under)
		for {
			buffer := make([]byte, 32<<10)
			size, err := from.Read(buffer)
			late, breaks, lost := l.pass()
			if err != nil || lost {
				return
			}
			select {
			case under <- piece{buffer[:size], time.Now().Add(late), breaks}:
			case <-gone:
				return
			}
		}
	})
	for p := range under {
		n.wait(time.Until(p.due))
		n.hold(l)
		if _, err := to.Write(p.bytes); err != nil || p.breaks {
			_ = from.Close() // tells the sender, as a TCP reset would
			break
		}
	}
	n.hold(l) // a cut link also delays the closing of the connection
	close(gone)
	_ = to.CloseWrite() // the receiver may already be gone
	reading.Wait()
}

// lookPause is the interval at which a closed link is polled.
const lookPause = 5 * time.Millisecond

// await waits until a link is open, and returns how long that took.
func (n *network) await(l *link) (held time.Duration) {
	for began := time.Now(); l.closed(held == 0) && n.ctx.Err() == nil; held = time.Since(began) {
		n.wait(lookPause)
	}
	return held
}

// hold waits until a link is open, and then for a random backoff of up to the time that it waited.
func (n *network) hold(l *link) {
	for held := n.await(l); held > 0; held = n.await(l) {
		n.wait(rand.N(held))
	}
}

func (n *network) wait(d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-n.ctx.Done():
	}
}

// power connects a node or takes it off the network.
func (n *network) power(node int, on bool) {
	for end := range n.links {
		n.links[end][node].change(func() { n.links[end][node].off = !on })
		n.links[node][end].change(func() { n.links[node][end].off = !on })
	}
}

func (n *network) close() {
	n.end()
	n.running.Wait()
}

// Listen returns the addresses on which a node listens.
func (b *Testbed) Listen(node int) (peers, clients string) {
	return b.network.listens[node][0], b.network.listens[node][1]
}

// Address returns the address of the proxy from an endpoint to a node. It leads to the client port
// for the [Driver], and to the peer port for other nodes. Nodes must dial this address, or they
// would bypass the link's faults.
func (b *Testbed) Address(from, to int) string { return b.network.links[from][to].address }

// Named returns a placeholder address for a node's membership entry. The testbed does not listen on
// it.
func (b *Testbed) Named(node int) string { return fmt.Sprint(b.network.host, ":", node) }

// Set applies a rule to the given links, and returns the total hits of the rules that it replaces.
func (b *Testbed) Set(r Rule, on ...Direction) (hits int) {
	for _, d := range on {
		l := &b.network.links[d.From][d.To]
		hits += l.change(func() { l.rule = r })
	}
	return hits
}

// Heal removes the rules of all links.
func (b *Testbed) Heal() {
	for from, links := range b.network.links {
		for to := range links {
			b.Set(Rule{}, Direction{from, to})
		}
	}
}

// Driver is the endpoint number of this process, which runs the clients. Nodes are numbered from 1.
const Driver = 0

// Direction is a link from one end to another. The opposite direction is another link.
type Direction struct{ From, To int }

// OneWay returns the links from each endpoint in from to each other endpoint in to.
func OneWay(from, to []int) []Direction {
	var all []Direction
	for _, f := range from {
		for _, t := range to {
			if f != t {
				all = append(all, Direction{f, t})
			}
		}
	}
	return all
}

// BothWays returns the links between the endpoints in a and those in b, in both directions.
func BothWays(a, b []int) []Direction { return append(OneWay(a, b), OneWay(b, a)...) }
