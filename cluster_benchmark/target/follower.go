package target

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Direct is a [load.Proposer] that writes at the leader.
type Direct struct{ *engine.Raft }

// ProposeAsync later calls fn with the answer to a write that can't be canceled.
func (d Direct) ProposeAsync(data []byte, fn func(engine.Result, error)) error {
	return d.SubmitAsync(context.Background(), engine.Proposal{Data: data}, fn)
}

// Forwarder is a [load.Proposer] that writes at a node in any role.
type Forwarder struct {
	Node *engine.Raft
	// sessions is nil without sessions. It is not closed, since the cluster ends with the run.
	sessions *engine.SessionPool
}

// NewForwarder returns the proposer of a node's clients, or nil if they call the leader's Propose.
func NewForwarder(node *engine.Raft, s setting.Scenario) *Forwarder {
	switch {
	case s.Sessions:
		return &Forwarder{Node: node, sessions: engine.NewSessionPool(node)}
	case s.WriteAt != "":
		return &Forwarder{Node: node}
	}
	return nil
}

// Propose waits for the leader's answer to a write.
func (f *Forwarder) Propose(ctx context.Context, data []byte) (engine.Result, error) {
	if f.sessions == nil {
		return f.Node.Submit(ctx, engine.Proposal{Data: data, Forward: true})
	}
	result, err := f.sessions.Do(ctx, data)
	if err != nil && engine.FateOf(err) != engine.FateNotDone {
		// A write whose result is lost took effect, so the safety check must not count it as
		// refused.
		err = &engine.UnknownError{Cause: err}
	}
	return result, err
}

// ProposeAsync later calls fn with the leader's answer to a write. It uses no session.
func (f *Forwarder) ProposeAsync(data []byte, fn func(engine.Result, error)) error {
	return f.Node.SubmitAsync(context.Background(), engine.Proposal{Data: data, Forward: true}, fn)
}

// ProposeBatch returns an error that wraps [ErrUnsupported], since the engine forwards no such
// call.
func (f *Forwarder) ProposeBatch(context.Context, [][]byte) ([]engine.Result, error) {
	return nil, fmt.Errorf("a batch at a follower: %w", ErrUnsupported)
}

// Follower is a [load.Proposer] that writes at a follower, which forwards the writes to its leader.
//
// It refuses writes once another node leads, so that the clients ask for a proposer again.
// Otherwise a follower that wins an election would be measured as if it still forwarded.
type Follower struct {
	*Forwarder
	Leader codec.NodeID
}

// errLeaderChanged is the refusal of a [Follower]. The write had no effect.
var errLeaderChanged = errors.New("the follower has another leader")

func (f Follower) leaderChanged() bool {
	leader, known := f.Node.Leader()
	return known && leader.ID != f.Leader
}

// Propose forwards a write and waits for the leader's answer.
func (f Follower) Propose(ctx context.Context, data []byte) (engine.Result, error) {
	if f.leaderChanged() {
		return engine.Result{}, errLeaderChanged
	}
	return f.Forwarder.Propose(ctx, data)
}

// ProposeAsync forwards a write, and later calls fn with the leader's answer.
func (f Follower) ProposeAsync(data []byte, fn func(engine.Result, error)) error {
	if f.leaderChanged() {
		return errLeaderChanged
	}
	return f.Forwarder.ProposeAsync(data, fn)
}
