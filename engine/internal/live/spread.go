package live

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// SpreadLeaders transfers leaderships away, until this host leads at most one group more than any
// other voter.
func (h *Host) SpreadLeaders(ctx context.Context) (moved int, err error) {
	s := h.countLeaders()
	slices.SortFunc(s.mine, func(a, b *Server) int { return cmp.Compare(a.Group, b.Group) })
	groups := make(chan *Server, len(s.mine))
	for _, srv := range s.mine {
		groups <- srv
	}
	close(groups)
	var transfers sync.WaitGroup
	for range transfersAtOnce {
		// Goroutine: transfers one leadership after another; awaited below.
		transfers.Go(func() {
			for srv := range groups {
				if ctx.Err() != nil {
					return
				}
				s.spread(ctx, srv)
			}
		})
	}
	transfers.Wait()
	if ctx.Err() != nil && s.err == nil {
		s.err = pipeline.EndedWaiting(ctx, "leaderships to be transferred")
	}
	return s.moved, s.err
}

// transfersAtOnce is how many leaderships are transferred at the same time. Each takes a round trip
// or two.
const transfersAtOnce = 8

// leaders says how many groups each node leads, if the transfers under way succeed. Every transfer
// that a host makes of its own accord goes to the node with the fewest.
type leaders struct {
	self codec.NodeID
	mine []*Server // groups that this host leads

	// mu guards the fields below, which the transfers share.
	mu    sync.Mutex
	leads map[codec.NodeID]int
	moved int
	err   error // of the last transfer that failed
}

// assign moves one leadership in the counts from this host to the candidate that leads the fewest
// groups, and returns that candidate. It returns 0, and changes nothing, unless this host leads at
// least gapMin groups more.
func (s *leaders) assign(candidates []codec.NodeID, gapMin int) codec.NodeID {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := slices.MinFunc(candidates, func(a, b codec.NodeID) int { return cmp.Compare(s.leads[a], s.leads[b]) })
	if s.leads[s.self]-s.leads[next] < gapMin {
		return 0
	}
	s.leads[s.self]--
	s.leads[next]++
	return next
}

// spread transfers the leadership of a group, unless no other voter leads at least two fewer.
func (s *leaders) spread(ctx context.Context, srv *Server) {
	var target atomic.Uint64
	err := srv.Transfer(ctx, 0, func(candidates []codec.NodeID) codec.NodeID {
		m := srv.Status().Membership
		self, _ := m.Node(s.self)
		// A voter with a lower priority would give the leadership back.
		if best, _ := m.Node(candidates[0]); best.Priority < self.Priority {
			return 0
		}
		// With a gap of one, the two hosts would only swap their counts.
		const gapMin = 2
		next := s.assign(candidates, gapMin)
		target.Store(uint64(next))
		return next
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	switch to := codec.NodeID(target.Load()); {
	case err != nil:
		s.err = fmt.Errorf("group %d: %w", srv.Group, err)
		if to != 0 {
			s.leads[s.self]++
			s.leads[to]--
		}
	case to != 0:
		s.moved++
	}
}

func (h *Host) countLeaders() *leaders {
	s := &leaders{self: h.node(), leads: map[codec.NodeID]int{}}
	for _, srv := range h.Open() {
		if leader := srv.Status().Leader; leader.ID != 0 {
			s.leads[leader.ID]++
		}
		if srv.Status().Leads {
			s.mine = append(s.mine, srv)
		}
	}
	return s
}
