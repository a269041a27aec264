package hashicorp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/engine"
)

// lostAfter is how long a member must be silent before another node may take its name. It must be
// several times Config.HeartbeatInterval.
const lostAfter = 2 * time.Second

// ErrNameInUse means that another node with the same name still answers.
var ErrNameInUse = errors.New("a running member has this name")

// JoinRequest is what a node sends to the program's join endpoint. It may do so at every start.
type JoinRequest struct {
	// Name takes the place of ServerID. It is stored as [engine.Node].Data, so open each node with
	// its name as Config.MemberData, and with a NodeID of 0.
	Name string
	// ID and Address are those of [engine.Raft.NodeID] and [engine.Raft.Addr].
	ID      engine.NodeID
	Address string
	// Voter asks for a vote. As with AddNonvoter, false takes none away.
	Voter bool
}

// AddMember adds a node, or updates its address. Call it on the leader, with a deadline of several
// seconds. It returns once the node is a member. A voter gets its vote when it has caught up,
// however long that takes, and whichever node leads by then.
//
// A node that returns with an empty disk has a new ID, and replaces the member with its name once
// that is silent. So never start a node from a directory that was replaced.
//
// Errors wrap [ErrNameInUse], or are those of [engine.Raft.ChangeMembership]. It is safe to try
// again.
func AddMember(ctx context.Context, leader *engine.Raft, r JoinRequest) error {
	if r.Name == "" || r.ID == 0 || r.Address == "" {
		return fmt.Errorf("%w: request %+v, want a name, an ID and an address", engine.ErrMembership, r)
	}
	return changeMembers(ctx, leader, func(m *engine.Membership) (changes []engine.Change, err error) {
		n, _ := m.Node(r.ID) // a member keeps its other settings
		if n.Data != "" && n.Data != r.Name {
			return nil, fmt.Errorf("%w: node %d asks as %q, want its name %q", engine.ErrMembership, r.ID, r.Name, n.Data)
		}
		for _, old := range m.Nodes {
			if old.Data != r.Name || old.ID == r.ID {
				continue
			}
			// Otherwise a mistyped name, or a delayed request of the lost node, would remove a
			// sound member.
			if answers(leader.Metrics(), old.ID) {
				return nil, fmt.Errorf("node %d can't join as %q, which is node %d at %s: %w", r.ID, r.Name, old.ID, old.Address, ErrNameInUse)
			}
			changes = append(changes, engine.Remove(old.ID))
			n.Promote = n.Promote || old.Promote || m.IsVoter(old.ID)
		}
		n.ID, n.Address, n.Data = r.ID, r.Address, r.Name
		if m.IsVoter(r.ID) {
			return append(changes, engine.AddVoter(n)), nil
		}
		// AddVoter would leave a learner for good if the request ended before the state was copied.
		n.Promote = n.Promote || r.Voter
		return append(changes, engine.AddLearner(n)), nil
	})
}

// RemoveMember removes the member with a name, and succeeds if there is none. Call it on the
// leader. Errors are those of [engine.Raft.ChangeMembership].
func RemoveMember(ctx context.Context, leader *engine.Raft, name string) error {
	if name == "" { // it would match every member that has no name
		return fmt.Errorf("%w: the name is empty, want that of a node", engine.ErrMembership)
	}
	return changeMembers(ctx, leader, func(m *engine.Membership) (changes []engine.Change, _ error) {
		for _, n := range m.Nodes {
			if n.Data == name {
				changes = append(changes, engine.Remove(n.ID))
			}
		}
		return changes, nil
	})
}

// answers reports whether a member is this leader, or has recently answered it.
func answers(m engine.Metrics, id engine.NodeID) bool {
	heard := slices.ContainsFunc(m.Peers, func(p engine.PeerMetrics) bool { return p.Node == id && p.Silent < lostAfter })
	return m.Role == engine.RoleLeader && (id == m.Leader || heard)
}

// changeMembers makes the changes that plan returns for the current membership. A leader refuses a
// change while another is under way, so it plans again until its turn comes.
func changeMembers(ctx context.Context, leader *engine.Raft, plan func(*engine.Membership) ([]engine.Change, error)) error {
	for {
		seen := leader.Membership()
		changes, err := plan(&seen.Membership)
		if err == nil {
			// This is needed even without changes, so that a follower doesn't answer from an old
			// membership.
			_, err = leader.ChangeMembership(ctx, append(changes, engine.IfMembership(seen.LogID))...)
		}
		isOutdated := engine.FateOf(err) == engine.FateNotDone && leader.Membership().LogID != seen.LogID
		if !isOutdated && !errors.Is(err, engine.ErrChangeInProgress) && !errors.Is(err, ErrNameInUse) {
			return err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}
