package engine

import (
	"context"
	"reflect"

	"github.com/millrace/millrace/engine/internal/client"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/internal/share"
)

// Budgets returns a group's parts of its host's limits by name, including any that are added later.
func (r *Raft) Budgets() map[string]*share.Part {
	parts, v := map[string]*share.Part{}, reflect.ValueOf(r.live.Parts)
	for _, f := range reflect.VisibleFields(v.Type()) {
		if part, ok := v.FieldByIndex(f.Index).Interface().(*share.Part); ok {
			parts[f.Name] = part
		}
	}
	return parts
}

// Uncommitted returns what the transport learns about a peer.
func (r *Raft) Uncommitted(ctx context.Context, peer NodeID) map[GroupID]Index {
	return r.live.Owner.Uncommitted(ctx, peer)
}

// Yielding returns what the loop would yield for, and whether it has ever yielded. It must run in
// the loop.
func (r *Raft) Yielding() (waiting host.Proposals, hasYielded bool) {
	return r.live.InsidesForTests().Proposals(), !reflect.ValueOf(r.live.InsidesForTests().Runner.Yielder).IsZero()
}

// ConfirmsRemoval reports whether this node would tell a former member that it was removed.
func (r *Raft) ConfirmsRemoval(ctx context.Context, id NodeID) bool {
	return r.live.ConfirmRemoval(ctx, id, Node{}).Removed
}

// RecoverResult looks for a result that this node has yet to drop, as a pool's call does.
func (r *Raft) RecoverResult(ctx context.Context) {
	client.CatchUp(ctx, &r.live)
}

// MeanResultBytes returns the size of results by which the pool limits its calls.
func (p *SessionPool) MeanResultBytes() int {
	return p.pool.ResultBytes()
}
