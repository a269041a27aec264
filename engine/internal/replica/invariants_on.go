//go:build invariants

package replica

import (
	"maps"
	"slices"
)

// checkCostly counts everything anew after each round.
func (r *Replica) checkCostly() {
	r.proposals.recount()
	r.forwarding.recount()
	r.serving.recount()
	r.reads.recount()
}

func (p *proposals) recount() {
	sum := p.r.admitting.covered
	for i := range p.open {
		sum += p.open[i].cost()
	}
	if sum != p.bytes {
		p.r.broken("open proposals have %d bytes, counted as %d", sum, p.bytes)
	}
}

func (w *forwarding) recount() {
	sent := w.r.relay.bytes
	for _, f := range w.inOrder() {
		sent += f.cost
	}
	if sent != w.r.upstream.bytes {
		w.r.broken("forwarded proposals have %d bytes, counted as %d", sent, w.r.upstream.bytes)
	}
}

func (w *serving) recount() {
	sum := 0
	for _, peer := range slices.Sorted(maps.Keys(w.byPeer)) {
		sum += w.byPeer[peer]
	}
	if sum != w.bytes {
		w.r.broken("proposals of peers have %d bytes, counted as %d", sum, w.bytes)
	}
}

func (d *reads) recount() {
	// A read whose request was repeated is in several lists, and counts once.
	open := map[*read]bool{}
	note := func(reads []*read) {
		for _, x := range reads {
			if !x.confirmed {
				open[x] = true
			}
		}
	}
	note(d.waiting[0])
	note(d.waiting[1])
	for _, q := range d.asked {
		note(q.reads)
	}
	if len(open) != d.open {
		d.r.broken("%d reads are open, counted as %d", len(open), d.open)
	}
}
