package histories

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// TestChangingMembers has seeds of its own, because witnesses and state on disk may lose results
// that the members of [TestHistories] must keep.
func TestChangingMembers(t *testing.T) {
	// By default, one seed has lone nodes and one has hosts. Only larger forms check the events.
	runSeeds(t, 2, workload{
		parts:         []func(*cluster){(*cluster).meetChanges},
		actions:       actions,
		variesMembers: true,
		events: []string{
			"new node added", "voter removed", "voter demoted", "voter swapped",
			"leader left the voters", "*contract.RemovedError", "retry of an applied command",
			"write through a witness", "read refused by a witness",
			"start from the state on disk", "snapshot installed on disk",
			"power cut lost state", "power cut kept unsynced state",
			"late command: *contract.SessionExpiredError without effect",
		},
	})
}

// chooseMembers decides by the seed alone, so that the first two have a witness and state on disk.
func (c *cluster) chooseMembers(nodes engine.NodeID) {
	c.isOnDisk = c.seed%5 != 2
	c.witness = []engine.NodeID{nodes, 2, 0}[c.seed%3]
	c.t.Logf("state on disk: %t, witness: %d", c.isOnDisk, c.witness)
}

// meetChanges adds the last machine to the running groups, and then injects each fault once. Half
// of them meet a membership change.
func (c *cluster) meetChanges() {
	stopClients := c.startClients()
	c.wait(outage)
	for _, g := range c.groups {
		c.makeVoter(g, c.site.Machine(engine.NodeID(len(g.members))))
		c.saw("new node added")
	}
	for turn, i := range c.random.Perm(len(faults)) {
		if turn%2 == 0 {
			c.inject(withChange(faults[i]))
		} else {
			c.inject(faults[i])
		}
	}
	stopClients()
	c.sendLateCommands()
	c.checkAllFree("after the changes")
}

// withChange takes the vote from a member, before a fault or during it, and gives it back
// afterwards.
func withChange(f fault) fault {
	return fault{f.name + " with a change", func(c *cluster, g *group, m *site.Machine) {
		leaving := c.site.Machine(oneOf(c.random, g.leader, g.anyMember)(c.random).NodeID())
		event, changes := c.drawChange(g, leaving)
		leader := g.leader(c.random)
		changing := site.Burst(1, func(context.Context) error {
			ctx, cancel := context.WithTimeout(context.Background(), outage)
			defer cancel()
			_, err := leader.ChangeMembership(ctx, changes...)
			c.sawIf(err == nil, event)
			c.sawIf(err == nil && leaving.ID == leader.NodeID(), "leader left the voters")
			if engine.ClassOf(err) == engine.ClassBroken && !leader.lostPower.Load() {
				c.failf("changing the membership of group %d: %v", g.id, err)
			}
			return nil
		})
		// A change takes a few round trips, so a short pause lets the fault meet any of its steps.
		c.wait(oneOf(c.random, 4*c.spec.Latency()+rest/100, electionTimeout))
		f.run(c, g, m)
		changing.Wait()
		c.site.Change(c.spec)
		for _, m := range c.site.Machines() {
			c.makeVoter(g, m)
		}
	}}
}

// drawChange returns a change after which a machine has no vote, and its event. For a swap, it
// first demotes another member, which then takes that machine's place.
func (c *cluster) drawChange(g *group, leaving *site.Machine) (event string, _ []engine.Change) {
	switch c.random.IntN(3) {
	case 0:
		return "voter demoted", []engine.Change{engine.Demote(leaving.ID)}
	case 1:
		other := leaving.ID%engine.NodeID(len(g.members)) + 1
		ctx, cancel := context.WithTimeout(context.Background(), outage)
		defer cancel()
		if errOf(g.leader(c.random).ChangeMembership(ctx, engine.Demote(other))) == nil {
			return "voter swapped", []engine.Change{engine.Promote(other), engine.Remove(leaving.ID)}
		}
	}
	return "voter removed", []engine.Change{engine.Remove(leaving.ID)}
}

// makeVoter returns once a machine is a voter, and no earlier change can undo that.
func (c *cluster) makeVoter(g *group, m *site.Machine) {
	if c.t.Failed() {
		return // further waits could trip the watchdog, whose panic would hide the failure
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	var err error
	isVoter := c.eventually(func() bool {
		// A change with an unknown outcome may be in the log of a former leader only. The barrier
		// commits a later entry, so that this change can no longer come back.
		leader := g.leader(c.random)
		if _, err = leader.Barrier(ctx); err == nil {
			_, err = leader.ChangeMembership(ctx, engine.AddVoter(m.Member()))
		}
		return err == nil
	})
	if !isVoter {
		c.failf("node %d can't become a voter of group %d: %v", m.ID, g.id, err)
	}
}

// checkWitness checks that a witness never leads, and that only a witness or a node in no cluster
// lacks the state.
func (h *history) checkWitness(c *call) {
	lacksState := errors.Is(c.err, engine.ErrNoState) || errors.Is(c.err, engine.ErrHeaderOnly)
	switch {
	case !c.member.isWitness && lacksState && !c.hadNoLog:
		h.failf("%v was refused as by a witness", c)
	case c.member.isWitness && c.role == "leader":
		h.failf("%v found a witness leading", c)
	case c.member.isWitness:
		h.sawIf(lacksState, "read refused by a witness")
		h.sawIf(c.err == nil && len(c.writes) > 0, "write through a witness")
	}
}
