package engine_test

import (
	"context"
	"errors"
	"runtime"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
)

// halted is a state machine that blocks until it is released.
type halted struct{ release chan struct{} }

func (s *halted) Apply([]engine.Entry, []engine.Result) error {
	<-s.release
	return nil
}

// TestCallersCountUntilTheyAreAnswered: with a blocked state machine, a leader accepts only as many
// proposals as its limits permit, even if they are small and committed, and answers each once the
// state machine continues.
func TestCallersCountUntilTheyAreAnswered(t *testing.T) {
	const unapplied, intake = 1 << 20, 256 << 10
	// What the intake holds beside what was taken, and one intake that was taken when there was
	// still room.
	const most = (unapplied+2*intake)/pipeline.EntryOverhead + 1
	data, sessions := make([]byte, 8), engine.SessionID(0)
	for name, propose := range map[string]func(*engine.Raft, func(engine.Result, error)) error{
		"plain": func(r *engine.Raft, fn func(engine.Result, error)) error {
			return r.SubmitAsync(context.Background(), engine.Proposal{Data: data}, fn)
		},
		"session": func(r *engine.Raft, fn func(engine.Result, error)) error {
			sessions++
			return r.OpenSessionAsync(sessions, fn)
		},
	} {
		t.Run(name, func(t *testing.T) {
			sm := &halted{make(chan struct{})}
			r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.UnappliedBytesMax, cfg.IntakeBytesMax = unapplied, intake })
			if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: data}, func(engine.Result, error) {}); err != nil { // something for the state machine to stand at
				t.Fatal(err)
			}
			taken, answers := 0, make(chan error, 2*most)
			for taken < 2*most {
				err := propose(r, func(_ engine.Result, err error) { answers <- err })
				if err == nil {
					taken++
					continue
				}
				if !errors.Is(err, engine.ErrBusy) {
					t.Fatal(err)
				}
				if m := r.Metrics(); m.Commit == m.Last.Index && m.UnappliedBytes >= unapplied {
					break // nothing moves any more
				}
			}
			if taken > most {
				t.Errorf("%d proposals were taken, want up to %d", taken, most)
			}
			close(sm.release)
			for range taken {
				if err := <-answers; err != nil {
					t.Fatal(err)
				}
			}
			testbed.Until(t, "nothing to be counted any more", func() bool { return r.Metrics().UnappliedBytes == 0 })
		})
	}
}

// TestBoundsHoldWhatANodeTakes fills each queue that [Config] limits, and compares the live memory
// with the sum of the limits.
func TestBoundsHoldWhatANodeTakes(t *testing.T) {
	const unapplied, intake, recent = 24 << 20, 4 << 20, 4 << 20
	for _, c := range []struct {
		name          string
		size          int
		hangs, stands bool // the disk; the state machine
		least, most   int  // bytes that are live
	}{
		// They are counted as if each had a caller who waits, with room for his answer; a function
		// takes a fifth of that.
		{name: "small entries wait for the state machine", size: 8, stands: true, least: unapplied / 8, most: unapplied + 2*intake + recent},
		{name: "large entries wait for the state machine", size: 1 << 20, stands: true, least: unapplied / 2, most: unapplied + 2*intake + recent},
		{name: "large entries wait for the disk", size: 1 << 20, hangs: true, least: unapplied / 2, most: unapplied + 2*intake + recent},
		{name: "nothing waits any more", size: 1 << 20, most: recent},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := liveBytes()
			disk := site.NewDisk(1)
			log, err := wal.OpenSimulation(wal.Config{Dir: t.TempDir(), ClusterID: "test", Node: 1, RecentBytesMax: recent},
				wal.Simulation{FS: disk.FS(), Random: testbed.Incarnations{With: 1}})
			if err != nil {
				t.Fatal(err)
			}
			sm := &halted{make(chan struct{})}
			r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) {
				cfg.Log, cfg.Transport = testbed.FileLog{Log: log}, netio.NewNetwork().Transport(1, "test", log.Incarnation())
				cfg.UnappliedBytesMax, cfg.IntakeBytesMax, cfg.DiskStallTimeout = unapplied, intake, -1
			})
			if c.hangs {
				disk.Stall()
			}
			if !c.stands {
				close(sm.release)
			}
			fillUp(t, r, make([]byte, c.size), 3*unapplied, c.hangs || c.stands)
			// The log's writer has a buffer of its own, for a batch with what it writes again.
			most := c.most + 2*wal.SegmentBytesDefault + 8<<20
			if live := liveBytes() - before; live < c.least || live > most+most/8 {
				t.Errorf("%d KiB are live, want %d to %d", live>>10, c.least>>10, most>>10)
			} else {
				t.Logf("%d KiB are live, of %d", live>>10, most>>10)
			}
			disk.Resume()
			if c.stands {
				close(sm.release)
			}
			testbed.Until(t, "everything to be answered", func() bool { return r.Metrics().UnappliedBytes == 0 })
		})
	}
}

// fillUp proposes until this many bytes were accepted or, if something blocks the node, until it
// accepts nothing more.
func fillUp(t *testing.T, r *engine.Raft, data []byte, bytes int, heldUp bool) {
	t.Helper()
	for taken := 0; taken < bytes; {
		err := r.SubmitAsync(context.Background(), engine.Proposal{Data: data}, func(engine.Result, error) {})
		switch m := r.Metrics; {
		case err == nil:
			taken += len(data) + pipeline.EntryOverhead
		case !errors.Is(err, engine.ErrBusy):
			t.Fatal(err)
		case heldUp && m().UnappliedBytes >= m().Bounds.UnappliedBytesMax:
			return
		}
	}
	if heldUp {
		t.Errorf("%d bytes were taken, want no more than the bounds allow", bytes)
	}
	testbed.Until(t, "everything to be applied", func() bool { return r.Metrics().UnappliedBytes == 0 })
}

// liveBytes returns how much of the heap is in use.
func liveBytes() int {
	var m runtime.MemStats
	for range 2 { // pools let go of what they keep at the second collection
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
