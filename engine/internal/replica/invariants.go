package replica

import (
	"fmt"

	"github.com/millrace/millrace/engine/internal/peers"
)

// checkInvariants panics if a round left a count that contradicts the counted items. A wrong count
// would otherwise show much later, as a limit that never frees up or a Close that waits in vain.
//
// These checks cost a few comparisons and always run. The build tag "invariants" adds a recount.
func (r *Replica) checkInvariants() {
	p := &r.proposals
	f := &r.forwarding
	s := &r.serving
	charged := r.admitting.charged
	switch {
	case charged < 0 || !plausible(p.bytes-charged, len(p.open)):
		r.broken("%d open proposals and %d covered bytes count as %d bytes",
			len(p.open), charged, p.bytes)
	case r.relay.bytes < 0 || !plausible(r.upstream.bytes-r.relay.bytes, len(f.sent)):
		r.broken("%d forwarded proposals and %d relayed bytes count as %d bytes",
			len(f.sent), r.relay.bytes, r.upstream.bytes)
	case !plausible(s.bytes, len(s.byPeer)):
		r.broken("the proposals of %d peers count as %d bytes", len(s.byPeer), s.bytes)
	case r.reads.open < 0 || (r.reads.open > 0 && r.reads.queued() == 0):
		r.broken("%d reads count as open, with %d reads and questions queued",
			r.reads.open, r.reads.queued())
	}
	r.checkCostly()
}

// CheckPeers checks the invariants of the table of peers. The simulator calls it after each round.
func (r *Replica) CheckPeers(c *peers.Checker) error { return c.Check(r.table) }

// plausible reports whether bytes can be the total size of the items, each of at least one byte.
func plausible(bytes, items int) bool { return bytes >= items && (items > 0 || bytes == 0) }

func (r *common) broken(format string, args ...any) {
	panic(fmt.Sprintf("BUG: node %d, group %d: %s", r.cfg.Node, r.cfg.Group, fmt.Sprintf(format, args...)))
}
