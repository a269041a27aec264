package engine_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestIntervalAcrossRestarts: a node that never runs for as long as SnapshotPolicy.Interval still
// takes its snapshots, and no more than those.
func TestIntervalAcrossRestarts(t *testing.T) {
	t.Parallel()
	const interval = time.Hour
	for _, elsewhere := range []bool{false, true} {
		dir := t.TempDir()
		open := func() *engine.Raft {
			t.Helper()
			r := testbed.OpenAloneIn(t, filepath.Join(dir, "data"), &testbed.Blob{}, func(c *engine.Config) {
				c.Snapshot.Interval = interval
				if elsewhere {
					c.SnapshotDir = filepath.Join(dir, "elsewhere")
				}
			})
			testbed.Put(t, r, []byte("x"))
			return r
		}
		// age makes the files whose names end in suffix older by the given duration, while the node
		// is closed.
		age := func(r *engine.Raft, suffix string, by time.Duration) {
			t.Helper()
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
			err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
				if err == nil && strings.HasSuffix(path, suffix) {
					then := time.Now().Add(-by)
					err = os.Chtimes(path, then, then)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		due := func(r *engine.Raft) (in time.Duration) {
			_ = r.Inspect(t.Context(), func(*engine.View) { in = time.Duration(r.Snapshots().Deadline() - r.Clock().Now()) })
			return in
		}
		taken := func(r *engine.Raft) {
			t.Helper()
			testbed.Until(t, "a snapshot that is due", func() bool { return r.Metrics().Snapshots.Taken == 1 })
		}

		r := open()
		if in := due(r); in < interval/2 || in > interval {
			t.Errorf("the first snapshot of a new node is due in %v, want %v", in, interval)
		}
		age(r, "LOCK", interval/2)
		r = open()
		if in := due(r); in > interval/2 {
			t.Errorf("half an interval later it is due in %v", in)
		}
		age(r, "LOCK", interval)
		r = open()
		taken(r)
		age(r, ".snapshot", interval/2)
		r = open()
		if in := due(r); in > interval/2 || in < interval/4 {
			t.Errorf("half an interval after the first snapshot the next is due in %v", in)
		}
		age(r, ".snapshot", 100*interval)
		taken(open())
	}
}

// TestEntriesBehindASnapshotGoFirst: a log that needs space gives up what Config.Keep keeps, even
// if there is no room for a new snapshot.
func TestEntriesBehindASnapshotGoFirst(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		var full atomic.Bool
		disk := vfstest.NewFault(vfs.NewMem())
		disk.InjectIf(vfstest.OpWrite, full.Load, vfstest.Fail, syscall.ENOSPC)
		o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: func(cfg *engine.Config) {
			testbed.Still(cfg)
			cfg.Keep, cfg.SnapshotFS, cfg.SnapshotDir = engine.LogKeep{}, disk, "/snapshots"
		}})
		c := testbed.Start(t, o)
		c.Fill(30)
		r := c.Nodes[1]
		at := c.Snapshot(1)
		if purged := r.Metrics().Snapshots.Purged.Index; purged != 0 {
			t.Fatalf("the log begins after entry %d, want all entries kept", purged)
		}
		c.Fill(30)
		full.Store(true)
		shrink := func() { r.Mailbox().RunInRound(func() { r.Snapshots().Shrink(snapshots.Shortage{Urgent: true}) }) }
		shrink()
		testbed.Until(t, "a new snapshot to fail", func() bool { return r.Metrics().Snapshots.Failed == 1 })
		if purged := r.Metrics().Snapshots.Purged; purged != at {
			t.Errorf("the log begins after %v, want %v, the end of the snapshot", purged, at)
		}
	})
}

// TestPiecesOfAStaleLeaderAreRefused, and those of a node that this one does not follow.
func TestPiecesOfAStaleLeaderAreRefused(t *testing.T) {
	synctest.Test(t, testPiecesOfAStaleLeaderAreRefused)
}

func testPiecesOfAStaleLeaderAreRefused(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	c.Agree(1)
	leader := c.Leader()
	follower := c.Nodes[c.Others(leader.NodeID())[0]]
	vote := leader.Metrics().Vote
	at := codec.LogID{Leader: vote.Leader, Index: 100}
	chunk := codec.AppendSnapshotChunk(make([]byte, codec.DataHeaderSize),
		&codec.SnapshotChunk{ID: codec.SnapshotID{Log: at, Size: 1000}, Bytes: make([]byte, 10)})
	piece := codec.Packet{
		Node: leader.NodeID(), Data: codec.SealData(chunk),
		Message: codec.Message{Kind: codec.MessageSnapshot, Group: 1, Vote: vote, Log: at, Mode: codec.SeveralLeadersPerTerm},
	}
	give := func(change func(*codec.Packet)) {
		p := piece
		change(&p)
		follower.Mailbox().Deliver([]codec.Packet{p})
	}
	give(func(p *codec.Packet) { p.Message.Vote.Leader.Term-- })
	give(func(p *codec.Packet) { p.Message.Vote.Leader.Term++ })
	give(func(p *codec.Packet) { p.Message.Vote.Committed = false })
	give(func(p *codec.Packet) { p.Node = c.Others(leader.NodeID())[1] })
	give(func(p *codec.Packet) {})
	var m engine.ShipmentMetrics
	testbed.Until(t, "the leader's piece", func() bool { m = follower.Metrics().Snapshots.Receiving; return m.Moved > 0 })
	if m.Moved != 10 || m.Peer != leader.NodeID() {
		t.Fatalf("%+v, want the 10 bytes of the leader's piece alone", m)
	}
}

// TestRestoreAcrossARestart: the log of a cleanly closed leader, which is elected again, has the
// beginning of a state. The rest never comes.
func TestRestoreAcrossARestart(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
		c := testbed.Start(t, o)
		c.Propose("old")
		node := c.Nodes[1]
		e := snapshots.Entry{Step: snapshots.StepBegin, Token: snapshots.Token{1}}
		if err := node.SubmitRestore(t.Context(), e); err != nil {
			t.Fatal(err)
		}
		c.Close(1)
		c.Open(1)
		c.Propose("new")
		c.Snapshot(1) // it was given up
		c.WantStates("old", "new")
	})
}

// TestRestoreEntriesThatDoNotFit have no effect, and get the same error on every node.
func TestRestoreEntriesThatDoNotFit(t *testing.T) { synctest.Test(t, testRestoreEntriesThatDoNotFit) }

func testRestoreEntriesThatDoNotFit(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("old")
	leader := c.Leader()
	// The loop would give up what no call brings.
	if err := leader.Inspect(t.Context(), func(*engine.View) {
		for _, token := range []snapshots.Token{{1}, {2}} {
			if _, err := leader.Snapshots().BeginRestore(token); err != nil {
				t.Error(err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	propose := func(e snapshots.Entry) error {
		return leader.SubmitRestore(t.Context(), e)
	}
	one, two := snapshots.Token{1}, snapshots.Token{2}
	for n, step := range []struct {
		entry snapshots.Entry
		want  error
	}{
		{snapshots.Entry{Step: snapshots.StepPart, Token: one, Bytes: []byte("x")}, engine.ErrRestoreGivenUp},
		{snapshots.Entry{Step: snapshots.StepBegin, Token: one}, nil},
		{snapshots.Entry{Step: snapshots.StepPart, Token: one, Bytes: []byte("x")}, nil},
		{snapshots.Entry{Step: snapshots.StepPart, Token: one, Part: 2, Bytes: []byte("x")}, engine.ErrRestoreGivenUp},
		{snapshots.Entry{Step: snapshots.StepPart, Token: one, Part: 1, Bytes: []byte("x")}, engine.ErrRestoreGivenUp},
		{snapshots.Entry{Step: snapshots.StepBegin, Token: one}, nil},
		{snapshots.Entry{Step: snapshots.StepEnd, Token: one, Size: 1}, engine.ErrRestoreMismatch},
		{snapshots.Entry{Step: snapshots.StepBegin, Token: one}, nil},
		{snapshots.Entry{Step: snapshots.StepEnd, Token: one}, engine.ErrRestoreMismatch}, // the hash of nothing is not zero
		{snapshots.Entry{Step: snapshots.StepBegin, Token: one}, nil},
		{snapshots.Entry{Step: snapshots.StepBegin, Token: two}, nil}, // ends the one before
		{snapshots.Entry{Step: snapshots.StepPart, Token: one, Bytes: []byte("x")}, engine.ErrRestoreGivenUp},
		{snapshots.Entry{Step: snapshots.StepDrop, Token: one}, engine.ErrRestoreGivenUp},
		{snapshots.Entry{Step: snapshots.StepDrop, Token: two}, nil},
		{snapshots.Entry{Step: snapshots.StepEnd, Token: two}, engine.ErrRestoreGivenUp},
	} {
		if err := propose(step.entry); !errors.Is(err, step.want) || (err == nil) != (step.want == nil) {
			t.Fatalf("step %d: %v, want %v", n, err, step.want)
		}
	}
	c.WantStates("old")
}

// TestIntervalDuringARestore: the loop must not wake repeatedly for a snapshot that can't be taken.
func TestIntervalDuringARestore(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAloneIn(t, t.TempDir(), &testbed.Blob{}, func(c *engine.Config) { c.Snapshot.Interval = time.Millisecond })
	testbed.Put(t, r, []byte("x"))
	more, source := make(chan struct{}), make(chan struct{})
	restored := make(chan error, 1)
	go func() {
		_, err := r.Restore(t.Context(), io.MultiReader(bytes.NewReader(make([]byte, 512<<10)), testbed.ReaderFunc(func([]byte) (int, error) {
			close(source)
			<-more
			return 0, io.EOF
		})))
		restored <- err
	}()
	<-source
	testbed.Until(t, "the loop to know that a state comes", func() bool {
		var collects bool
		var at consensus.Instant
		_ = r.Inspect(t.Context(), func(*engine.View) { collects, at = r.Snapshots().State().Collecting, r.Snapshots().Deadline() })
		if collects && at != consensus.Never {
			t.Errorf("deadline %v", at)
		}
		return collects
	})
	close(more)
	if err := <-restored; err != nil {
		t.Error(err)
	}
	testbed.Until(t, "a snapshot behind it", func() bool { return r.Metrics().Snapshots.Newest.Index == r.Metrics().Applied })
}
