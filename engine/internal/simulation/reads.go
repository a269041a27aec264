package simulation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/replica"
)

// reading is a client's linearizable read.
type reading struct {
	// floor is the lowest index that the answer may show. Everything up to it had been acknowledged
	// or shown to a client when the read was requested.
	floor point
	lease bool        // requested with the leader's lease; after the answer: confirmed by it
	index codec.Index // read index, which must be applied first
	done  func(ok bool)
	given bool // the member has answered
}

func (w *workload) read(n *node, lease bool, done func(ok bool)) {
	h := w.s.check.history
	r := &reading{floor: point{max(h.ackedTo, h.shownTo), h}, lease: lease, done: done}
	w.s.note(31, uint64(n.id), uint64(r.floor.index))
	if !n.up || n.witness || len(n.reads) > 16 && !w.s.healing { // some reads may wait for entries that were lost with an old disk image
		done(false)
		return
	}
	n.reads = append(n.reads, r)
	n.post(func(m *replica.Inbox) { m.Reads = append(m.Reads, replica.Read{Caller: r, Lease: lease}) })
}

// answerRead handles a member's answer to a read, and reads the state machine once the index is
// applied.
func (n *node) answerRead(a *replica.ReadAnswer) {
	r := a.Caller.(*reading)
	switch a.Step {
	case replica.ReadConfirmed:
		if a.Lease && !r.lease {
			n.s.violate("node %d confirms a read by its lease, which was not requested", n.id)
		}
		r.index, r.lease = a.Index, a.Lease
	case replica.ReadApplied:
		n.show(r, n.appliedTo())
	case replica.ReadApplying:
		n.applier.Await(func(err error) {
			if err == nil {
				n.show(r, n.appliedTo())
			} else {
				n.endRead(r, false)
			}
		})
	case replica.ReadFailed:
		n.endRead(r, false)
	}
}

// endRead answers the client, once.
func (n *node) endRead(r *reading, ok bool) {
	if i := slices.Index(n.reads, r); i >= 0 {
		n.reads = slices.Delete(n.reads, i, i+1)
		r.done(ok)
	}
}

// show returns the state at an index to the client. For a read by lease it checks the lease again,
// possibly some time after the read.
func (n *node) show(r *reading, shows codec.Index) {
	r.given = true
	if n.applier.CheckAgrees() != nil { // as package live does
		n.endRead(r, false)
		return
	}
	answer := func() {
		if r.lease && n.clock.local(n.s.now) >= n.status.LeaseUntil {
			n.endRead(r, false)
			return
		}
		n.s.counts[CountReads]++
		if r.lease {
			n.s.counts[CountLeaseReads]++
		}
		n.s.workload.showed(n, r, shows)
		n.endRead(r, true)
	}
	if !r.lease || n.rng.IntN(3) > 0 {
		answer()
		return
	}
	life := n.life
	n.s.after(exponential(n.rng, 50*time.Millisecond), func() {
		if n.life != life || !n.up {
			return
		}
		if n.paused > n.s.now { // the process continues later and then checks its clock
			n.s.at(n.paused, func() {
				if n.life == life && n.up {
					answer()
				}
			})
			return
		}
		answer()
	})
}

func (n *node) dropReads() {
	for len(n.reads) > 0 {
		n.endRead(n.reads[0], false)
	}
}

func (w *workload) showed(n *node, r *reading, shows codec.Index) {
	if n.isItsOwnCluster() {
		return
	}
	h := w.s.check.historyOf(n)
	if floor := h.keeps(r.floor); shows < floor {
		w.s.violate("node %d answers a read with the state at %d (confirmed %d, by the lease: %v), but %d had been acknowledged or read before the request",
			n.id, shows, r.index, r.lease, floor)
	}
	w.s.check.showed(n, shows)
	h.shownTo = max(h.shownTo, shows)
}
