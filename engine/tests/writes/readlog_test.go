package writes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestReadLogReturnsWhatIsCommitted(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.RecentBytesMax, cfg.SegmentBytes = 1<<10, 16<<10
		}
		c := testbed.Start(t, o)
		for n := range 50 {
			c.Propose(fmt.Sprint(n, strings.Repeat(".", 100)))
		}
		c.Agree(50)
		for id, node := range c.Nodes {
			entries, err := testbed.ReadAll(t.Context(), node, 1, 0)
			if err != nil {
				t.Fatalf("node %d: %v", id, err)
			}
			var datas []string
			for i, e := range entries {
				if e.ID.Index != codec.Index(i+1) {
					t.Fatalf("node %d: entry %d is %v", id, i+1, e.ID)
				}
				if e.Kind == codec.EntryNormal {
					datas = append(datas, string(e.Data))
				}
			}
			if want := c.Machines[id].Datas; !slices.Equal(datas, want) {
				t.Fatalf("node %d: the log holds %d normal entries, %d others were applied", id, len(datas), len(want))
			}
			if part, err := testbed.ReadAll(t.Context(), node, 7, 9); err != nil || len(part) != 3 || part[0].ID != entries[6].ID || part[2].ID != entries[8].ID {
				t.Fatalf("node %d: entries 7 to 9: %v, %v", id, part, err)
			}
			last := entries[len(entries)-1].ID.Index
			if past, err := testbed.ReadAll(t.Context(), node, last, last+100); err != nil || len(past) != 1 {
				t.Fatalf("node %d: entries from the last one on: %v, %v", id, past, err)
			}
			if past, err := testbed.ReadAll(t.Context(), node, last+1, 0); err != nil || len(past) != 0 {
				t.Fatalf("node %d: entries behind the last one: %v, %v", id, past, err)
			}
		}
	})
}

// TestReadLogLeavesOutWhatIsNotCommitted: an uncommitted entry needs a leader without followers,
// since a batch in one frame is committed as a whole.
func TestReadLogLeavesOutWhatIsNotCommitted(t *testing.T) {
	testbed.Watched(t, testReadLogLeavesOutWhatIsNotCommitted)
}

func testReadLogLeavesOutWhatIsNotCommitted(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("committed")
	c.Agree(1)
	leader := c.Leader()
	c.Net.Partition([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
	before := leader.Metrics().Last.Index
	lost := make(chan error, 1)
	if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("alone")}, func(_ engine.Result, err error) { lost <- err }); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the leader to append it", func() bool { return leader.Metrics().Last.Index == before+1 })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if entries, err := testbed.ReadAll(ctx, leader, 1, before+1); err == nil || len(entries) > 0 {
		t.Errorf("up to the uncommitted entry: %d entries, %v", len(entries), err)
	}
	entries, err := testbed.ReadAll(t.Context(), leader, 1, leader.Metrics().Commit)
	if err != nil || len(entries) != int(before) {
		t.Fatalf("%d entries, %v; %d are committed", len(entries), err, before)
	}
	c.Net.HealAll()
	<-lost // with a result, or unknown where the leader changed
}

func TestReadLogRefuses(t *testing.T) { testbed.Virtually(t, testReadLogRefuses) }

func testReadLogRefuses(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) { cfg.Witness = cfg.NodeID == 3 }})
	c.Propose("x")
	leader := c.Leader()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, bad := range []struct {
		ctx      context.Context
		node     *engine.Raft
		from, to codec.Index
		want     string
	}{
		{t.Context(), leader, 0, 5, "entries 0 to 5, want a first index of 1 or more"},
		{t.Context(), leader, 7, 5, "entries 7 to 5, want"},
		{t.Context(), c.Nodes[3], 1, 0, "witness"},
		{cancelled, leader, 1, 0, context.Canceled.Error()},
	} {
		if _, err := testbed.ReadAll(bad.ctx, bad.node, bad.from, bad.to); err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("ReadLog(%d, %d) ends with %v, want %q", bad.from, bad.to, err, bad.want)
		}
	}
	stopped := c.Nodes[2]
	c.Close(2)
	if _, err := testbed.ReadAll(t.Context(), stopped, 1, 0); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("a closed node's ReadLog ends with %v, want %v", err, engine.ErrStopped)
	}
	for range leader.ReadLog(t.Context(), 1, 0) {
		break // a caller may have enough
	}
}

// TestReadLogWithinAFrame: entries of one batch are read one by one.
func TestReadLogWithinAFrame(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	results, err := r.ProposeBatch(t.Context(), [][]byte{[]byte("a"), []byte("b"), []byte("c"), []byte("d")})
	if err != nil {
		t.Fatal(err)
	}
	entries, err := testbed.ReadAll(t.Context(), r, results[1].LogID.Index, results[2].LogID.Index)
	if err != nil || len(entries) != 2 || string(entries[0].Data) != "b" || string(entries[1].Data) != "c" || entries[1].ID != results[2].LogID {
		t.Errorf("%v, %v; want the two in the middle", entries, err)
	}
	for range r.ReadLog(t.Context(), results[0].LogID.Index, 0) {
		break // and nothing is left behind
	}
}
