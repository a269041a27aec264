package search

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/join"
)

// errNoLeader says that the cluster may need the asking node.
var errNoLeader = errors.New("no member in Config.Join has led the cluster for long enough")

// leasesMax is how many leases [AwaitLeaders] waits for one group.
const leasesMax = 5

// AwaitLeaders waits until each group has had one leader for lease. A leader without a quorum gives
// up within that time, so the groups need no node that was not running meanwhile. The groups are
// those in requests: 0 stands for group 1. Their leases run at the same time. literal is as in
// [Config].
func AwaitLeaders(entries []string, literal bool, groups []codec.GroupID, ask Ask, lease time.Duration) error {
	w := leaderWatch{entries: entries, literal: literal, ask: ask, lease: lease}
	seen := make([]sighting, len(groups))
	for _, held := range []time.Duration{0, lease} {
		for i, group := range groups {
			switch {
			case w.await(group, &seen[i], held):
			case group == 0 && len(groups) == 1:
				return errNoLeader
			default:
				return fmt.Errorf("group %d: %w", max(group, 1), errNoLeader)
			}
		}
	}
	return nil
}

// sighting says since when a node is known to lead a group.
type sighting struct {
	leader codec.NodeID
	since  time.Time
}

// leaderWatch asks for the leaders of groups.
type leaderWatch struct {
	entries []string
	literal bool
	ask     Ask
	lease   time.Duration
	// helpful is the last address that led to a leader. It is asked first, so that an address which
	// does not answer delays only one of many groups.
	helpful string
}

// await reports whether the group has, or soon gets, a node that has led it for held.
func (w *leaderWatch) await(group codec.GroupID, seen *sighting, held time.Duration) bool {
	tick := time.NewTicker(w.lease / 8)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < leasesMax*w.lease; <-tick.C {
		asked := time.Now()
		leader := w.leading(group)
		if leader != seen.leader {
			*seen = sighting{leader, time.Now()}
		}
		if leader != 0 && (held == 0 || asked.Sub(seen.since) >= held) {
			return true
		}
	}
	return false
}

// leading returns the node that says that it leads a group, 0 for none.
func (w *leaderWatch) leading(group codec.GroupID) (leader codec.NodeID) {
	request := (&join.Message{Group: group, Member: new(join.Member)}).Encode()
	if w.helpful != "" {
		leader = w.follow(w.helpful, request)
	}
	if leader != 0 {
		return leader
	}
	var mu sync.Mutex // guards leader and helpful while the requests run
	eachAddress(lookUp(context.Background(), w.entries, w.literal), func(address string) {
		found := w.follow(address, request)
		mu.Lock()
		defer mu.Unlock()
		if found > leader {
			leader, w.helpful = found, address
		}
	})
	return leader
}

// follow asks at an address, and then at the leader that is named there, which need not be among
// the entries.
func (w *leaderWatch) follow(address string, request []byte) codec.NodeID {
	ctx, cancel := context.WithTimeout(context.Background(), 2*w.lease)
	defer cancel()
	for range 2 {
		from, answer, err := w.ask(ctx, address, request)
		if err != nil {
			return 0
		}
		m, err := join.ReadMessage(answer)
		if err != nil || m.Member == nil || m.Member.Leader.ID == 0 {
			return 0
		}
		if m.Member.Leader.ID == from.From {
			return from.From
		}
		address = m.Member.Leader.Address
	}
	return 0
}
