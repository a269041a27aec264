package consensus

import "github.com/millrace/millrace/codec"

// NeededVersion returns the oldest version of the state machine's rules that this node's data needs:
// that of its newest snapshot, or else of its first command. It is 0 if there is no membership.
func (c *Core) NeededVersion() codec.RuleVersion {
	if c.members.membership == nil {
		return 0
	}
	at := max(c.snapshot.Index, c.log.base.Index)
	for c.snapshot.IsZero() && at < c.log.last.Index && !c.log.frameAt(at+1).Kind.Commands() {
		at++
	}
	id, _ := c.log.idAt(at)
	return c.log.baseAt(id).Membership.Membership.RequiredVersion()
}
