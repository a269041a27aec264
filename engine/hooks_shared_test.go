package engine

import (
	"context"
	"reflect"

	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/internal/share"
)

// Budgets returns a group's parts of its host's limits by name, including any that are added later.
func (r *Raft) Budgets() map[string]*share.Part {
	parts, v := map[string]*share.Part{}, reflect.ValueOf(r.parts)
	for _, f := range reflect.VisibleFields(v.Type()) {
		if part, ok := v.FieldByIndex(f.Index).Interface().(*share.Part); ok {
			parts[f.Name] = part
		}
	}
	return parts
}

// Uncommitted returns what the transport learns about a peer.
func (r *Raft) Uncommitted(ctx context.Context, peer NodeID) map[GroupID]Index {
	return r.owner.uncommitted(ctx, peer)
}

// Yielding returns what the loop would yield for, and whether it has ever yielded. It must run in the loop.
func (r *Raft) Yielding() (waiting host.Proposals, hasYielded bool) {
	return r.loop.Proposals(), !reflect.ValueOf(r.loop.yielder).IsZero()
}
