package target

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Act is a step of an event that a node performs or waits for.
type Act struct {
	Do      string       `json:"do"`
	Index   codec.Index  `json:"index,omitempty"`   // of ActReach
	Node    codec.NodeID `json:"node,omitempty"`    // of ActAdmit
	Address string       `json:"address,omitempty"` // of ActAdmit, where that node listens for its peers
}

// Steps that a node can perform.
const (
	ActLook     = "look"     // nothing, but say where it stands
	ActReach    = "reach"    // wait until it has applied up to an index
	ActSnapshot = "snapshot" // take one, as soon as anything is applied
	ActPurge    = "purge"    // remove from its log what its newest snapshot holds
	ActInstall  = "install"  // wait until it has been sent a snapshot, which is its state
	ActAdmit    = "admit"    // as the leader: make another node a learner
	ActSlow     = "slow"     // have a slow disk
	ActMend     = "mend"     // have it no more
)

// Standing is the state of a node after an [Act]. ActSlow and ActMend fill only Held; ActLook,
// ActReach, ActSnapshot and ActInstall fill the rest.
type Standing struct {
	Last  codec.Index                  `json:"last"`
	Match map[codec.NodeID]codec.Index `json:"match,omitempty"` // of a leader: up to where the others have its log
	Bytes int64                        `json:"bytes,omitempty"` // of the newest snapshot
	Held  uint64                       `json:"held,omitempty"`  // delayed syncs
}

// Actor is a node in this process that can take part in events.
type Actor struct {
	node *engine.Raft
	disk *slowDisk // nil unless it may become slow
}

// ballastBytes is added to each snapshot of the snapshot event, since the benchmark's own state is
// small.
const ballastBytes = 64 << 20

// OpenActor opens a node that is prepared for an event, "" for none. For the snapshot event,
// snapshots go to the directory snapshots, created when needed. Errors are those of [engine.Open],
// which has then closed the log.
func OpenActor(cfg engine.Config, machine engine.StateMachine, event, snapshots string) (a Actor, err error) {
	switch event {
	case setting.EventSnapshot:
		cfg.Snapshot.Bytes = -1 // taken when the event says so, not by policy
		cfg.SnapshotDir = snapshots
		if plain, ok := machine.(*safety.Machine); ok {
			plain.Ballast = ballastBytes
		}
	case setting.EventSlowFollower:
		a.disk = &slowDisk{}
		cfg.Log = a.disk.under(cfg.Log)
	}
	a.node, err = engine.Open(cfg, machine)
	return a, err
}

// Raft returns the node itself.
func (a Actor) Raft() *engine.Raft { return a.node }

// Act performs a step and returns the node's state as far as the step asks for it, since a busy
// node answers late. Errors come from the engine or the context, or say that the node is not
// prepared for the step.
func (a Actor) Act(ctx context.Context, act Act) (Standing, error) {
	var m engine.Metrics
	var err error
	switch act.Do {
	case ActLook:
		m = a.node.Metrics()
	case ActReach:
		m, err = a.node.Wait(ctx, engine.When("what was missed", func(m engine.Metrics) bool { return m.Applied >= act.Index }))
	case ActSnapshot:
		if _, err = a.node.Wait(ctx, engine.AppliedAtLeast(1)); err == nil {
			_, err = a.node.Trigger().Snapshot(ctx)
		}
		m = a.node.Metrics()
	case ActPurge:
		err = a.node.Trigger().Purge(ctx, a.node.Metrics().Snapshots.Newest.Index)
	case ActInstall:
		m, err = a.node.Wait(ctx, engine.When("a snapshot", func(m engine.Metrics) bool { return m.Snapshots.Installed > 0 && !m.Snapshots.Installing }))
	case ActAdmit:
		_, err = a.node.ChangeMembership(ctx, engine.AddLearner(codec.Node{ID: act.Node, Address: act.Address}))
	case ActSlow, ActMend:
		if a.disk == nil {
			return Standing{}, fmt.Errorf("node %d: the disk can't become slow", a.node.NodeID())
		}
		a.disk.slow.Store(act.Do == ActSlow)
		return Standing{Held: a.disk.held.Load()}, nil
	default:
		return Standing{}, fmt.Errorf("node %d: unknown act %q", a.node.NodeID(), act.Do)
	}
	s := Standing{Last: m.Last.Index, Match: map[codec.NodeID]codec.Index{}, Bytes: m.Snapshots.NewestBytes}
	for _, p := range m.Peers {
		s.Match[p.Node] = p.Match
	}
	return s, err
}

// slowSync is added to each sync of a slow disk.
const slowSync = 100 * time.Millisecond

// slowDisk is the disk of a node's log, and may become slow. While the log waits with a report, it
// does nothing else, as during a sync; the next one covers everything that was submitted meanwhile.
type slowDisk struct {
	slow atomic.Bool
	held atomic.Uint64 // syncs reported late
}

// under returns the log on this disk. It keeps the optional methods of a log from [OpenLog], so
// that the node differs from the others only in its disk.
func (d *slowDisk) under(log engine.Log) engine.Log {
	if files, ok := log.(fileLog); ok {
		return slowFileLog{files, d}
	}
	return slowMemoryLog{log.(memoryLog), d}
}

type slowFileLog struct {
	fileLog
	disk *slowDisk
}

// Group implements [engine.Log].
func (l slowFileLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	return l.disk.group(l.fileLog, g, flushed)
}

// memoryLog has the methods of [engine.MemoryLog].
type memoryLog interface {
	engine.Log
	Groups() []codec.GroupID
	GroupsRemoved() []codec.GroupID
	HasGroup(codec.GroupID) (has, removed bool)
}

type slowMemoryLog struct {
	memoryLog
	disk *slowDisk
}

// Group implements [engine.Log].
func (l slowMemoryLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	return l.disk.group(l.memoryLog, g, flushed)
}

// group opens a group of the log, whose reports are late while the disk is slow.
func (d *slowDisk) group(log engine.Log, g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	return log.Group(g, func(seq uint64, err error) {
		if d.slow.Load() {
			d.held.Add(1)
			time.Sleep(slowSync)
		}
		flushed(seq, err)
	})
}
