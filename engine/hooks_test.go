package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/vfs"
)

// What the tests in package engine_test see of a node beyond its exported API.

func (r *Raft) Book() *identity.Metadata    { return r.loop.Metadata }
func (r *Raft) Clock() *clock.Clock         { return r.loop.time }
func (r *Raft) Mailbox() *node.Mailbox      { return r.box }
func (r *Raft) Snapshots() *snapshots.Group { return r.loop.Snapshots }
func (r *Raft) Stages() node.Stages         { return r.loop.stages }

// InitializeUnasked initializes a node without asking its peers, as if they could not be reached or
// were initialized at the same moment.
func (r *Raft) InitializeUnasked(ctx context.Context, m Membership) error {
	call := newCaller("")
	return r.requestDurable(ctx, call, replica.Initialize{Caller: call, Membership: &m})
}

func (r *Raft) SubmitRestore(ctx context.Context, e snapshots.Entry) error {
	_, err := r.submit(ctx, &Proposal{Data: e.Append(nil)}, codec.EntryRestore)
	return err
}

// OpenSessionAsync calls fn once the session is open, or can't be.
func (r *Raft) OpenSessionAsync(id SessionID, fn func(Result, error)) error {
	return r.intake.SubmitAsync(context.Background(), &pipeline.Proposal{Data: registration(id, &r.cfg), Kind: codec.EntrySession}, fn)
}

// Describe and RecoverOn are parts of [StoppedNode.Examine] and [Recover], on a file system in
// memory.
var Describe = describe

func RecoverOn(cfg Config, disk vfs.FS, from StoppedNode) error {
	cfg, err := cfg.withDefaults()
	return errors.Join(err, recoverNode(&cfg, disk, from, "", nil))
}
