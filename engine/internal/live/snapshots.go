package live

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/wal/snapshot"
)

// outside connects the group's snapshots to the node. jobs counts the goroutines that it starts.
func (l *loop) outside(jobs *sync.WaitGroup) snapshots.Env {
	return snapshots.Env{
		Send: func(packets []codec.Packet) { l.transport.Send(codec.LaneSnapshot, packets) },
		// Goroutine: writes, verifies or removes a snapshot; awaited by Close.
		Run:  jobs.Go,
		Post: l.box.RunInRound, Sleep: (&sleeper{yield: runtime.Gosched}).sleep,
		Drive: func(step func() (time.Duration, bool)) shipment.Running {
			// Goroutine: sends a snapshot to one peer; ends with the transfer, or when it is
			// stopped.
			running := shipment.Go(step)
			// Goroutine: waits for the sender, which ends only once it has read its current chunk;
			// awaited by Close.
			jobs.Go(running.Wait)
			return running
		},
		Wake: l.box.Call, Now: time.Now, Tell: l.emit,
		Logger: l.Logs.Snapshots,
		RunAhead: func(limit time.Duration, job func(reached func())) bool {
			reached := make(chan struct{})
			// Goroutine: writes a captured state; awaited by Close.
			jobs.Go(func() { job(func() { close(reached) }) })
			select {
			case <-reached:
				return true
			case <-time.After(limit):
				return false
			}
		},
	}
}

// snapshotYieldInterval is how long the writer of a snapshot runs before it lets other
// goroutines run. Without a rate limit it would keep its processor for Go's whole time slice,
// 10 to 20 ms.
const snapshotYieldInterval = 500 * time.Microsecond

const (
	// snapshotYieldRatio lengthens the interval after a slow yield: the writer then runs for at
	// least 1/snapshotYieldRatio of the time that the yield took.
	snapshotYieldRatio = 4
)

// sleeper implements [snapshots.Env].Sleep.
//
// Owner: the goroutine that writes the group's snapshot; there is one at a time.
type sleeper struct {
	yield   func()
	yieldAt time.Time
}

// giveWay yields if the interval is over.
func (s *sleeper) giveWay() {
	began := time.Now()
	if began.Before(s.yieldAt) {
		return
	}
	s.yield()

	// Beside goroutines that compute, each yield costs a time slice. A longer interval makes up for
	// that, or the log could fill the disk before the snapshot is complete.
	now := time.Now()
	s.yieldAt = now.Add(max(snapshotYieldInterval, now.Sub(began)/snapshotYieldRatio))
}

func (s *sleeper) sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		s.giveWay()
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		s.yieldAt = time.Now().Add(snapshotYieldInterval)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// TakeSnapshot returns a snapshot of everything that was applied before the call. If full is set,
// the snapshot includes the state even if the state machine keeps that on disk.
func (srv *Server) TakeSnapshot(ctx context.Context, full bool) (snapshot.Info, error) {
	type answer struct {
		info snapshot.Info
		err  error
	}
	reply := make(chan answer, 1)
	got, err := srv.Await(ctx, "a snapshot to be taken", reply, func() bool {
		return srv.Box.RunInRound(func() {
			left := func() bool { return ctx.Err() != nil }
			srv.loop.Snapshots.AskUntil(left, full, func(info snapshot.Info, err error) { reply <- answer{info, err} })
		})
	})
	return got.info, cmp.Or(err, got.err)
}

// MakeRoom frees disk space, and reports whether there is enough now.
func (srv *Server) MakeRoom(ctx context.Context) (enough bool, err error) {
	reply := make(chan bool, 1)
	return srv.Await(ctx, "space to be freed", reply, func() bool {
		return srv.Box.RunInRound(func() { srv.loop.Snapshots.MakeRoom(func(enough bool) { reply <- enough }) })
	})
}
