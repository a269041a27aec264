package live

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
)

// readLogBytes limits the frames read from the log at once, unless there is only one.
const readLogBytes = 64 << 10

// LogRead holds the frame with a requested entry and some that follow it, or none if the entry is
// not committed.
type LogRead struct {
	Frames []codec.Frame
	Commit codec.Index
	Err    error
	again  bool // the log changed during the read, which may be why it failed
}

// ReadFrames returns the frame with a committed entry, and some that follow it.
func (srv *Server) ReadFrames(ctx context.Context, index codec.Index) (LogRead, error) {
	for {
		reply := make(chan LogRead, 1)
		if ctx.Err() != nil {
			return LogRead{}, pipeline.EndedWaiting(ctx, "the log to be read")
		}
		if !srv.afterRound(func(l *loop) { l.readFrames(index, reply) }) {
			return LogRead{}, srv.StoppedErr()
		}
		select {
		case got := <-reply:
			if !got.again {
				return got, got.Err
			}
		case <-ctx.Done():
			return LogRead{}, pipeline.EndedWaiting(ctx, "the log to be read")
		case <-srv.Stopped:
			return LogRead{}, srv.StoppedErr()
		}
	}
}

// readFrames answers one attempt of [Server.ReadFrames]. It runs in the loop, so it does not wait
// for the disk: it returns the frames that are in memory, or else starts to read one.
func (l *loop) readFrames(index codec.Index, reply chan<- LogRead) {
	commit, purged := l.Member.Commit(), l.Member.Status().Purged.Index
	switch {
	case l.cfg.Witness:
		reply <- LogRead{Err: fmt.Errorf("entry %d on a witness: %w", index, codec.ErrHeaderOnly)}
		return
	case index <= purged:
		reply <- LogRead{Err: &contract.PurgedError{Index: index, First: purged + 1, Last: commit}}
		return
	case index > commit:
		reply <- LogRead{Commit: commit}
		return
	}
	var frames []codec.Frame
	for next, size := index, 0; next <= commit; {
		f, ok := l.GroupLog.Frame(next)
		if !ok {
			break
		}
		size += len(f.Bytes())
		if next > index && size > readLogBytes {
			break
		}
		frames = append(frames, f)
		next = f.Meta().Last() + 1
	}
	if len(frames) > 0 {
		reply <- LogRead{Frames: frames, Commit: commit}
		return
	}
	before := l.Member.Truncations()
	l.GroupLog.ReadFrame(index, func(f codec.Frame, err error) {
		if err == nil {
			reply <- LogRead{Frames: []codec.Frame{f}, Commit: commit}
			return
		}
		// Only the loop knows whether the log changed meanwhile. If the loop has ended, no answer
		// is needed, since the caller also waits for the node to stop.
		l.srv.afterRound(func(l *loop) {
			changed := l.Member.Truncations() != before || index <= l.Member.Status().Purged.Index
			reply <- LogRead{Err: err, again: changed}
		})
	})
}

// watchedLog is the log as the member sees it.
type watchedLog struct {
	contract.GroupLog
	l *loop
	// copies is set if the log is known to keep no pointer to a [codec.LogWrite] after Submit.
	copies bool
	// trimmer and releaser are the log, if it has those methods.
	trimmer  optional.Trimmer
	releaser optional.Releaser
}

// Submit implements [contract.GroupLog]. It makes the log measure sampled writes.
func (w *watchedLog) Submit(lw *codec.LogWrite) {
	lw.Timed = w.l.timed(lw)
	w.l.srv.Hosted.countWrite(lw.Frame)
	// A custom log may keep the pointer, so it gets its own copy.
	if !w.copies {
		own := *lw
		lw = &own
	}
	w.GroupLog.Submit(lw)
}

// Progress implements [replica.Log].
func (w *watchedLog) Progress() (flushed, others uint64) {
	return w.l.box.Progress()
}

// Trim implements [replica.Log] for logs that free memory only at the next write, unless they are
// asked to.
func (w *watchedLog) Trim() {
	if w.trimmer != nil {
		w.trimmer.Trim()
	}
}

// Release implements [replica.Log] for logs that can keep fewer frames in memory.
func (w *watchedLog) Release(upTo codec.Index) {
	if w.releaser != nil {
		w.releaser.Release(upTo)
	}
}

func watchLog(log contract.GroupLog, l *loop) *watchedLog {
	w := &watchedLog{GroupLog: log, l: l}
	w.trimmer, _ = log.(optional.Trimmer)
	w.releaser, _ = log.(optional.Releaser)
	switch log.(type) {
	case *wal.Group, *wal.MemoryGroup:
		w.copies = true
	}
	return w
}

// timed returns the function for the log to call once a write is durable, nil for most writes.
func (l *loop) timed(w *codec.LogWrite) func(written, durable time.Time) {
	if w.Frame.IsZero() {
		return nil
	}
	stages, tell := l.Stages.Timed(w.Frame), l.cfg.SyncTime
	// Time only one write at a time for Config.SyncTime, so that no group commit counts twice.
	// Under load, about every second one counts.
	if tell == nil || l.Member.Flushed() < l.synced {
		return stages
	}
	l.synced = w.Seq
	return func(written, durable time.Time) {
		tell(durable.Sub(written))
		if stages != nil {
			stages(written, durable)
		}
	}
}
