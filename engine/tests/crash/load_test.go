package crash

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// machine is a state machine that records its entries. It refuses a put that appears twice or out
// of its client's order, which stops the node.
type machine struct {
	mu      sync.Mutex
	at      map[identity]codec.LogID
	last    map[uint64]uint64
	changed chan struct{}
}

func newMachine() *machine {
	return &machine{at: map[identity]codec.LogID{}, last: map[uint64]uint64{}, changed: make(chan struct{})}
}

// Apply answers each put with its identity.
func (m *machine) Apply(entries []engine.Entry, results []engine.Result) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, e := range entries {
		id, err := readPut(e.Data)
		if err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		if id.serial <= m.last[id.client] {
			return fmt.Errorf("%v at %v comes after serial %d", id, e.ID, m.last[id.client])
		}
		m.at[id], m.last[id.client] = e.ID, id.serial
		results[i].Data = appendIdentity(nil, id)
	}
	close(m.changed)
	m.changed = make(chan struct{})
	return nil
}

func (m *machine) await(ctx context.Context, id identity) error {
	for {
		m.mu.Lock()
		changed, have := m.changed, len(m.at)
		_, ok := m.at[id]
		m.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%v was not applied, %d other puts were: %w", id, have, ctx.Err())
		}
	}
}

// awaitOr waits until a put is applied or other is closed.
func (m *machine) awaitOr(ctx context.Context, id identity, other <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	applied := make(chan error, 1)
	go func() { applied <- m.await(ctx, id) }()
	select {
	case err := <-applied:
		return err
	case <-other:
		cancel()
		<-applied
		return nil
	}
}

// holds checks that every acknowledged put was applied at its acknowledged log id.
func (m *machine) holds(p promises) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, at := range p.ack {
		if m.at[id] != at {
			return fmt.Errorf("%w: %v, acknowledged at %v, was applied at %v", errLost, id, at, m.at[id])
		}
	}
	return nil
}

// seats holds the nodes. A node can be replaced after a restart while clients use it.
type seats [3]atomic.Pointer[engine.Raft]

// leader waits until a node leads, and returns the first one, beginning at a given seat. There may
// be two while one is cut off and doesn't know of the other. It polls, because the nodes change
// meanwhile.
func (s *seats) leader(ctx context.Context, from uint64) (*engine.Raft, error) {
	for {
		for i := range uint64(len(s)) {
			if n := s[(from+i)%uint64(len(s))].Load(); n != nil {
				if l, ok := n.Leader(); ok && l.ID == n.NodeID() {
					return n, nil
				}
			}
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// load is a set of clients that propose puts until their context ends.
type load struct {
	seats    *seats
	record   *answerLog
	closed   int    // clients that wait for each answer, and repeat a put if it certainly had no effect
	windowed int    // clients with several puts in flight, which repeat nothing
	window   int    // puts in flight of each windowed client
	first    uint64 // number of the first client
	seed     uint64
	failed   func(error) // called when a client gets an impossible answer

	// pause is how long a client rests after a put or a window of puts. It must not be 0 in a
	// synctest bubble, where time, and with it heartbeats and elections, stands still while any
	// goroutine works.
	pause time.Duration
}

// waitTimeout is how long a closed-loop client waits for an answer before it sends another put to
// another node.
const waitTimeout = 500 * time.Millisecond

// retryPause is the pause after an error that says that a put had no effect: the node may be
// shutting down, or not yet know that it is no longer the leader.
const retryPause = time.Millisecond

func (l *load) run(ctx context.Context) {
	var clients sync.WaitGroup
	for i := range l.closed + l.windowed {
		client := l.first + uint64(i)
		r := rand.New(rand.NewPCG(l.seed, client))
		if i < l.closed {
			clients.Go(func() { l.closedLoop(ctx, client, r) })
		} else {
			clients.Go(func() { l.windowedLoop(ctx, client, r) })
		}
	}
	clients.Wait()
}

func rest(ctx context.Context, pause time.Duration) {
	if pause == 0 {
		return
	}
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// certain reports whether an error says that a put had no effect.
func certain(err error) bool {
	var unknown *engine.UnknownError
	return !errors.As(err, &unknown)
}

func (l *load) closedLoop(ctx context.Context, client uint64, r *rand.Rand) {
	var buf []byte
	from := client
	for serial := uint64(1); ctx.Err() == nil; serial++ {
		id := identity{client, serial}
		l.record.asked(id)
		for {
			n, err := l.seats.leader(ctx, from)
			if err != nil {
				l.record.refused(id)
				return
			}
			buf = appendPut(buf[:0], id, r)
			patient, cancel := context.WithTimeout(ctx, waitTimeout)
			result, err := n.Propose(patient, buf)
			cancel()
			if err == nil {
				l.answered(id, result)
				break
			}
			from++
			if !certain(err) {
				l.record.unknown(id)
				break
			}
			if ctx.Err() != nil { // a leader then refuses it every time
				l.record.refused(id)
				return
			}
			rest(ctx, retryPause)
		}
		rest(ctx, l.pause)
	}
}

func (l *load) windowedLoop(ctx context.Context, client uint64, r *rand.Rand) {
	var buf []byte
	tokens := make(chan struct{}, l.window)
	for serial := uint64(1); ctx.Err() == nil; serial++ {
		tokens <- struct{}{}
		n, err := l.seats.leader(ctx, client)
		if err != nil {
			<-tokens
			break
		}
		id := identity{client, serial}
		l.record.asked(id)
		buf = appendPut(buf[:0], id, r)
		err = n.SubmitAsync(context.Background(), engine.Proposal{Data: buf}, func(result engine.Result, err error) {
			switch {
			case err == nil:
				l.answered(id, result)
			case certain(err):
				l.record.refused(id)
			default:
				l.record.unknown(id)
			}
			<-tokens
		})

		if err != nil {
			l.record.refused(id)
			<-tokens
			rest(ctx, retryPause)
		}
		if serial%uint64(l.window) == 0 {
			rest(ctx, l.pause)
		}
	}
	for range l.window {
		tokens <- struct{}{}
	}
}

func (l *load) answered(id identity, result engine.Result) {
	if !bytes.Equal(result.Data, appendIdentity(nil, id)) {
		l.failed(fmt.Errorf("%v was answered %x at %v, which is another put's answer", id, result.Data, result.LogID))
		return
	}
	l.record.acked(id, result.LogID)
}

// putUntil proposes one identity until it is acknowledged. It gives up if the outcome is unknown.
func putUntil(ctx context.Context, s *seats, record *answerLog, id identity) error {
	record.asked(id)
	for {
		n, err := s.leader(ctx, id.serial)
		if err != nil {
			record.refused(id)
			return fmt.Errorf("%v: no leader: %w", id, err)
		}
		result, err := n.Propose(ctx, appendPut(nil, id, rand.New(rand.NewPCG(1, id.serial))))
		if err == nil {
			record.acked(id, result.LogID)
			return nil
		}
		if !certain(err) {
			record.unknown(id)
			return fmt.Errorf("%v: %w", id, err)
		}
		if ctx.Err() != nil {
			record.refused(id)
			return fmt.Errorf("%v: %w", id, err)
		}
		rest(ctx, retryPause)
	}
}

// putOne proposes puts of a new client until one is acknowledged, and returns that one.
func putOne(ctx context.Context, s *seats, record *answerLog, client uint64) (last identity, err error) {
	for serial := uint64(1); ; serial++ { // the outcome may be unknown here too, when leadership moves
		last = identity{client, serial}
		if err = putUntil(ctx, s, record, last); err == nil || ctx.Err() != nil {
			return last, err
		}
	}
}

// finish checks that a cluster still works: a last put is acknowledged and applied by every node,
// and every state machine was given everything acknowledged in any life.
func finish(ctx context.Context, s *seats, machines []*machine, b *answerLog, client uint64) error {
	last, err := putOne(ctx, s, b, client)
	if err != nil {
		return err
	}
	for i, m := range machines {
		if err := m.await(ctx, last); err != nil {
			return fmt.Errorf("node %d: %w", i+1, err)
		}
		if err := m.holds(b.promises()); err != nil {
			return fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	return nil
}
