package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/clock"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/offline"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal/vfs"
)

// What the tests in package engine_test see of a node beyond its exported API.

func (r *Raft) Book() *identity.Metadata    { return r.live.InsidesForTests().Metadata }
func (r *Raft) Clock() *clock.Clock         { return r.live.Owner.Clock }
func (r *Raft) Mailbox() *node.Mailbox      { return r.live.Box }
func (r *Raft) Snapshots() *snapshots.Group { return r.live.InsidesForTests().Snapshots }
func (r *Raft) Stages() node.Stages         { return *r.live.InsidesForTests().Stages }

// InitializeUnasked initializes a node without asking its peers, as if they could not be reached or
// were initialized at the same moment.
func (r *Raft) InitializeUnasked(ctx context.Context, m Membership) error {
	call := live.NewCaller("")
	return r.live.RequestDurable(ctx, call, replica.Initialize{Caller: call, Membership: &m})
}

func (r *Raft) SubmitRestore(ctx context.Context, e snapshots.Entry) error {
	_, err := r.live.Submit(ctx, &pipeline.Proposal{Data: e.Append(nil), Kind: codec.EntryRestore})
	return err
}

// OpenSessionAsync calls fn once the session is open, or can't be.
func (r *Raft) OpenSessionAsync(id SessionID, fn func(Result, error)) error {
	return r.live.Intake.SubmitAsync(context.Background(), &pipeline.Proposal{Data: replica.Registration(id, r.live.Config.SessionsMax, r.live.Config.SessionBytesMax), Kind: codec.EntrySession}, fn)
}

// Describe and RecoverOn are parts of [StoppedNode.Examine] and [Recover], on a file system in
// memory.
func Describe(s *offline.Member) NodeData { return describe(s, groupsIn(s.Files)) }

func RecoverOn(cfg Config, disk vfs.FS, from StoppedNode) error {
	cfg, err := cfg.withDefaults()
	return errors.Join(err, recoverNode(&cfg, disk, from, "", nil))
}
