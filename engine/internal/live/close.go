package live

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
)

// Close stops the member, and returns once all of its goroutines have ended.
func (srv *Server) Close() error {
	// With a sync.Once, a second call would stop the virtual time of testing/synctest.
	if !srv.closing.Swap(true) {
		srv.Intake.Close(fmt.Errorf("%s is closing: %w", srv.Name(), contract.ErrStopped))
		srv.Box.PostRequest(replica.Close{Timeout: srv.Config.CloseTimeout, Choose: srv.Hosted.nextLeader()})
		srv.awaitEnd()
	}
	<-srv.Done
	return cmp.Or(srv.Err(), srv.logErr)
}

// closeLogAfter is how long Close may take before the log says what it waits for.
const closeLogAfter = time.Second

// closeWait is what Close waits for.
type closeWait struct {
	what    string
	peer    codec.NodeID // 0 for none
	bounded bool         // limited by Config.CloseTimeout
}

// awaitEnd returns once nothing of the node runs any more, and logs what it waits for if that takes
// long. After Config.CloseTimeout, it tells the state machine to leave the rest of its work.
func (srv *Server) awaitEnd() {
	log, began := srv.loop.Logs.API, time.Now()
	overdue := time.NewTimer(srv.Config.CloseTimeout)
	defer overdue.Stop()
	for wait := closeLogAfter; ; wait *= 2 {
		timer := time.NewTimer(wait)
		if ended := srv.awaitEndUntil(timer.C, overdue.C); ended {
			timer.Stop()
			return
		}
		awaited := srv.closeWait.Load()
		// The loop records a wait as soon as it begins to close. If there is none, it has not got
		// that far.
		if awaited == nil {
			awaited = &closeWait{what: "the node's loop, which is blocked by a function of the program"}
		}
		level := slog.LevelWarn
		if awaited.bounded {
			level = slog.LevelInfo
		}
		args := []any{"awaits", awaited.what, "waited", time.Since(began)}
		if awaited.peer != 0 {
			args = append(args, "peer", awaited.peer)
		}
		log.Log(context.Background(), level, "node is still closing", args...)
	}
}

// awaitEndUntil waits until the node has ended or logDue fires, and reports whether the node has
// ended. If overdue fires meanwhile, it makes the applier stop after its current call.
func (srv *Server) awaitEndUntil(logDue, overdue <-chan time.Time) (ended bool) {
	for {
		select {
		case <-srv.Done:
			return true
		case <-logDue:
			return false
		case <-overdue:
			srv.loop.Applier.Cut()
		}
	}
}

// setCloseWait records what Close waits for from now on.
func (srv *Server) setCloseWait(what string) { srv.closeWait.Store(&closeWait{what: what}) }
