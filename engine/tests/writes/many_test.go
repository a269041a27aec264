package writes

import (
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// coldCounter counts the frames that a node reads from its log.
type coldCounter struct {
	contract.Log
	reads atomic.Int64
}

type countedGroup struct {
	contract.GroupLog
	reads *atomic.Int64
}

func (c *coldCounter) Group(id codec.GroupID, flushed func(uint64, error)) (contract.GroupLog, codec.LogState, error) {
	g, state, err := c.Log.Group(id, flushed)
	return countedGroup{g, &c.reads}, state, err
}

func (g countedGroup) ReadFrame(index codec.Index, done func(codec.Frame, error)) {
	g.reads.Add(1)
	g.GroupLog.ReadFrame(index, done)
}

// writeMany writes a log for node 1: frames with one small entry each, after a membership of these
// nodes.
func writeMany(tb testing.TB, frames int, nodes ...codec.Node) wal.Config {
	tb.Helper()
	cfg := wal.Config{Dir: tb.TempDir(), ClusterID: "test", Node: 1, RecentBytesMax: 1 << 20}
	l := openWAL(tb, cfg)
	flushed := make(chan uint64, frames)
	g, _, err := l.Group(1, func(seq uint64, err error) { flushed <- seq })
	if err != nil {
		tb.Fatal(err)
	}
	leader, m := codec.LeaderID{Term: 1, Node: 1}, codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
	w := codec.LogWrite{HasVote: true, Vote: codec.Vote{Leader: leader, Committed: true}}
	meta, data := codec.FrameMeta{Group: 1, Count: 1, Kind: codec.EntryMembership}, codec.AppendMembership(nil, &m)
	for done := uint64(0); meta.First < codec.Index(frames); {
		meta.First++
		body := codec.AppendEntry(make([]byte, codec.FrameHeaderSize, codec.FrameHeaderSize+len(data)+4), data)
		if w.Frame, err = codec.SealFrame(body, meta, codec.CompressionNone); err != nil {
			tb.Fatal(err)
		}
		w.Seq, w.Commit = uint64(meta.First), meta.First-1
		g.Submit(&w)
		for w.Seq > done+10_000 {
			done = <-flushed
		}
		w.HasVote, meta.Leader, meta.Kind, data = false, leader, codec.EntryNormal, make([]byte, 32)
	}
	if err := l.Close(); err != nil {
		tb.Fatal(err)
	}
	return cfg
}

func openWAL(tb testing.TB, cfg wal.Config) *wal.Log {
	tb.Helper()
	l, err := wal.Open(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	return l
}

// TestManySmallFramesAreReadTogether: a log of single writes is read many frames at a time, for the
// state machine, for a new follower, and by ReadLog.
func TestManySmallFramesAreReadTogether(t *testing.T) {
	testbed.Virtually(t, testManySmallFramesAreReadTogether)
}

func testManySmallFramesAreReadTogether(t *testing.T) {
	const frames = 5_000
	cfg := writeMany(t, frames, codec.Node{ID: 1}, codec.Node{ID: 2})
	log, net := &coldCounter{Log: testbed.FileLog{Log: openWAL(t, cfg)}}, netio.NewNetwork()
	atMost := func(what string, want int64) {
		t.Helper()
		got := log.reads.Swap(0)
		if t.Logf("%s: %d reads", what, got); got > want {
			t.Errorf("%s: %d reads for %d frames, want at most %d", what, got, frames, want)
		}
	}
	var nodes []*engine.Raft
	var states []*testbed.Register
	for id, l := range []contract.Log{log, engine.MemoryLog()} {
		cfg := engine.Config{NodeID: codec.NodeID(id + 1), ClusterID: "test", Log: l, Transport: net.Transport(codec.NodeID(id+1), "test", l.Incarnation())}
		testbed.ShortTimeouts(&cfg)
		sm := testbed.NewRegister()
		r, err := engine.Open(cfg, sm)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close() })
		nodes, states = append(nodes, r), append(states, sm)
	}
	for _, sm := range states {
		testbed.Until(t, "all to be applied", func() bool { return sm.Len() >= frames-1 })
	}
	atMost("to the state machine and to a follower", 2*frames/100)
	entries, err := testbed.ReadAll(t.Context(), nodes[0], 1, frames)
	if err != nil || len(entries) != frames || entries[frames-1].ID.Index != frames {
		t.Fatalf("%d entries, %v", len(entries), err)
	}
	atMost("to who reads the log", frames/100)
}

// lastEntry is a state machine that only signals a certain entry.
type lastEntry struct {
	index codec.Index
	given chan struct{}
}

func (s lastEntry) Apply(entries []engine.Entry, _ []engine.Result) error {
	if entries[len(entries)-1].ID.Index == s.index {
		close(s.given)
	}
	return nil
}

// BenchmarkManyFrames opens a node with a million frames of one small entry, until all are applied,
// and reads that log.
func BenchmarkManyFrames(b *testing.B) {
	const frames = 1_000_000
	cfg := writeMany(b, frames, codec.Node{ID: 1})
	open := func(b *testing.B) *engine.Raft {
		log, sm := testbed.FileLog{Log: openWAL(b, cfg)}, lastEntry{frames, make(chan struct{})}
		r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())}, sm)
		if err != nil {
			b.Fatal(err)
		}
		<-sm.given
		return r
	}
	b.Run("open", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r := open(b)
			b.StopTimer()
			if err := r.Close(); err != nil {
				b.Fatal(err)
			}
			b.StartTimer()
		}
	})
	b.Run("read", func(b *testing.B) {
		r := open(b)
		defer r.Close()
		b.ReportAllocs()
		for b.Loop() {
			for _, err := range r.ReadLog(b.Context(), 1, 0) {
				if err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}
