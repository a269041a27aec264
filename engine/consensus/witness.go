package consensus

import "fmt"

// A witness is a voter that stores frame headers without their entries. Its votes and
// acknowledgements count like any other, but it applies and serves nothing and must never lead. It
// receives blank and membership frames whole, since it must know who votes.
//
// The leader sends it a frame only once that is durable in the leader's own log. Otherwise a leader
// that lost its unflushed tail in a crash could leave the witness with the longest log, and no node
// could be elected. Witnesses alone must not form a write quorum (see [ProveQuorums]), because no
// member would store the entry. A witness that lacks purged entries gets the base of the leader's
// log without a state, and needs no snapshot to purge its own log.

// storesEntries reports whether this node is a member that stores whole entries.
func (c *Core) storesEntries() bool {
	return !c.cfg.Witness && c.members.self >= 0 && !c.members.witness[c.members.self]
}

// checkWitnessLog stops an ordinary member whose log was written by a witness. It would count as
// holding entries that it can't send to others.
func (c *Core) checkWitnessLog() {
	if c.log.headersTo > 0 && c.storesEntries() {
		c.fail(fmt.Errorf("%w: entries up to index %d have no content, "+
			"but node %d is an ordinary member in the membership of %v",
			ErrWitnessLog, c.log.headersTo, c.cfg.Node, c.members.at))
	}
}
