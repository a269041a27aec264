package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/millrace/millrace/engine"
)

// Snapshot asks for a snapshot on the node that gets the request.
type Snapshot struct {
	// Entry is an entry that the snapshot must include. A repeated request with the same Entry
	// waits for the same snapshot. Without it, the snapshot has everything that the node has
	// applied.
	Entry engine.Index `json:"entry,omitempty"`
}

// Snapshotted is the answer once the snapshot is durable, and the entries before it are deleted
// from the log.
type Snapshotted struct {
	Node  engine.NodeID `json:"node"`
	Entry engine.Index  `json:"entry"` // the last one in it
	Bytes int64         `json:"bytes"` // size of its file
	// Kept says why the log still has entries that the snapshot covers, if it does.
	Kept string `json:"kept,omitempty"`
}

func (h *handler) snapshot(r *http.Request) (any, error) {
	var s Snapshot
	if err := readBody(r, &s); err != nil {
		return nil, err
	}
	m, err := h.metrics(r.Context())
	if err == nil && s.Entry > m.Applied {
		return nil, refusedf("node %d has applied entries up to %d, want one of them instead of %d", h.node.NodeID(), m.Applied, s.Entry)
	}
	if err == nil { // entries that a snapshot has already are deleted first: the next one may need their space
		_, err = h.shorten(r.Context(), &m)
	}
	has := engine.SnapshotAtLeast(max(cmp.Or(s.Entry, m.Applied), 1))
	for err == nil && !has.Holds(m) {
		failed := m.Snapshots.Failed
		if m.Snapshots.Taking { // an earlier request began it, or the node itself
			m, err = h.node.Wait(r.Context(), engine.When("the snapshot to end", func(m engine.Metrics) bool { return !m.Snapshots.Taking }))
		} else if _, err = h.node.Trigger().Snapshot(r.Context()); err == nil {
			m, err = h.metrics(r.Context())
		}
		if err == nil && m.Snapshots.Failed > failed && !has.Holds(m) {
			err = m.Snapshots.Failure
		}
	}
	if err != nil {
		return nil, lasting(err)
	}
	kept, err := h.shorten(r.Context(), &m)
	if err == nil { // the older snapshot may be of no use any more
		_, err = h.node.Trigger().FreeSpace(r.Context())
	}
	return Snapshotted{h.node.NodeID(), m.Snapshots.Newest.Index, m.Snapshots.NewestBytes, kept}, err
}

// lasting returns the error of a snapshot, which says that trying again does not help if the disk
// is why.
func lasting(err error) error {
	if engine.ClassOf(err) == engine.ClassUnknown && !errors.As(err, new(*engine.UnknownError)) {
		return &classifiedError{err.Error(), engine.ClassBroken}
	}
	return err
}

// shorten deletes the entries of the newest snapshot from the log, except for those that a peer in
// reach still lacks, and unless the program has set [engine.Config].Keep. It returns why the log keeps more.
func (h *handler) shorten(ctx context.Context, m *engine.Metrics) (kept string, err error) {
	upTo := m.Snapshots.Newest.Index
	for _, p := range m.Peers {
		if p.Silent < time.Second {
			upTo = min(upTo, p.Match)
		}
	}
	if upTo <= m.Snapshots.Purged.Index {
		return "", nil
	}
	if m.Snapshots.KeepIsSet {
		return "Config.Keep asks for its entries", nil
	}
	err = h.node.Trigger().Purge(ctx, upTo)
	if errors.Is(err, engine.ErrNothingToPurge) {
		return err.Error(), nil
	}
	return "", err
}
