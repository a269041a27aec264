package snapshots

import (
	"fmt"

	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/wal/snapshot"
)

// draft is a snapshot with a state that peers can get while it is written.
//
// Owner: the member's rounds.
type draft struct {
	*snapshot.Draft
	// number is the [codec.SnapshotChunk].Draft. It comes from the clock, so that it differs from
	// those of earlier processes. If it does not, the peer's checksums reject the mixture.
	number uint64
	// info has only the base and the log digest until the snapshot is durable.
	info snapshot.Info
}

// offerDraft lets peers get a snapshot that has just begun.
func (t *creating) offerDraft(run *attempt, d *snapshot.Draft, info snapshot.Info) {
	t.drafts = max(t.drafts+1, uint64(t.g.env.Now().UnixNano()))
	run.draft = &draft{Draft: d, number: t.drafts, info: info}
}

// draftFor returns the snapshot that is being written, if a peer can use it. Otherwise it returns
// nil.
func (ss *sending) draftFor(s *send) *draft {
	g := ss.g
	run := g.create.running
	if run == nil || run.draft == nil {
		return nil
	}
	if info := &run.draft.info; info.Base.ID.Index < s.to.AtLeast || g.isOtherImport(info) {
		return nil
	}
	return run.draft
}

// useDraft sets up a sender for a snapshot that is being written, or that the peer began to receive
// while it was written.
func (ss *sending) useDraft(s *send, sc *shipment.SenderConfig) {
	switch {
	case s.onlyBase():
		s.draft = nil
	case s.info.Size == 0:
		// The snapshot is still being written.
		s.draft = ss.draftFor(s)
	case s.draft != nil && s.draft.info.ID() != s.info.ID():
		// The snapshot is complete, and the earlier draft became another one.
		s.draft = nil
	}
	if d := s.draft; d != nil {
		sc.Draft, sc.Written = d.number, d.Written
		sc.Open = func() (shipment.File, error) { return d.Open() }
	}
}

// endDraft tells the senders of a draft that it is durable. If writing it failed, endDraft stops
// them, because their open files would keep its disk space in use.
func (ss *sending) endDraft(d *draft, info snapshot.Info, err error) {
	if d == nil {
		return
	}
	if err == nil {
		d.info = info
	}
	for _, s := range ss.sends {
		if s.draft != d || s.sender == nil {
			continue
		}
		if err == nil {
			s.info = info
		} else {
			ss.failed(s, fmt.Errorf("%w: %w", shipment.ErrAbandoned, err))
		}
	}
}
