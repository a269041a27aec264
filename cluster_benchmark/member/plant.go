package member

import (
	"path/filepath"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// plant changes the configuration for planted bugs outside of the server.
func (c *Config) plant() error {
	switch c.Fault {
	case FaultTrustClocks:
		c.ClockDriftMax = 1
	case FaultAnswerBeforeSync:
		log, err := wal.Open(wal.Config{
			Dir: c.Dir, ClusterID: c.ClusterID, Node: c.NodeID, SegmentBytes: c.SegmentBytes, SpareBytes: c.SpareBytes, Logger: c.Logger,
			Backend: c.WALBackend,
		})
		if err != nil {
			return err
		}
		c.SnapshotDir = filepath.Join(c.Dir, "snapshot")
		c.Dir, c.Log = "", earlyReportLog{log}
	}
	return nil
}

// earlyReportLog reports each write as durable at once.
type earlyReportLog struct{ *wal.Log }

// OffersReports lets the engine call Purged and Damage, as it does for its own log.
func (earlyReportLog) OffersReports() {}

// Group implements [engine.Log].
func (l earlyReportLog) Group(id codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	group, state, err := l.Log.Group(id, func(seq uint64, err error) {
		if err != nil {
			flushed(seq, err)
		}
	})
	return earlyReportGroup{group, flushed}, state, err
}

type earlyReportGroup struct {
	*wal.Group
	flushed func(uint64, error)
}

// Submit implements [engine.GroupLog].
func (g earlyReportGroup) Submit(w *codec.LogWrite) {
	seq := w.Seq // the log owns w after Submit
	g.Group.Submit(w)
	g.flushed(seq, nil)
}
