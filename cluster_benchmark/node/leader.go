package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// lookTimeout bounds the wait for a single node.
const lookTimeout = 2 * time.Second

// leader asks all nodes for the leader.
func (r *remote) leader(ctx context.Context) (codec.NodeID, error) {
	_, leader, errs := r.stand(ctx, false)
	if leader == 0 {
		return 0, errors.Join(append([]error{target.ErrNoLeader}, errs...)...)
	}
	return leader, nil
}

// stand asks nodes where they stand, and who leads, 0 for nobody; see [member.Look].
func (r *remote) stand(ctx context.Context, all bool) (heard []*member.Status, leader codec.NodeID, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	nodes := r.all()
	heard, at, errs := member.Look(ctx, len(nodes), all, func(ctx context.Context, i int) (*member.Client, error) {
		s, err := nodes[i].connect(ctx)
		if err != nil {
			return nil, err
		}
		return s.client, nil
	})
	return heard, codec.NodeID(at + 1), errs
}

// goneAfter is the time without a leader after which clients give up.
const goneAfter = 30 * time.Second

// A leader that owes answers and sends nothing may have lost its machine. After two pauses the other nodes are asked for another leader. If there is
// none, the connection fails after 80, 20 s: a disk may stall for seconds, after which a leader steps down by itself.
const (
	lookPause     = 250 * time.Millisecond
	silenceDoubts = 2
	silenceMax    = 80
)

// errSilent ends a connection on which a node owes answers and sends nothing. The outcome of those writes is unknown.
var errSilent = errors.New("no answer in time")

// look finds the new leader whenever the old one is lost or silent.
func (r *remote) look() {
	ticker := time.NewTicker(r.pause)
	defer ticker.Stop()
	for before, since := uint64(0), time.Now(); ; {
		select {
		case <-ticker.C:
		case <-r.lost:
		case <-r.ctx.Done():
			return
		}
		if s := r.current.Load(); s != nil && s.client.Open() {
			owed, heard := s.client.Waiting()
			if heard != before || owed == 0 {
				before, since = heard, time.Now()
			}
			if time.Since(since) < silenceDoubts*r.pause {
				continue
			}
			if leader, err := r.leader(r.ctx); (err != nil || leader == s.node) && time.Since(since) < silenceMax*r.pause {
				continue // nobody would do better
			}
			s.client.Fail(errSilent)
			r.current.CompareAndSwap(s, nil)
		}
		ctx, cancel := context.WithTimeout(r.ctx, goneAfter)
		err := target.Await(ctx, func() error {
			leader, err := r.leader(ctx)
			if err != nil {
				return err
			}
			return r.follow(ctx, leader)
		})
		cancel()
		if err != nil {
			r.gone.Store(true)
			return
		}
		since = time.Now()
	}
}

// follow makes clients write to the leader. Embedded clients can't follow it: it is asked to give way to their node.
func (r *remote) follow(ctx context.Context, leader codec.NodeID) error {
	p := r.node(leader)
	s, err := p.connect(ctx)
	if err != nil {
		return err
	}
	if r.local != nil && leader != 1 {
		_, err := s.ask(ctx, question{Ask: askTransfer, To: 1})
		return errors.Join(fmt.Errorf("node %d leads, not the clients' node 1", leader), err)
	}
	if err := s.pool.fill(ctx, p, r.connections); err != nil {
		return err
	}
	r.current.Store(s)
	return nil
}

// lose makes look find another leader than the one at the other end of a connection, if it is that.
func (r *remote) lose(s *stream) {
	if r.current.CompareAndSwap(s, nil) {
		select {
		case r.lost <- struct{}{}:
		default:
		}
	}
}

// Proposer returns a connection to the leader, or for embedded clients the leader itself.
func (r *remote) Proposer() (load.Proposer, error) {
	switch s := r.current.Load(); {
	case s == nil:
	case r.local == nil:
		return s.pool.next(), nil
	case r.local.replica.Leads():
		return r.local.replica, nil
	default:
		r.lose(s)
	}
	if r.gone.Load() {
		return nil, fmt.Errorf("no leader within %v: %w", goneAfter, load.ErrGone)
	}
	return nil, target.ErrNoLeader
}
