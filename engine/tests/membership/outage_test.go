package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// The edits of a call are made again when a voter is staged.
func TestReplaceVotersIsMadeTwice(t *testing.T) { testbed.Watched(t, testReplaceVotersIsMadeTwice) }

func testReplaceVotersIsMadeTwice(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("x")
	leader := c.Leader()
	fourth := c.Add(4)
	gone := leader.NodeID()%3 + 1
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err := leader.ChangeMembership(ctx, engine.AddLearner(fourth), engine.ReplaceVoters(1, 2, 3, 4), engine.Remove(gone))
	if err != nil {
		t.Errorf("replace and remove with a new voter: %v", err)
	}
	t.Logf("%+v", leader.Membership().Configs)
}

// A node opened as a witness, initialized with a membership in which it is none, and the reverse.
func TestInitializeAsWhatItIsNot(t *testing.T) {
	t.Parallel()
	for _, witness := range []bool{true, false} {
		var sm engine.StateMachine = testbed.NewRegister()
		if witness {
			sm = nil
		}
		r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "t", Dir: t.TempDir(), Listen: "127.0.0.1:0", Witness: witness}, sm)
		if err != nil {
			t.Fatal(err)
		}
		err = r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Witness: !witness}, codec.Node{ID: 2}, codec.Node{ID: 3}))
		t.Logf("opened with Witness %v: %v", witness, err)
		if !errors.Is(err, engine.ErrMembership) {
			t.Errorf("want a refusal that changes nothing")
		}
		select {
		case <-r.Done():
			t.Errorf("the node is dead: %v", r.Err())
		default:
		}
		r.Close()
	}
}

// An address that no transport can dial.
func TestSetNodeWithoutItsAddress(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"", "no port"} {
		for _, self := range []bool{true, false} {
			testbed.RunVirtually(t, fmt.Sprintf("%q self=%v", address, self), func(t *testing.T) {
				c := testbed.Start(t, testbed.Options{Nodes: 2, TCP: true, Adjust: testbed.LongTimeouts})
				c.Propose("x")
				c.Agree(1)
				leader := c.Leader()
				id := leader.NodeID()
				if !self {
					id = 3 - id
				}
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				_, err := leader.ChangeMembership(ctx, engine.SetNode(codec.Node{ID: id, Address: address, Priority: 5}))
				t.Logf("SetNode: %v", err)
				if !errors.Is(err, engine.ErrMembership) {
					c.Propose("y") // a priority was set without repeating the address
				}
			})
		}
	}
}

// SetNode with another incarnation than the member's.
func TestSetNodeCantChangeTheIncarnation(t *testing.T) {
	testbed.Watched(t, testSetNodeCantChangeTheIncarnation)
}

func testSetNodeCantChangeTheIncarnation(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("x")
	c.Agree(1)
	leader := c.Leader()
	other := c.Node(leader.NodeID()%3 + 1)
	c.Change(engine.SetNode(other)) // writes the incarnations down
	other.Incarnation = codec.Incarnation{9, 9}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	_, err := leader.ChangeMembership(ctx, engine.SetNode(other))
	m := leader.Metrics()
	t.Logf("%v; role %v untrusted %d", err, m.Role, m.Untrusted)
	if err == nil {
		t.Error("a member's incarnation was changed while it is a member: its own disk is an impostor now")
	}
	third := 6 - leader.NodeID() - other.ID
	ctx, cancel = context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	c.Close(third)
	_, err = c.Nodes[leader.NodeID()].Propose(ctx, []byte("y"))
	t.Logf("a put with two of three nodes alive: %v", err)
	if err != nil {
		t.Error("two of three living nodes can't commit")
	}
}

// A nil Change.
func TestNilChangeIsRefused(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	if _, err := r.ChangeMembership(t.Context(), nil); !errors.Is(err, engine.ErrMembership) {
		t.Errorf("a nil change: %v, want one that wraps ErrMembership", err)
	}
}

// A member that lost its disk before any change of membership wrote incarnations down, and one that
// never met it.
func TestWipedNodeIsRefusedByOneThatNeverMetIt(t *testing.T) {
	testbed.Virtually(t, testWipedNodeIsRefusedByOneThatNeverMetIt)
}

func testWipedNodeIsRefusedByOneThatNeverMetIt(t *testing.T) {
	c := testbed.New(t, testbed.Options{})
	var members []codec.Node
	for id := codec.NodeID(1); id <= 3; id++ {
		members = append(members, c.Add(id))
	}
	// Node 3 was started once to get its address, and is down while the cluster begins.
	c.Close(3)
	if err := c.Nodes[1].Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, members...)); err != nil {
		t.Fatal(err)
	}
	c.Propose("a")
	c.Agree(1)
	c.Close(2) // node 3 comes for the first time while node 2 is away
	c.Open(3)
	c.Machines[3].Await(t, 1)
	c.AwaitMembership(3, "node 2's disk, without which it can't tell", func(m engine.EffectiveMembership) bool {
		n, _ := m.Node(2)
		return !n.Incarnation.IsZero()
	})
	c.Close(3)
	c.Open(2)
	c.Propose("b") // durable on 1 and 2
	c.Agree(2)
	c.Close(2)
	if err := os.RemoveAll(filepath.Join(c.Dir, "2")); err != nil {
		t.Fatal(err)
	}
	c.Close(1) // for a while, not for good
	c.Open(2)  // empty, under its old id: "refused by all"
	c.Open(3)
	deadline := time.Now().Add(5 * time.Second)
	for time.Now().Before(deadline) {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		r, err := c.Nodes[3].Propose(ctx, []byte("c"))
		cancel()
		if err == nil {
			t.Errorf("node 3 led with the vote of a node with an empty disk and committed %q at %v, where %q was acknowledged", "c", r.LogID, "b")
			c.Open(1)
			select {
			case <-c.Nodes[1].Done():
				t.Logf("node 1 comes back and stops: %v", c.Nodes[1].Err())
			case <-time.After(3 * time.Second):
				c.Machines[1].Mu.Lock()
				t.Logf("node 1 comes back with %v", c.Machines[1].Datas)
				c.Machines[1].Mu.Unlock()
			}
			return
		}
		pause, end := context.WithTimeout(t.Context(), 20*time.Millisecond)
		_, _ = c.Nodes[3].WaitLeader(pause) // only the wait counts
		end()
	}
}

// A change that waits for an unreachable node without a deadline, and Close.
func TestCloseWhileAVoterIsStaged(t *testing.T) {
	testbed.Virtually(t, testCloseWhileAVoterIsStaged)
}

func testCloseWhileAVoterIsStaged(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.LongTimeouts})
	c.Propose("x")
	leader := c.Leader()
	const callers = 8
	done := make(chan error, 3*callers)
	for n := range callers {
		go func() {
			_, err := leader.ChangeMembership(context.Background(), engine.AddVoter(codec.Node{ID: codec.NodeID(10 + n), Address: "127.0.0.1:1"}))
			done <- err
		}()
		go func() { done <- leader.WaitCaughtUp(context.Background(), codec.NodeID(10+n)) }()
		go func() { leader.Metrics(); done <- leader.Trigger().Heartbeat() }()
	}
	testbed.Until(t, "a node to be staged", func() bool { return len(leader.Membership().Nodes) > 3 })
	c.Close(leader.NodeID())
	for range 3 * callers {
		select {
		case err := <-done:
			t.Log(err)
		case <-time.After(5 * time.Second):
			t.Fatal("a call hangs after Close")
		}
	}
}

// The entry of the membership in force may be purged; it is committed all the same.
func TestChangeAfterItsMembershipWasPurged(t *testing.T) {
	testbed.Virtually(t, testChangeAfterItsMembershipWasPurged)
}

func testChangeAfterItsMembershipWasPurged(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	for n := range 20 {
		c.Propose(fmt.Sprint(n))
	}
	c.Agree(20)
	leader := c.Leader()
	before := leader.Membership().LogID
	c.Snapshot(leader.NodeID())
	testbed.Until(t, "the membership's entry to be purged", func() bool { return leader.Metrics().Snapshots.Purged.Index > before.Index })
	preferred := c.Node(leader.NodeID())
	preferred.Priority = 9
	if id, err := leader.ChangeMembership(t.Context(), engine.SetNode(preferred)); err != nil || id.Index <= before.Index {
		t.Errorf("a change after a purge: %v, %v", id, err)
	}
	if same, err := leader.ChangeMembership(t.Context(), engine.SetNode(preferred)); err != nil || same != leader.Membership().LogID {
		t.Errorf("a change that changes nothing: %v, %v", same, err)
	}
}
