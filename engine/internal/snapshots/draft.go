package snapshots

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/shipment"
	"github.com/millrace/millrace/wal/snapshot"
)

// draftLevel is the protocol level that a peer needs to receive a snapshot while it is written. Other peers wait for its end.
const draftLevel = codec.Level3

// draft is a snapshot with a state that peers can get while it is written.
//
// Owner: the member's rounds.
type draft struct {
	*snapshot.Draft
	// number is the [codec.SnapshotChunk].Draft. It comes from the clock, so that it differs from those of earlier processes. If it
	// does not, the peer's checksums reject the mixture.
	number uint64
	// info has only the base and the log digest until the snapshot is durable.
	info snapshot.Info
}

// offerDraft lets peers get a snapshot that has just begun.
func (g *Group) offerDraft(run *take, d *snapshot.Draft, info snapshot.Info) {
	g.take.drafts = max(g.take.drafts+1, uint64(g.env.Now().UnixNano()))
	run.draft = &draft{Draft: d, number: g.take.drafts, info: info}
}

// draftFor returns the snapshot that is being written, if a peer can use it. Otherwise it returns nil.
func (g *Group) draftFor(s *sending) *draft {
	run := g.take.running
	if run == nil || run.draft == nil || !g.member.Understands(s.to.To, draftLevel) {
		return nil
	}
	if info := &run.draft.info; info.Base.ID.Index < s.to.AtLeast || g.isOtherImport(info) {
		return nil
	}
	return run.draft
}

// useDraft sets up a sender for a snapshot that is being written, or whose start the peer got at that time.
func (g *Group) useDraft(s *sending, sc *shipment.SenderConfig) {
	switch {
	case s.onlyBase():
		s.draft = nil
	case s.info.Size == 0:
		s.draft = g.draftFor(s)
	case s.draft != nil && (s.draft.info.ID() != s.info.ID() || !g.member.Understands(s.to.To, draftLevel)):
		s.draft = nil
	}
	if d := s.draft; d != nil {
		sc.Draft, sc.Written = d.number, d.Written
		sc.Open = func() (shipment.File, error) { return d.Open() }
	}
}

// checkDraftLevel stops a sender whose peer has reconnected, and may run a version before 0.6 by now. The next one continues.
func (g *Group) checkDraftLevel(s *sending) {
	if s.sender != nil && s.draft != nil && !g.member.Understands(s.to.To, draftLevel) {
		g.env.Tell(event.SnapshotSendEnded{Peer: s.to.To, Snapshot: s.info.Base.ID, Err: errReconnected})
		s.stop()
	}
}

// endDraft tells the senders of a draft that it is durable, or stops them: their open files would keep its space.
func (g *Group) endDraft(d *draft, info snapshot.Info, err error) {
	if d == nil {
		return
	}
	if err == nil {
		d.info = info
	}
	for _, s := range g.sends {
		switch {
		case s.draft != d || s.sender == nil:
		case err == nil:
			s.info = info
		default:
			g.sendFailed(s, fmt.Errorf("%w: %w", shipment.ErrAbandoned, err))
		}
	}
}
