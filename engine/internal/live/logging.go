package live

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/errno"
	"github.com/millrace/millrace/internal/logging"
	"github.com/millrace/millrace/wal"
)

// LogCall logs a call of the program and its result, and returns the error.
func (srv *Server) LogCall(call string, err error, args ...any) error {
	level, msg := slog.LevelInfo, "call done"
	switch {
	case isRoutine(err):
		level, msg = slog.LevelDebug, "call had no effect"
	case err != nil:
		msg = "call failed"
	}
	srv.loop.Logs.API.Log(context.Background(), level, msg, append([]any{"call", call, "error", err}, args...)...)
	return err
}

// isRoutine reports whether an error is an ordinary answer, which says that there was nothing to
// do, or that another node leads. Programs may make such calls at every start, periodically or on
// every node.
func isRoutine(err error) bool {
	if notLeader, ok := err.(*contract.NotLeaderError); ok {
		return notLeader.Leader.ID != 0
	}
	// Only the bare error is routine. One that wraps it reports another membership, or an import.
	if err == consensus.ErrInitialized {
		return true
	}
	return errors.Is(err, consensus.ErrNothingToPurge) || errors.Is(err, snapshots.ErrNothingApplied) || errors.Is(err, consensus.ErrNoLeaderToForget)
}

// logOpen logs the start of the node, with its identity and the extent of its log.
func (l *loop) logOpen() {
	s, cfg := l.Member.Core().Status(), l.cfg
	first := s.Purged.Index + 1
	if s.LastLog.Index < first {
		first = 0
	}
	args := []any{
		"id", cfg.Node, "cluster", cfg.ClusterID, "listen", l.transport.Addr(),
		"first", first, "last", s.LastLog.Index,
	}
	if dir := l.srv.Owner.dir(); dir != "" {
		args = append(args, "dir", dir)
	}
	msg := "node is open"
	switch {
	case l.srv.joiner != nil:
		msg = "node is open and looking for its cluster"
	case l.Member.Core().Membership() == nil:
		msg = "node is open: initialize it, or add it to a cluster"
	}
	l.Logs.API.Info(msg, args...)
	l.Snapshots.NotePolicy(s.LastLog.Index, cfg.PolicyGiven)
}

// logClosed logs the end of the node.
func (l *loop) logClosed() {
	if err := l.srv.logErr; err != nil {
		l.Logs.API.Error("node is closed, but the end of its log may not be on disk; "+
			"no acknowledged write is lost; check the disk and the kernel's log", "error", err)
		return
	}
	l.Logs.API.Info("node is closed", "last", l.Member.Core().Status().LastLog.Index)
}

// report passes on a notice: first its event, and then its line.
func (l *loop) report(n *event.Notice) {
	if failed, ok := n.Event.(contract.NodeFailed); ok {
		// The event and the answers to waiting calls follow in this round. Their receivers may ask
		// Raft.Err at once, or exit, so neither the cause nor its line can wait.
		l.srv.failure.Store(&failed.Cause)
		l.logFailure(failed.Cause)
	}
	if n.Event != nil {
		l.emit(n.Event)
	}
	log := l.Logs.Consensus
	if n.OfStateMachine {
		log = l.Logs.StateMachine
	}
	switch {
	case n.Rare:
		if l.repeats == nil {
			l.repeats = &logging.Limiter{PauseMin: time.Minute, PauseMax: 24 * time.Hour, KeysMax: 4 * identity.UnknownPeersMax}
		}
		l.repeats.Log(log, n.Level, n.Message, fmt.Sprint(n.Message, n.Value[codec.NodeID]("peer")), "", n.Args)
	case n.Message != "":
		log.Log(context.Background(), n.Level, n.Message, n.Args...)
	}
}

// emit passes an event to the program's event streams.
func (l *loop) emit(e contract.Event) { l.srv.Events.Publish(e) }

// logMembership logs a membership that this node uses from now on.
func (l *loop) logMembership(m *codec.Membership, at codec.LogID) {
	msg := "membership"
	if m.Transient {
		msg = "joint membership, which the next one will replace"
	}
	l.Logs.Consensus.Info(msg, "entry", at, "voters", fmt.Sprint(m.Configs), "nodes", len(m.Nodes))
}

// logFailure logs the error that stops the node.
func (l *loop) logFailure(err error) {
	log := l.Logs.Consensus
	switch {
	case errors.As(err, new(*contract.StateMachineError)), errors.As(err, new(*contract.RuleVersionError)):
		log = l.Logs.StateMachine
	case errors.Is(err, wal.ErrPoisoned):
		log = l.Logs.Log
	}
	msg := "node stops"
	switch {
	case errno.DiskFull(err):
		msg = `node stops because its disk is full: free some space, then restart it; see "Full disk" in docs/operations.md`
	case errors.Is(err, wal.ErrPoisoned) && !errno.Held(err):
		msg = "node stops because a write to its disk failed: check the disk, then restart the node; " +
			`if the kernel's log shows a broken disk, see "Lost disk" in docs/operations.md`
	}
	log.Error(msg, append([]any{"error", err}, snapshots.StackOf(err)...)...)
}
