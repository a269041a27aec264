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
	sum := p.admitting.charged
	for i := range p.open {
		sum += p.open[i].cost()
	}
	if sum != p.bytes {
		p.r.broken("open proposals have %d bytes, counted as %d", sum, p.bytes)
	}
}

func (fw *forwarding) recount() {
	sent := fw.relay.bytes
	for _, f := range fw.inOrder() {
		sent += f.cost
	}
	if sent != fw.upstream.bytes {
		fw.r.broken("forwarded proposals have %d bytes, counted as %d", sent, fw.upstream.bytes)
	}
}

func (s *serving) recount() {
	sum := 0
	for _, peer := range slices.Sorted(maps.Keys(s.byPeer)) {
		sum += s.byPeer[peer]
	}
	if sum != s.bytes {
		s.r.broken("proposals of peers have %d bytes, counted as %d", sum, s.bytes)
	}
}

func (rs *reads) recount() {
	// A read whose request was repeated is in several lists, and counts once.
	open := map[*read]bool{}
	note := func(reads []*read) {
		for _, x := range reads {
			if !x.confirmed {
				open[x] = true
			}
		}
	}
	note(rs.waiting[quorumReads])
	note(rs.waiting[leaseReads])
	for _, q := range rs.asked {
		note(q.reads)
	}
	if len(open) != rs.open {
		rs.r.broken("%d reads are open, counted as %d", len(open), rs.open)
	}
}
