package snapshots

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/wal/snapshot"
)

// State is the progress of a group's snapshots, for status and metrics.
type State struct {
	Newest snapshot.Info
	// LogBytes is the size of the log since the newest snapshot, as far as known since startup.
	LogBytes                    int64
	Taking                      bool
	TakingBytes                 int64 // bytes of the state written so far
	Taken, Failed, Installed    uint64
	Failure                     error // of the last one, nil if it was taken
	Installing                  bool  // a state is being restored
	RestoreBytes, RestoredBytes int64
	Received                    shipment.Intake
	Dropped                     uint64
	Sending                     []SendState // by peer, ascending
	Collecting                  bool        // a state is being restored through the log
	Replaced                    codec.Index // entry that last completed such a state since startup
	// WriteRate is the current limit for writing a snapshot, in bytes per second; 0 for none.
	WriteRate int64
	// Outgrown is set while the log grows faster than a snapshot is written.
	Outgrown bool
}

// SendState is a snapshot that a peer gets.
type SendState struct {
	Peer     codec.NodeID
	Snapshot codec.LogID
	Draft    bool              // it is still being written
	Progress shipment.Progress // zero while it waits for its turn
}

// State returns the current progress of the group's snapshots.
func (g *Group) State() State {
	s := State{
		Newest: g.newest, LogBytes: g.sizes.total - g.marked,
		Taking: g.create.running != nil, Taken: g.create.taken, Failed: g.create.failed, Failure: g.create.failure,
		Installed: g.receive.installed, Installing: g.load.installing,
		RestoreBytes: g.load.bytes, RestoredBytes: g.load.read.Load(),
		Outgrown: g.outgrown, WriteRate: g.writeRate(),
	}
	if run := g.create.running; run != nil {
		s.TakingBytes = run.written.Load()
	}
	if g.collector != nil {
		s.Collecting, s.Replaced = g.collects(), codec.Index(g.collector.completed.Load())
	}
	if g.receive.receiver != nil {
		s.Received, s.Dropped = g.receive.receiver.Intake(), g.receive.receiver.Dropped()
	}
	for _, out := range g.send.sends {
		x := SendState{Peer: out.to.To}
		if out.sender != nil {
			x.Snapshot, x.Progress = out.info.Base.ID, out.sender.Progress()
			x.Draft = out.draft != nil && out.info.Size == 0
		}
		s.Sending = append(s.Sending, x)
	}
	return s
}

// Store returns the files, nil if there are none. It may be called from any goroutine.
func (g *Group) Store() *snapshot.Store { return g.store }
