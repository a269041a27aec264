package hosts

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// failGroup makes a host's state machine of a group fail, and waits until that member has stopped.
func failGroup(h *testbed.HostCluster, at int, group engine.GroupID) {
	h.T.Helper()
	sm := h.Machines[at][group]
	sm.Mu.Lock()
	sm.Fail = errors.New("broken")
	sm.Mu.Unlock()
	h.Write((at+1)%3, group, "which it can't apply")
	select {
	case <-h.Rafts[at][group].Done():
	case <-h.Context().Done():
		h.T.Fatal("the member with the broken state machine goes on")
	}
}

// awaitedContext closes awaited once a call waits for its end.
type awaitedContext struct {
	context.Context
	once    sync.Once
	awaited chan struct{}
}

func (c *awaitedContext) Done() <-chan struct{} {
	c.once.Do(func() { close(c.awaited) })
	return c.Context.Done()
}

// TestRemoveStoppedGroup: a member that stopped by itself is removed without its state machine,
// once it has left the group.
func TestRemoveStoppedGroup(t *testing.T) { testbed.Virtually(t, testRemoveStoppedGroup) }

func testRemoveStoppedGroup(t *testing.T) {
	h := testbed.StartHosts(t, 1, 2)
	h.Initialize(1, 2)
	h.Write(0, 2, "a")
	h.Machines[1][2].Await(t, 1)
	failGroup(h, 1, 2)
	var refused *engine.ArgumentError
	if err := h.Hosts[1].Remove(h.Context(), 2); !errors.As(err, &refused) || !strings.Contains(err.Error(), "group 2, of which this host is a member") {
		t.Fatalf("remove a member: %v, want an ArgumentError", err)
	}
	h.OpenGroup(1, 2) // which the attempt did not harm
	h.Write(1, 2, "b")
	if got, want := h.Machines[1][2].Await(t, 3), h.Machines[0][2].Await(t, 3); got != want {
		t.Errorf("after the attempt it has the state %d, want %d", got, want)
	}
	if err := h.Rafts[1][2].Close(); err != nil {
		t.Fatal(err)
	}
	leader, err := h.Rafts[0][2].WaitLeader(h.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Rafts[leader.ID-1][2].ChangeMembership(h.Context(), engine.Remove(2)); err != nil {
		t.Fatal(err)
	}
	if err := h.Hosts[1].Remove(h.Context(), 2); err != nil {
		t.Fatal(err)
	}
	if got, want := h.Hosts[1].Groups(), []engine.GroupStatus{{Group: 1, Open: true}, {Group: 2, Removed: true}}; !slices.Equal(got, want) {
		t.Errorf("groups %+v, want %+v", got, want)
	}
	for _, group := range []engine.GroupID{2, 9} {
		if err := h.Hosts[1].Remove(h.Context(), group); !errors.As(err, &refused) || !strings.Contains(err.Error(), "which this host does not have") {
			t.Errorf("remove group %d: %v, want an ArgumentError", group, err)
		}
	}
	h.OpenGroup(1, 2)
	h.Join(0, 1, 2)
	h.Write(1, 2, "c")
	if got, want := h.Machines[1][2].Await(t, 4), h.Machines[0][2].Await(t, 4); got != want {
		t.Errorf("after its return it has the state %d, want %d", got, want)
	}
}

// TestRemoveStoppedGroupAlone: no other host says whether this one was removed, until ctx ends or
// the host closes.
func TestRemoveStoppedGroupAlone(t *testing.T) { testbed.Virtually(t, testRemoveStoppedGroupAlone) }

func testRemoveStoppedGroupAlone(t *testing.T) {
	h := testbed.StartHosts(t, 1)
	h.Initialize(1)
	h.Write(0, 1, "a")
	h.Machines[1][1].Await(t, 1)
	failGroup(h, 1, 1)
	for _, i := range []int{0, 2} {
		if err := h.Hosts[i].Close(); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	testbed.Until(t, "the last packets of the others to be read", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		err = h.Hosts[1].Remove(soon, 1)
		return !errors.As(err, new(*engine.ArgumentError)) // it has heard a leader
	})
	if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "group 1") {
		t.Errorf("without the others: %v, want the context's error", err)
	}
	removed, waits := make(chan error), &awaitedContext{Context: t.Context(), awaited: make(chan struct{})}
	go func() { removed <- h.Hosts[1].Remove(waits, 1) }()
	testbed.Within(t, "the removal, before it waits", waits.awaited)
	if err := h.Hosts[1].Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-removed; !errors.Is(err, engine.ErrStopped) {
		t.Errorf("the host closes meanwhile: %v", err)
	}
}

// TestRemoveClosedGroup, whatever its state machine kept beside the log.
func TestRemoveClosedGroup(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		cfg := engine.Config{NodeID: 1, ClusterID: "hosts", Dir: t.TempDir(), Listen: "127.0.0.1:0"}
		h, err := engine.OpenHost(engine.HostConfig{Config: testbed.PlaceAlone(t, cfg)})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		for group, sm := range map[engine.GroupID]engine.StateMachine{
			1: testbed.NewRegister(), 2: &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}, 3: testbed.NewDiskRegister(&testbed.RegisterDisk{}),
		} {
			r, err := h.Open(group, engine.GroupConfig{}, sm)
			if err != nil {
				t.Fatal(err)
			}
			if err := r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: h.Addr()})); err != nil {
				t.Fatal(err)
			}
			if _, err := r.WaitLeader(t.Context()); err != nil {
				t.Fatal(err)
			}
			for range 3 {
				if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
					t.Fatal(err)
				}
			}
			if _, can := sm.(engine.Snapshotter); can {
				at, err := r.Trigger().Snapshot(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if err := r.Trigger().Purge(t.Context(), at.Index); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
			if err := h.Remove(t.Context(), group); err != nil {
				t.Errorf("remove group %d with a %T: %v", group, sm, err)
			}
		}
		if got, want := h.Groups(), []engine.GroupStatus{{Group: 1, Removed: true}, {Group: 2, Removed: true}, {Group: 3, Removed: true}}; !slices.Equal(got, want) {
			t.Errorf("groups %+v, want %+v", got, want)
		}
	})
}

// TestRemoveClosedWitness: GroupConfig made it one, which the host does not remember.
func TestRemoveClosedWitness(t *testing.T) { testbed.Virtually(t, testRemoveClosedWitness) }

func testRemoveClosedWitness(t *testing.T) {
	h := testbed.StartHosts(t)
	members := h.Members.Clone()
	members.Nodes[2].Witness = true
	for i := range h.Hosts[:2] {
		h.OpenGroup(i, 5)
	}
	witness, err := h.Hosts[2].Open(5, engine.GroupConfig{Witness: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Rafts[0][5].Initialize(h.Context(), members); err != nil {
		t.Fatal(err)
	}
	h.Write(0, 5, "a")
	if _, err := witness.WaitLeader(h.Context()); err != nil {
		t.Fatal(err)
	}
	if err := witness.Close(); err != nil {
		t.Fatal(err)
	}
	leader, err := h.Rafts[0][5].WaitLeader(h.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Rafts[leader.ID-1][5].ChangeMembership(h.Context(), engine.Remove(3)); err != nil {
		t.Fatal(err)
	}
	if err := h.Hosts[2].Remove(h.Context(), 5); err != nil {
		t.Fatal(err)
	}
}

// TestRemoveRightAfterTheChange: the host waits for the news that it has left the group.
func TestRemoveRightAfterTheChange(t *testing.T) {
	testbed.Virtually(t, testRemoveRightAfterTheChange)
}

func testRemoveRightAfterTheChange(t *testing.T) {
	h := testbed.StartHosts(t, 1)
	h.Initialize(1)
	for _, leads := range []bool{false, true} {
		h.Write(0, 1, "x")
		leader, err := h.Rafts[0][1].WaitLeader(h.Context())
		if err != nil {
			t.Fatal(err)
		}
		leaver := int(leader.ID % 3)
		if leads {
			leaver = int(leader.ID - 1)
		}
		if _, err := h.Rafts[leaver][1].Wait(h.Context(), engine.When("its membership", func(m engine.Metrics) bool { return m.Commit > 0 })); err != nil {
			t.Fatal(err)
		}
		if err := h.Hosts[leaver].Remove(h.Context(), 1); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("as a member: %v, want an ArgumentError", err)
		}
		if _, err := h.Rafts[leader.ID-1][1].ChangeMembership(h.Context(), engine.Remove(engine.NodeID(leaver+1))); err != nil {
			t.Fatal(err)
		}
		if err := h.Hosts[leaver].Remove(h.Context(), 1); err != nil {
			t.Errorf("right after it was removed, leads=%v: %v", leads, err)
		}
		if !leads {
			h.OpenGroup(leaver, 1)
			h.Join(int(leader.ID-1), leaver, 1)
		}
	}
}

// TestRemoveGroupThatAllHaveLeft while this host was down: those that it knows as members have
// deleted the group, and say so.
func TestRemoveGroupThatAllHaveLeft(t *testing.T) {
	testbed.Virtually(t, testRemoveGroupThatAllHaveLeft)
}

func testRemoveGroupThatAllHaveLeft(t *testing.T) {
	h := testbed.StartHostsWith(t, testbed.LongTimeouts, 1, 2)
	h.Initialize(1, 2)
	h.Write(0, 2, "x")
	h.Machines[2][2].Await(t, 1)
	if err := h.Hosts[2].Close(); err != nil {
		t.Fatal(err)
	}
	for _, edits := range [][]engine.Change{{engine.Remove(3)}, {engine.Remove(2)}} {
		leader, err := h.Rafts[0][2].WaitLeader(h.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := h.Rafts[leader.ID-1][2].ChangeMembership(h.Context(), edits...); err != nil {
			t.Fatal(err)
		}
	}
	// The last member may delete the group, too. It goes last, since host 2 may still have to ask
	// it.
	for _, i := range []int{1, 0} {
		if err := h.Hosts[i].Remove(h.Context(), 2); err != nil {
			t.Fatal(err)
		}
	}
	h.Adjust = func(c *engine.Config) { // it asks after its election timeout
		c.ElectionTimeoutMin, c.ElectionTimeoutMax = 400*time.Millisecond, 800*time.Millisecond
	}
	h.Open(2, 1, 2)
	told, err := h.Rafts[2][2].Events(engine.EventRemoved)
	if err != nil {
		t.Fatal(err)
	}
	defer told.Close()
	if e, err := told.Next(h.Context()); err != nil || !e.(engine.Removed).LogID.IsZero() {
		t.Fatalf("%+v, %v, want a removal without a log ID", e, err)
	}
	if err := h.Hosts[2].Remove(h.Context(), 2); err != nil {
		t.Error(err)
	}
}

// TestLostGroupReturnsUnderANewNumber: a group that has lost its quorum for good goes on beside the
// others of its hosts, as [Host.Abandon] says.
func TestLostGroupReturnsUnderANewNumber(t *testing.T) {
	testbed.Virtually(t, testLostGroupReturnsUnderANewNumber)
}

func testLostGroupReturnsUnderANewNumber(t *testing.T) {
	h := testbed.StartHosts(t, 1)
	h.Initialize(1)
	begin := func(group engine.GroupID) (members [3]*engine.Raft, states [3]*testbed.Register, leads int) {
		for i := range members {
			sm, state := testbed.KeptMachine(1)
			r, err := h.Hosts[i].Open(group, engine.GroupConfig{}, sm)
			if err != nil {
				t.Fatal(err)
			}
			members[i], states[i] = r, state
		}
		if err := members[0].Initialize(h.Context(), h.Members); err != nil {
			t.Fatal(err)
		}
		leader, err := members[0].WaitLeader(h.Context())
		if err != nil {
			t.Fatal(err)
		}
		return members, states, int(leader.ID - 1)
	}
	old, _, leads := begin(2)
	written, err := old[leads].Propose(h.Context(), []byte("x"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := old[0].Wait(h.Context(), engine.AppliedAtLeast(written.LogID.Index)); err != nil {
		t.Fatal(err)
	}
	for _, host := range h.Hosts[1:] { // as if their disks had been lost
		if err := host.Abandon(2); err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(h.Dir, "export")
	if _, err := old[0].ExportStale(h.Context(), dir); err != nil {
		t.Fatal(err)
	}
	state, err := engine.OpenExport(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close()
	again, states, leads := begin(3)
	if _, err := again[leads].Restore(h.Context(), state); err != nil {
		t.Fatal(err)
	}
	if err := h.Hosts[0].Abandon(2); err != nil {
		t.Fatal(err)
	}
	if _, err := again[leads].Propose(h.Context(), []byte("y")); err != nil {
		t.Fatal(err)
	}
	states[leads].Mu.Lock()
	defer states[leads].Mu.Unlock()
	if got := states[leads].Datas; !slices.Equal(got, []string{"x", "y"}) {
		t.Errorf("the new group holds %q, want x and y", got)
	}
}
