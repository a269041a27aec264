package snapshots

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// restorePart is how much of a state goes into one entry.
const restorePart = 512 << 10

func TestRestoreReplacesTheStateEverywhere(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.Still
		o, machines := testbed.Kept(o)
		c := testbed.Start(t, o)
		for n := range 10 {
			c.Propose(fmt.Sprint("old", n))
		}
		large := strings.Repeat("x", 3*restorePart+17)
		at, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new0", large)))
		if err != nil {
			t.Fatal(err)
		}
		if r := c.Propose("behind"); string(r.Data) != "3" || r.LogID.Index <= at.Index {
			t.Fatalf("entry %v behind the restore at %v is number %s, want 3", r.LogID, at, r.Data)
		}
		c.WantStates("new0", large, "behind")
		for id, n := range c.Nodes { // so that the state need not be collected again; who lagged has got one
			testbed.Until(t, fmt.Sprintf("node %d to hold a snapshot of it", id), func() bool { return n.Metrics().Snapshot.Index >= at.Index })
			if o.Memory {
				continue
			}
			c.Close(id)
		}
		if !o.Memory {
			for id := range c.Configs {
				c.Open(id)
			}
			c.Propose("after the restart")
			c.WantStates("new0", large, "behind", "after the restart")
			for id, sm := range machines {
				if sm.Restores != 1 {
					t.Errorf("node %d: %d states were restored after the restart, want the snapshot alone", id, sm.Restores)
				}
			}
		}
	})
}

// TestRestoreAmongWrites: writes before the restore are lost with the old state, and later ones
// remain.
func TestRestoreAmongWrites(t *testing.T) { testbed.Virtually(t, testRestoreAmongWrites) }

func testRestoreAmongWrites(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	leader := c.Leader()
	stop, load, begun := make(chan struct{}), make(chan []codec.Index, 1), make(chan struct{})
	go func() {
		var at []codec.Index
		defer func() { load <- at }()
		begins := sync.OnceFunc(func() { close(begun) })
		defer begins()
		for n := 0; ; n++ {
			select {
			case <-stop:
				return
			default:
			}
			r, err := leader.Propose(t.Context(), fmt.Append(nil, "put", n))
			if err != nil {
				t.Errorf("put %d: %v", n, err)
				return
			}
			if at = append(at, r.LogID.Index); len(at) == 10 {
				begins()
			}
		}
	}()
	<-begun
	var end codec.LogID
	for round := range 3 {
		var err error
		if end, err = leader.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, fmt.Sprint("restored", round), strings.Repeat("y", 2<<20)))); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	puts := <-load
	want := []string{"restored2", strings.Repeat("y", 2<<20)}
	for n, at := range puts {
		if at > end.Index {
			want = append(want, fmt.Sprint("put", n))
		}
	}
	c.WantStates(want...)
	if len(puts) < 10 || puts[0] > end.Index {
		t.Fatalf("%d puts, the first at %d: none stood before the restore at %v", len(puts), puts[0], end)
	}
}

// slowly returns a state in pieces and waits before each.
type slowly struct {
	state []byte
	more  chan int // how many more bytes may be read
	left  int
}

func (s *slowly) Read(p []byte) (int, error) {
	for s.left == 0 {
		n, ok := <-s.more
		if !ok {
			s.left = len(s.state)
			break
		}
		s.left = n
	}
	n := copy(p[:min(len(p), s.left)], s.state)
	if s.state, s.left = s.state[n:], s.left-n; n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// TestLeaderChangesDuringRestore: the state is unchanged, and the next leader can restore.
func TestLeaderChangesDuringRestore(t *testing.T) {
	testbed.Virtually(t, testLeaderChangesDuringRestore)
}

func testLeaderChangesDuringRestore(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	c.AwaitConnections()
	c.Propose("old")
	first := c.Leader()
	before := first.Metrics().Last.Index
	state := &slowly{state: testbed.ForeignState(t, strings.Repeat("z", 4*restorePart)), more: make(chan int)}
	ended := make(chan error, 1)
	go func() {
		_, err := first.Restore(t.Context(), state)
		ended <- err
	}()
	state.more <- restorePart
	state.more <- restorePart
	testbed.Until(t, "the beginning and a part to be applied", func() bool {
		m := first.Metrics()
		return m.Last.Index >= before+2 && m.Applied == m.Last.Index
	})
	if err := first.TransferLeadership(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	close(state.more)
	err := <-ended
	var notLeader *engine.NotLeaderError
	if !errors.As(err, &notLeader) && !errors.As(err, new(*engine.LeadershipError)) || !errors.Is(err, engine.ErrRestoreGivenUp) {
		t.Fatalf("the restore ends with %v, want that this node does not lead any more", err)
	}
	c.Propose("kept")
	c.WantStates("old", "kept")
	for id := range c.Nodes { // the beginning that has no end holds up no snapshot
		c.Snapshot(id)
	}
	if _, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil {
		t.Fatal(err)
	}
	c.WantStates("new")
}

// TestRestoreThatIsLeftAlone: after a canceled call or a failed reader nothing remains, and
// snapshots continue.
func TestRestoreThatIsLeftAlone(t *testing.T) { testbed.Virtually(t, testRestoreThatIsLeftAlone) }

func testRestoreThatIsLeftAlone(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("old")
	broken := errors.New("tape torn")
	_, err := c.Nodes[1].Restore(t.Context(), io.MultiReader(bytes.NewReader(make([]byte, restorePart+5)), errorReader{broken}))
	if !errors.Is(err, broken) {
		t.Fatalf("a broken reader: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	state := &slowly{state: testbed.ForeignState(t, strings.Repeat("z", 4*restorePart)), more: make(chan int)}
	ended := make(chan error, 1)
	go func() {
		_, err := c.Nodes[1].Restore(ctx, state)
		ended <- err
	}()
	state.more <- restorePart
	at := make(chan error, 1)
	waits, stopWaiting := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer stopWaiting()
	go func() {
		_, err := c.Nodes[1].Trigger().Snapshot(waits)
		at <- err
	}()
	if err := <-at; !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a snapshot while a state comes: %v, want that it waits", err)
	}
	cancel()
	close(state.more)
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("the restore ends with %v, want %v", err, context.Canceled)
	}
	c.Snapshot(1)
	c.Propose("kept")
	c.WantStates("old", "kept")
	if _, err := os.Stat(filepath.Join(c.Dir, "1", "snapshots", "1", snapshots.SpoolName)); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the parts are left: %v", err)
	}
}

type errorReader struct{ err error }

func (e errorReader) Read([]byte) (int, error) { return 0, e.err }

func TestRestoreRefusals(t *testing.T) { testbed.Watched(t, testRestoreRefusals) }

func testRestoreRefusals(t *testing.T) {
	plain := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := plain.Leader()
	follower := plain.Nodes[plain.Others(leader.NodeID())[0]]
	var notLeader *engine.NotLeaderError
	if _, err := follower.Restore(t.Context(), bytes.NewReader(nil)); !errors.As(err, &notLeader) {
		t.Errorf("on a follower: %v", err)
	}
	if _, err := leader.Restore(t.Context(), bytes.NewReader(nil)); !errors.Is(err, engine.ErrNotSnapshotter) {
		t.Errorf("without a Snapshotter: %v", err)
	}
	o, _ := testbed.OnDisks(testbed.Options{Nodes: 1, Memory: true, Adjust: testbed.ManualSnapshots})
	disk := testbed.Start(t, o)
	if _, err := disk.Nodes[1].Restore(t.Context(), bytes.NewReader(nil)); !errors.Is(err, engine.ErrNotAdopter) {
		t.Errorf("without an Adopter: %v", err)
	}
}

// TestRestoreNeedsRoomForItsParts: with a tiny ProposalBytesMax, their headers don't fit.
func TestRestoreNeedsRoomForItsParts(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, func(cfg *engine.Config) { cfg.ProposalBytesMax = snapshots.PartOverhead })
	_, err := r.Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new")))
	if !errors.Is(err, engine.ErrTooLarge) || engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("%v, want ErrTooLarge", err)
	}
}
