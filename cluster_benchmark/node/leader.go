package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// route tracks the leader of one Raft group and directs clients to it.
//
// Owner: the goroutine that runs look, once the run has begun. Clients read current and gone.
type route struct {
	*remote
	group codec.GroupID
	// home is the node that must lead, or 0 if any node may. It is the node with the embedded
	// clients, or node 2 if they write through a follower. Several groups are otherwise assigned
	// round-robin, or all to node 1 in a run on hosts.
	home     codec.NodeID
	forwards bool                   // the embedded clients write at a follower
	current  atomic.Pointer[stream] // connection to the leader; nil if none is known
	lost     chan struct{}          // capacity 1; signals that the leader was lost
	gone     atomic.Bool            // set when the search gives up
}

// setRoutes creates a route for each group. It must be called before the first write.
func (r *remote) setRoutes(groups int) {
	r.routes = make([]*route, max(1, groups))
	for i := range r.routes {
		r.routes[i] = &route{remote: r, group: codec.GroupID(i + 1), lost: make(chan struct{}, 1)}
	}
}

// begin waits for a leader and starts the run in its log.
func (r *route) begin(ctx context.Context, s setting.Scenario) error {
	switch {
	case r.local != nil && s.Forwards():
		r.home, r.forwards = 2, true
	case r.local != nil, s.Hosts && len(r.routes) > 1:
		r.home = 1
	case len(r.routes) > 1:
		r.home = codec.NodeID(int(r.group-1)%s.Nodes + 1)
	default:
		// Latency depends on where the leader is, so an election must not decide that. Later the
		// clients follow any leader, since this node may fail.
		r.home = r.first
		defer func() { r.home = 0 }()
	}
	return target.Await(ctx, func() error {
		leader, err := r.leader(ctx)
		if err == nil {
			_, err = r.ask(ctx, r.node(leader), question{Ask: askBegin, Clients: s.Clients, Payload: s.Payload})
		}
		if err != nil {
			return err
		}
		return r.follow(ctx, leader)
	})
}

// ask sends a node a question about this group. The ID of group 1 is omitted, since the nodes of
// other libraries have only one.
func (r *route) ask(ctx context.Context, p *peer, q question) ([]byte, error) {
	if r.group > 1 {
		q.Group = r.group
	}
	return p.ask(ctx, q)
}

// lookTimeout bounds the wait for a single node.
const lookTimeout = 2 * time.Second

// leader asks all nodes for the leader.
func (r *route) leader(ctx context.Context) (codec.NodeID, error) {
	_, leader, errs := r.statuses(ctx, false)
	if leader == 0 {
		return 0, errors.Join(append([]error{target.ErrNoLeader}, errs...)...)
	}
	return leader, nil
}

// statuses asks the nodes for their status and also returns the leader, or 0 if there is none; see
// [member.Look].
func (r *route) statuses(ctx context.Context, all bool) (heard []*member.Status, leader codec.NodeID, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	nodes := r.all()
	heard, at, errs := member.Look(ctx, len(nodes), all, func(ctx context.Context, i int) (*member.Client, error) {
		s, err := nodes[i].connect(ctx)
		if err != nil {
			return nil, err
		}
		return s.client.Group(r.group), nil
	})
	return heard, codec.NodeID(at + 1), errs
}

// goneAfter is the time without a leader after which clients give up.
const goneAfter = 30 * time.Second

// errGone is returned for writes, and by settle, once the search for a leader has given up.
var errGone = fmt.Errorf("no leader within %v, or too few nodes to elect one: %w", goneAfter, load.ErrGone)

// If a leader has outstanding requests and sends nothing, its machine may be down. After
// silenceDoubts intervals of lookPause, the nodes are asked whether there is a new leader. If there
// is none, the connection fails after silenceMax intervals (20 s). The wait is long because a disk
// may stall for seconds, after which a leader steps down by itself.
const (
	lookPause     = 250 * time.Millisecond
	silenceDoubts = 2
	silenceMax    = 80
)

// errSilent closes a connection on which a node has stopped answering. The outcome of its
// outstanding writes is unknown.
var errSilent = errors.New("no answer in time")

// look finds the new leader whenever the old one is lost or silent.
func (r *route) look() {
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
				continue // there is no other leader to switch to
			}
			s.client.Fail(errSilent)
			r.current.CompareAndSwap(s, nil)
		}
		ctx, cancel := context.WithTimeout(r.ctx, goneAfter)
		err := target.Await(ctx, func() error {
			if r.mostHaveExited() { // as after a panic in a workload's Apply
				cancel()
				return errGone
			}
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

// mostHaveExited reports whether the processes of most nodes have ended, which no event causes.
func (r *route) mostHaveExited() bool {
	nodes, exited := r.all(), 0
	for _, n := range nodes {
		if n.process != nil && !n.process.Runs() {
			exited++
		}
	}
	return exited > len(nodes)/2
}

// follow directs the clients to the leader. If another node must lead (r.home), it requests a
// leadership transfer instead and returns an error, so that the caller retries.
func (r *route) follow(ctx context.Context, leader codec.NodeID) error {
	p := r.node(leader)
	s, err := p.connect(ctx)
	if err != nil {
		return err
	}
	if r.home != 0 && leader != r.home {
		_, err := r.ask(ctx, p, question{Ask: askTransfer, To: r.home})
		return errors.Join(fmt.Errorf("node %d leads, want node %d", leader, r.home), err)
	}
	if err := s.pool.fill(ctx, p, r.connections); err != nil {
		return err
	}
	r.current.Store(s)
	return nil
}

// lose makes look search for a new leader, if s is still the current connection.
func (r *route) lose(s *stream) {
	if r.current.CompareAndSwap(s, nil) {
		select {
		case r.lost <- struct{}{}:
		default:
		}
	}
}

// Proposer returns a connection to the leader, or for embedded clients their own node.
func (r *route) Proposer() (load.Proposer, error) {
	switch s := r.current.Load(); {
	case s == nil:
	case r.local == nil:
		return s.pool.next().queue(r.group)
	case r.forwards:
		f := r.local.groups[r.group-1].forwarder
		if leader, _ := f.Node.Leader(); leader.ID == r.home {
			return target.Follower{Forwarder: f, Leader: r.home}, nil
		}
		r.lose(s)
	case r.local.groups[r.group-1].Leads():
		return r.local.groups[r.group-1].proposer(), nil
	default:
		r.lose(s)
	}
	if r.gone.Load() {
		return nil, errGone
	}
	return nil, target.ErrNoLeader
}

// settle waits until all reachable nodes have applied the leader's log, including one that is
// silent at the moment. The error names the unreachable ones.
func (r *route) settle(ctx context.Context) error {
	var missing error
	err := target.Await(ctx, func() error {
		standings, leader, errs := r.statuses(ctx, true)
		missing = errors.Join(errs...)
		if r.gone.Load() {
			// No follower can catch up any more. Without an error, the safety check would
			// take one that is behind for one that has lost writes.
			missing = errors.Join(missing, errGone)
			return nil
		}
		if leader == 0 {
			return target.ErrNoLeader
		}
		last := standings[leader-1].Last
		for i, s := range standings {
			switch {
			case s != nil && s.Applied < last:
				return fmt.Errorf("node %d has applied %d of %d entries", i+1, s.Applied, last)
			case errors.Is(errs[i], context.DeadlineExceeded):
				return fmt.Errorf("node %d does not say what it has applied", i+1)
			}
		}
		return nil
	})
	return errors.Join(err, missing)
}
