package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"syscall"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/fault"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/wal"
)

// Component is a part of a node with a log level of its own; see [Config].LogLevels. Each record
// names it in the attribute "component".
type Component string

// Components.
const (
	ComponentConsensus    Component = "consensus"     // elections, leaders, membership, peers
	ComponentLog          Component = "log"           // the write-ahead log
	ComponentNetwork      Component = "network"       // connections to peers
	ComponentSnapshots    Component = "snapshots"     // snapshots and purging
	ComponentStateMachine Component = "state-machine" // the program's state machine
	ComponentAPI          Component = "api"           // API calls, except proposals and reads
)

// components lists all components.
var components = []Component{
	ComponentConsensus, ComponentLog, ComponentNetwork, ComponentSnapshots, ComponentStateMachine, ComponentAPI,
}

// checkLogLevels validates [Config].LogLevels.
func checkLogLevels(levels map[Component]slog.Leveler) error {
	for _, c := range slices.Sorted(maps.Keys(levels)) {
		if !slices.Contains(components, c) {
			return fault.Config("LogLevels", string(c), "the name of a component: consensus, log, network, snapshots, state-machine or api")
		}
		if levels[c] == nil {
			return fault.Config("LogLevels", string(c)+" with a nil level", "a level, or no entry")
		}
	}
	return nil
}

// logger returns a component's logger.
func (c *Config) logger(component Component) *slog.Logger {
	log := c.Logger
	if least := c.LogLevels[component]; least != nil {
		log = slog.New(levelHandler{log.Handler(), least})
	}
	return log.With("component", string(component))
}

// logCall logs a call of the program and its result, and returns the error.
func (r *Raft) logCall(call string, err error, args ...any) error {
	level, msg := slog.LevelInfo, "call done"
	switch {
	case isRoutine(err):
		level, msg = slog.LevelDebug, "call had no effect"
	case err != nil:
		msg = "call failed"
	}
	r.loop.logs.api.Log(context.Background(), level, msg, append([]any{"call", call, "error", err}, args...)...)
	return err
}

// isRoutine reports whether an error is an ordinary answer, which says that there was nothing to
// do, or that another node leads. Programs may make such calls at every start, periodically or on
// every node.
func isRoutine(err error) bool {
	if notLeader, ok := err.(*NotLeaderError); ok {
		return notLeader.Leader.ID != 0
	}
	return err == ErrInitialized || // an error that wraps it reports a different membership, or an import
		errors.Is(err, ErrNothingToPurge) || errors.Is(err, ErrNothingApplied) || errors.Is(err, ErrNoLeaderToForget)
}

// logOpen logs the start of the node, with its identity and the extent of its log.
func (l *loop) logOpen() {
	s, cfg := l.member.Core().Status(), l.cfg
	first := s.Purged.Index + 1
	if s.LastLog.Index < first {
		first = 0
	}
	args := []any{"id", cfg.NodeID, "cluster", cfg.ClusterID, "listen", l.transport.Addr(), "first", first, "last", s.LastLog.Index}
	if cfg.Dir != "" {
		args = append(args, "dir", cfg.Dir)
	}
	msg := "node is open"
	switch {
	case l.raft.joiner != nil:
		msg = "node is open and looking for its cluster"
	case l.member.Core().Membership() == nil:
		msg = "node is open: initialize it, or add it to a cluster"
	}
	l.logs.api.Info(msg, args...)
	l.snapshots.NotePolicy(s.LastLog.Index, l.raft.policyGiven)
}

// logClosed logs the end of the node.
func (l *loop) logClosed() {
	if err := l.raft.logErr; err != nil {
		l.logs.api.Error("node is closed, but the end of its log may not be on disk", "error", err)
		return
	}
	l.logs.api.Info("node is closed", "last", l.raft.last.Load().Last.Index)
}

// warnWithoutLeader logs that a call returned only entries that this node knows to be committed, if
// it hears no leader and so can't know whether there are more. It does so once, until the same call
// finds a leader again. A leader that is only named in the log was not heard yet.
func (r *Raft) warnWithoutLeader(call string) {
	r.afterRound(func(l *loop) {
		now := l.member.Status()
		alone := !l.member.Core().HearsLeader(l.now) || now.Leader != 0 && !l.member.Hears(now.Leader)
		if alone && !l.logs.warned[call] {
			l.logs.api.Warn("no contact with a leader; the result may be missing committed entries",
				"call", call, "index", now.Commit)
		}
		l.logs.warned[call] = alone
	})
}

// levelHandler passes records that both its own level and the handler behind it accept.
type levelHandler struct {
	slog.Handler
	least slog.Leveler
}

func (h levelHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= h.least.Level() && h.Handler.Enabled(ctx, level)
}

func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.least}
}

func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.least}
}

// loggers are the loggers of the loop.
type loggers struct {
	consensus, snapshots, stateMachine, api *slog.Logger

	warned map[string]bool   // calls that found no leader last time; used by the loop only
	counts map[string]uint64 // occurrences for warnRarely; used by the loop only
}

var errOtherMode = errors.New("it was initialized in another cluster of the same name, and must be set up again")

// warnRarely logs a warning about a peer at its first, second, fourth, eighth occurrence and so on.
func (l *loggers) warnRarely(log *slog.Logger, msg string, peer codec.NodeID, err error) {
	if len(l.counts) >= 4*identity.UnknownPeersMax { // unknown peers may use any number of IDs
		clear(l.counts)
	}
	key := fmt.Sprint(msg, peer)
	l.counts[key]++
	if n := l.counts[key]; n&(n-1) == 0 {
		args := []any{"peer", peer, "error", err}
		if n > 1 {
			args = append(args, "repeated", n/2)
		}
		log.Warn(msg, args...)
	}
}

func (c *Config) loggers() loggers {
	return loggers{
		c.logger(ComponentConsensus), c.logger(ComponentSnapshots), c.logger(ComponentStateMachine), c.logger(ComponentAPI),
		map[string]bool{}, map[string]uint64{},
	}
}

// emit passes an event to the program's event streams.
func (l *loop) emit(e Event) { l.raft.events.emit(e) }

// report passes a notice on, to event streams and to the log. The attributes of its record are the
// fields of the notice.
func (l *loop) report(n event.Notice) {
	l.noteEnd(&n)
	level, msg, e := l.describe(&n)
	if e != nil {
		l.emit(e)
	}
	if msg == "" || n.Repeated {
		return
	}
	args := []any{"peer", n.Peer, "leader", n.Leader.ID, "vote", n.Vote, "entry", n.Entry, "snapshot", n.Snapshot, "error", n.Err} // empty ones are omitted
	if n.Kind == event.LeaderChanged || n.Kind == consensus.RoleChanged {
		args = append(args, "role", n.Role)
	}
	if n.First != 0 {
		args = append(args, "first", n.First)
	}
	if n.Last != 0 {
		args = append(args, "last", n.Last)
	}
	if n.Index != 0 {
		args = append(args, "index", n.Index)
	}
	if n.Bytes != 0 {
		args = append(args, "bytes", n.Bytes)
	}
	if n.Waited != 0 {
		args = append(args, "waited", n.Waited)
	}
	if n.Kind == event.Leaderless {
		args = append(args, "awaits", l.member.Standing().Awaits())
	}
	log := l.logs.consensus
	switch {
	case n.Kind == event.StatesDiverged:
		log = l.logs.stateMachine
	case n.Kind >= event.SnapshotStarted:
		log = l.logs.snapshots
	}
	log.Log(context.Background(), level, msg, args...)
}

// noteEnd records why the node stops, or what its Close waits for, if the notice says so.
func (l *loop) noteEnd(n *event.Notice) {
	switch n.Kind {
	case event.NodeFailed:
		// The member answers its waiting calls after this notice, and their callers may ask
		// [Raft.Err] at once. So the error is stored now, and not when the loop ends.
		err := n.Err
		l.raft.failure.Store(&err)
		l.reportFailure(n.Err)
	case event.NodeCloses:
		h := &closeWait{what: "accepted proposals to complete", bounded: true}
		if n.Peer != 0 {
			h = &closeWait{what: "the peer to take over the leadership", peer: n.Peer, bounded: true}
		}
		l.raft.closeWait.Store(h)
	}
}

// describe returns the log level and message for a notice, and its event. The message may be empty,
// and the event nil.
func (l *loop) describe(n *event.Notice) (level slog.Level, msg string, e Event) {
	switch n.Kind {
	case event.LeaderChanged:
		e = LeaderChanged{n.Leader, n.Vote}
		switch n.Leader.ID {
		case 0:
			return slog.LevelDebug, "no leader is known", e // as in every election
		case l.cfg.NodeID:
			return slog.LevelInfo, "node became the leader", e
		}
		return slog.LevelInfo, "leader is known", e
	case consensus.RoleChanged:
		e = RoleChanged{n.Before, n.Role, n.Vote, n.Err}
		if n.Err != nil {
			return slog.LevelWarn, "leader steps down", e
		}
		return slog.LevelDebug, "role changed", e
	case consensus.ElectionStarted:
		e = ElectionStarted{n.Vote, n.Ended}
		switch {
		case n.Ended:
			return slog.LevelWarn, "the leader's process has ended, starting an election", e
		case n.Leader.ID != 0:
			return slog.LevelWarn, "leader is not responding, starting an election: check whether it is down, paused or unreachable", e
		}
		return slog.LevelDebug, "election started", e
	case consensus.ElectionWon:
		return 0, "", ElectionWon{n.Vote}
	case consensus.ElectionLost:
		return slog.LevelDebug, "election lost", ElectionLost{n.Vote}
	case consensus.TransferStarted:
		return slog.LevelInfo, "transferring the leadership", TransferStarted{n.Peer}
	case consensus.TransferEnded:
		return 0, "", TransferEnded{n.Peer, n.Role == RoleLeader}
	case event.Leaderless:
		return slog.LevelWarn, "no contact with a leader; writes are failing", nil
	case event.LeaderHeard:
		return slog.LevelInfo, "contact with a leader restored", nil
	case event.NodeRemoved:
		return slog.LevelWarn, "this node was removed from its cluster", Removed{n.Entry}
	case event.NodePaused:
		return slog.LevelWarn, "node was paused: its process or machine was suspended or got no CPU time, or a callback blocked it", nil
	case event.NodeFailed, event.NodeCloses: // see [loop.noteEnd]
	case event.NodeWentBack:
		return slog.LevelError, "data directory of this node was replaced by an older copy: the node can't vote or lead until it has caught up",
			DiskWentBack{l.cfg.NodeID, n.Last, n.Index}
	case event.DataReplaced:
		return slog.LevelWarn, "this node's data was replaced by the cluster's: the cluster started from a different imported state, or was " +
			"recovered again", nil
	case event.DiskStalled:
		return slog.LevelWarn, "disk has stalled: it has flushed nothing", DiskStalled{n.Waited}
	case event.DiskRecovered:
		return slog.LevelInfo, "disk has recovered", DiskRecovered{n.Waited}
	case event.StatesDiverged:
		if n.Peer != 0 {
			return slog.LevelError, "peer's state differs from all other nodes: the peer is stopping; replace it", StatesDiverged{n.Peer, n.First, n.Last}
		}
		return slog.LevelError, "node states have diverged, and it is unknown which is right: check that all nodes run the same program",
			StatesDiverged{0, n.First, n.Last}
	case event.ClockBehind:
		return slog.LevelWarn, "clock of this node is behind the entry time: check the clocks of all nodes", nil
	case event.ClockAhead:
		return slog.LevelWarn, "clock of this node is ahead of the entry time, which is not following it: " +
			"check the clocks of all nodes, and if they are right, run millrace trust-clock", nil
	case event.TimeFarAhead:
		return slog.LevelWarn, "entry time is more than a day ahead of the clock of this node: " +
			"check the clocks of all nodes, and if they are right, import a backup with --reset-time", nil
	case event.TimeLeapt:
		return slog.LevelWarn, "entry time jumped forward: " +
			"check the clocks of all nodes, unless the cluster was stopped or idle for that long", nil
	case event.LevelRaised:
		return slog.LevelInfo, "raised the cluster's protocol level to enable entry time; older versions are now rejected", nil
	case event.LevelAwaited:
		return slog.LevelWarn, "entry time is off until all members support the required protocol level: upgrade, start or remove the others", nil
	case event.LevelRaisedForData:
		return slog.LevelInfo, "raised the cluster's protocol level to publish Config.MemberData; versions before 0.6 are now rejected", nil
	case event.MemberDataAwaited:
		return slog.LevelWarn, "Config.MemberData is not published until all members support the required protocol level: upgrade, start or remove the others", nil
	case event.PeerTooOld:
		return slog.LevelError, "peer has a lower protocol level than the cluster, and receives nothing: upgrade it", PeerRefused{n.Peer, n.Err}
	case event.PeerHeard:
		return slog.LevelDebug, "peer is reachable", PeerConnected{n.Peer}
	case event.PeerFailed:
		return slog.LevelDebug, "packets to peer may have been lost", PeerFailed{n.Peer}
	case consensus.PeerLost:
		return slog.LevelError, "peer lost entries that it had acknowledged: its disk lost durable data; it receives nothing more, unless it reports an older " +
			"copy of its data directory", PeerLost{n.Peer, n.Index}
	case event.PeerWentBack:
		return slog.LevelError, "peer has an older copy of its data directory: it can't vote or lead until it has caught up", DiskWentBack{n.Peer, n.Last, n.Index}
	case event.PeerSilent:
		return slog.LevelWarn, "peer is connected but not responding: check whether its process is paused or hung", nil
	case event.PeerAnswers:
		return slog.LevelInfo, "peer is responding again", nil
	case event.PeerWrongDisk:
		return slog.LevelError, "peer's node ID is bound to a different data directory: open it with the original one, or add it under a new ID", nil
	case consensus.PeerDisagrees:
		l.logs.warnRarely(l.logs.consensus, "dropping messages of a peer with another vote mode", n.Peer, errOtherMode)
	case event.PeerOtherCluster:
		return slog.LevelError, "peer belongs to another cluster of the same name", PeerRefused{n.Peer, n.Err}
	case event.PeerWrongKind:
		return slog.LevelError, "peer's Config.Witness does not match the membership: correct it, or remove the peer",
			PeerRefused{n.Peer, n.Err}
	case event.PeerUnreadable:
		l.logs.warnRarely(l.logs.consensus, n.Msg, n.Peer, n.Err)
	case event.SnapshotStarted:
		return 0, "", SnapshotStarted{n.Index}
	case event.SnapshotTaken:
		return slog.LevelInfo, "snapshot taken", SnapshotTaken{n.Snapshot, n.Bytes}
	case event.SnapshotFailed:
		return 0, "", SnapshotFailed{n.Err}
	case event.SnapshotSendStarted:
		return slog.LevelInfo, "snapshot sending started", SnapshotSendStarted{n.Peer, n.Snapshot, n.Bytes}
	case event.SnapshotSendEnded:
		return 0, "", SnapshotSendEnded{n.Peer, n.Snapshot, n.Err}
	case event.SnapshotInstalled:
		return slog.LevelInfo, "snapshot installed", SnapshotInstalled{n.Snapshot, n.Bytes, n.Peer}
	case event.StateRestored:
		return slog.LevelInfo, "state restored", StateRestored{n.Snapshot, n.Bytes}
	case event.LogPurged:
		return slog.LevelInfo, "log purged", LogPurged{n.Entry}
	default:
		panic(fmt.Sprintf("BUG: no description for notice %d", n.Kind))
	}
	return 0, "", nil
}

// logMembership logs a membership that this node uses from now on.
func (l *loop) logMembership(m *codec.Membership, at codec.LogID) {
	msg := "membership"
	if m.Transient {
		msg = "joint membership, which the next one will replace"
	}
	l.logs.consensus.Info(msg, "entry", at, "voters", fmt.Sprint(m.Configs), "nodes", len(m.Nodes))
}

// reportFailure reports the error that stops the node.
func (l *loop) reportFailure(err error) {
	log := l.logs.consensus
	switch {
	case errors.As(err, new(*StateMachineError)), errors.As(err, new(*DivergedError)):
		log = l.logs.stateMachine
	case errors.Is(err, wal.ErrPoisoned):
		log = l.cfg.logger(ComponentLog)
	}
	msg := "node stops"
	switch {
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		msg = "node stops because its disk is full: free some space, then restart it"
	case errors.Is(err, wal.ErrPoisoned):
		msg = "node stops because a write to its disk failed: check the disk, then restart the node"
	}
	log.Error(msg, append([]any{"error", err}, snapshots.StackOf(err)...)...)
	l.emit(NodeFailed{Cause: err})
}
