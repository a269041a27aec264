package peers

import (
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// Conflict says why a peer and this member can't work together. Greater values are more certain.
type Conflict uint8

// The conflicts.
const (
	NoConflict   Conflict = iota
	OtherDisk             // the peer knows this node by another data directory (rule 1)
	OtherCluster          // its cluster began differently (rule 3)
	Diverged              // its log differs from this one (rules 5 and 6)
)

// conflictState says whether a peer is rejected.
type conflictState struct {
	kind Conflict
	// err says why the peer is rejected. Invariant: nil if and only if kind is NoConflict.
	err error
	// divergedAt is an entry up to which the logs differ. Invariant: zero unless kind is Diverged.
	divergedAt codec.LogID
}

// raise sets the conflict unless an equal or more certain one is known. It reports whether it did.
func (c *conflictState) raise(kind Conflict, err error) bool {
	if kind <= c.kind {
		return false
	}
	c.kind, c.err = kind, err
	return true
}

func (c *conflictState) clear() { *c = conflictState{} }

// Conflict returns why a peer is rejected, or NoConflict.
func (t *Table) Conflict(id codec.NodeID) Conflict { return t.find(id).conflict.kind }

// reject records a conflict with a peer, and tells the callers that wait for it. It reports whether
// the conflict is new. divergedAt is zero unless the logs have diverged.
func (t *Table) reject(p *peer, kind Conflict, divergedAt codec.LogID) (isNew bool) {
	err := t.conflictError(p.id, divergedAt)
	t.member.Refused(p.id, err)
	isNew = p.conflict.raise(kind, err)
	var line event.Notice
	if isNew {
		line = event.Error("peer belongs to another cluster of the same name: "+
			"decide which cluster is right, and add the other's nodes to it with empty directories and new IDs",
			"peer", p.id, "error", err)
	}
	t.member.Notice(line.And(contract.PeerRefused{Peer: p.id, Cause: err}))
	if kind == Diverged {
		p.conflict.divergedAt = divergedAt
		// A Hello can end the conflict without proof, but not the suspicion; see suspect.go.
		p.digest.suspicion.noteDiffered(divergedAt.Index)
		p.digest.unproven = nil
	}
	return isNew
}

func (t *Table) conflictError(id codec.NodeID, divergedAt codec.LogID) *contract.OtherClusterError {
	return &contract.OtherClusterError{Node: id, ClusterID: t.clusterID, Want: t.clusterID, Entry: divergedAt}
}

// NoteRefused records that a connection with a peer was refused for a lasting reason.
func (t *Table) NoteRefused(id codec.NodeID, cause error) {
	t.member.Refused(id, cause)
	if wrongDisk, ok := errors.AsType[*contract.IncarnationError](cause); ok && wrongDisk.Node == t.cfg.Node {
		t.add(id).conflict.raise(OtherDisk, cause)
	}
}

// Excluded returns why this node can't have a leader: the others belong to another cluster, or know
// it by another data directory. It returns nil if the node may get one. A node without a membership
// is excluded as soon as any known peer conflicts with it.
func (t *Table) Excluded() (why error) {
	accepted := func(id codec.NodeID) bool { return t.Conflict(id) == NoConflict }
	if leader := t.member.Status().Leader; leader != 0 && accepted(leader) {
		return nil
	}
	if m := t.core.Membership(); m != nil && consensus.CanElect(m, accepted) {
		return nil
	}
	for _, p := range t.peers {
		if p.conflict.kind != NoConflict {
			why = p.conflict.err
		}
	}
	return why
}
