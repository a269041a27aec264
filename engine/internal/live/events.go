package live

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/internal/fault"
)

// Events distributes the events of a node, or of all groups on a host.
type Events struct {
	event.Hub[contract.GroupEvent]
	group codec.GroupID
	// host is the hub of the group's host, which gets the events too. It is nil without a host.
	host *Events
	// counts has the number of events of each kind.
	counts [contract.EventKindEnd]atomic.Uint64
	// latest has the Unix time in nanoseconds of the latest event of each kind, or 0 for none.
	latest [contract.EventKindEnd]atomic.Int64
}

// Subscribe returns a stream of the events of some kinds, or of all.
func (h *Events) Subscribe(queueMax int, kinds []contract.EventKind) (*event.Stream[contract.GroupEvent], error) {
	for _, k := range kinds {
		if k >= contract.EventKindEnd {
			return nil, fault.Argument("Events", k, fmt.Sprintf("a kind below %d", contract.EventKindEnd))
		}
	}
	kinds = slices.Clone(kinds)
	wanted := func(e contract.GroupEvent) bool { return len(kinds) == 0 || slices.Contains(kinds, e.Kind()) }
	refused := func(e contract.GroupEvent) bool { return e.Kind() == contract.EventPeerRefused }
	return h.Hub.Subscribe(queueMax, wanted, refused), nil
}

// Publish passes an event to all streams that want it, those of the host included. Any goroutine of
// the node may call it.
func (h *Events) Publish(e contract.Event) {
	now := time.Now().UnixNano()
	for to := h; to != nil; to = to.host {
		to.latest[e.Kind()].Store(now)
		to.counts[e.Kind()].Add(1)
		to.Emit(contract.GroupEvent{Group: h.group, Event: e})
	}
}

// Counted returns how many events there were of each kind.
func (h *Events) Counted() map[contract.EventKind]uint64 {
	all := make(map[contract.EventKind]uint64, contract.EventKindEnd)
	for kind := range contract.EventKindEnd {
		all[kind] = h.counts[kind].Load()
	}
	return all
}

// Latest returns the time of the latest event of a kind that has occurred.
func (h *Events) Latest(kind contract.EventKind) time.Time {
	return time.Unix(0, h.latest[kind].Load())
}
