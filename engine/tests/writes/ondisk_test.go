package writes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// TestOnDiskIsGivenOnlyWhatItLacks: after a restart, an on-disk state machine continues after its
// last stored entry.
func TestOnDiskIsGivenOnlyWhatItLacks(t *testing.T) {
	testbed.Virtually(t, testOnDiskIsGivenOnlyWhatItLacks)
}

func testOnDiskIsGivenOnlyWhatItLacks(t *testing.T) {
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 1})
	c := testbed.Start(t, o)
	for n := range 5 {
		c.Propose(fmt.Sprint("a", n))
	}
	if _, err := disks[1].Machine.Sync(); err != nil {
		t.Fatal(err)
	}
	c.Propose("behind the sync")
	c.Close(1)
	if n := len(disks[1].Datas); n != 5 {
		t.Fatalf("%d entries are durable, want 5", n)
	}
	c.Open(1)
	if r := c.Propose("c"); string(r.Data) != "7" {
		t.Errorf("it is the entry number %s, want 7", r.Data)
	}
	if got := strings.Join(c.Machines[1].Datas, " "); got != "a0 a1 a2 a3 a4 behind the sync c" {
		t.Errorf("the state is %q", got)
	}
}

// TestOnDiskWaitsForItsOwnLog: an entry that others have committed is not applied to an on-disk
// state machine before this node's log has it durably.
func TestOnDiskWaitsForItsOwnLog(t *testing.T) { testbed.Watched(t, testOnDiskWaitsForItsOwnLog) }

func testOnDiskWaitsForItsOwnLog(t *testing.T) {
	logs := map[codec.NodeID]*testbed.StallingLog{}
	o, _ := testbed.OnDisks(testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) {
		logs[cfg.NodeID] = &testbed.StallingLog{Log: engine.MemoryLog()}
		cfg.Log, cfg.Dir = logs[cfg.NodeID], ""
	}})
	c := testbed.Start(t, o)
	c.Propose("x")
	c.Agree(1)
	leader := c.Leader()
	logs[leader.NodeID()].Stall(true)
	answered := make(chan error, 1)
	if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(_ engine.Result, err error) { answered <- err }); err != nil {
		t.Fatal(err)
	}
	for _, id := range c.Others(leader.NodeID()) {
		c.Machines[id].Await(t, 2)
	}
	m := leader.Metrics()
	testbed.Until(t, "the leader to know the commit", func() bool { m = leader.Metrics(); return m.Commit == m.Last.Index })
	if m.Applied >= m.Commit || c.Machines[leader.NodeID()].Len() != 1 {
		t.Fatalf("applied %d of %d with the disk stalled at %v", m.Applied, m.Commit, m.Flushed)
	}
	logs[leader.NodeID()].Stall(false)
	if err := <-answered; err != nil {
		t.Fatal(err)
	}
	c.Agree(2)
}

func TestOnDiskThatIsAheadOfItsLog(t *testing.T) {
	t.Parallel()
	far := codec.LogID{Leader: codec.LeaderID{Term: 4, Node: 2}, Index: 900}
	for _, lie := range []error{nil, errors.New("unreadable")} {
		log := engine.MemoryLog()
		_, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())},
			testbed.NewDiskRegister(&testbed.RegisterDisk{IDs: []codec.LogID{far}, Datas: []string{"far"}, Lie: lie}))
		want := "it has applied entries up to T4-N2-900, but the log ends at T0-N0-0"
		if lie != nil {
			want = lie.Error()
		}
		var smErr *engine.StateMachineError
		if !errors.As(err, &smErr) || !strings.Contains(err.Error(), want) {
			t.Errorf("Open: %v, want %q", err, want)
		}
	}
}
