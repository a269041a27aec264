package hashicorp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/wal"
)

// named is a cluster of real nodes without Config.Join, on modeled links. Its leader is "a".
type named struct {
	*site.Site
	t      *testing.T
	leader newNode
}

func withNamed(t *testing.T, test func(*testing.T, named)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := named{Site: site.New(t, site.Spec{RoundTrip: 10 * time.Millisecond}), t: t}
		node, _ := c.open("a", 1, t.TempDir())
		ctx, name := t.Context(), "a"
		self := engine.Node{ID: node.NodeID(), Address: node.Addr(), Data: name}
		err := node.Initialize(ctx, engine.NewMembership(self))
		check(t, err)
		until(t, func() error { return node.Ready(ctx) })
		c.leader = node
		test(t, c)
	})
}

// open starts a node on a machine, which gives it its address.
func (c named) open(name string, machine engine.NodeID, dir string) (newNode, JoinRequest) {
	m := c.Machine(machine)
	n := open(c.t, m.Plug(engine.Config{
		ClusterID: "store", Dir: dir, Listen: m.Address, MemberData: name, WALWrites: wal.WritesNoIOUring, SegmentBytes: 1 << 20,
	}))
	return n, JoinRequest{Name: name, ID: n.NodeID(), Address: n.Addr(), Voter: true}
}

func (c named) ask(r JoinRequest) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	return AddMember(ctx, c.leader.Raft, r)
}

func (c named) join(name string, machine engine.NodeID, dir string) (newNode, JoinRequest) {
	n, request := c.open(name, machine, dir)
	check(c.t, c.ask(request))
	return n, request
}

// await waits for members with these names. Those of learners are in brackets.
func (c named) await(want string) {
	c.t.Helper()
	until(c.t, func() error {
		m := c.leader.Membership()
		var names []string
		for _, n := range m.Nodes {
			if !m.IsVoter(n.ID) {
				n.Data = "(" + n.Data + ")"
			}
			names = append(names, n.Data)
		}
		slices.Sort(names)
		if got := strings.Join(names, " "); got != want || !m.Committed || m.Transient {
			return fmt.Errorf("the members are %s, want %s", got, want)
		}
		return nil
	})
}

func TestCopyOutlastsTheRequest(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		for i := range 40 {
			_, _, err := c.leader.machine.Propose(t.Context(), c.leader.Raft, fmt.Appendf(nil, "%d=%050000d", i, 0))
			check(t, err)
		}
		c.Machine(2).Link.Set(time.Millisecond, 100_000)
		began := time.Now()
		_, request := c.join("b", 2, t.TempDir())
		check(t, c.ask(request))
		c.await("(b) a")
		c.await("a b")
		if took := time.Since(began); took < 15*time.Second {
			t.Errorf("it votes after %v, before it can have the state", took)
		}
	})
}

func TestNodesAskAtOnceAndTwice(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		var asking sync.WaitGroup
		for i, name := range []string{"b", "c", "d", "e"} {
			_, request := c.open(name, engine.NodeID(2+i), t.TempDir())
			request.Voter = name != "e"
			for range 2 {
				asking.Go(func() {
					for range 20 { // also while it is being promoted
						if err := c.ask(request); err != nil {
							t.Error(err)
						}
					}
				})
			}
		}
		asking.Wait()
		c.await("(e) a b c d")
	})
}

func TestMemberAsksWithANewAddress(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		dir := t.TempDir()
		old, _ := c.join("b", 2, dir)
		c.join("c", 3, t.TempDir())
		c.await("a b c")
		check(t, old.Close())
		moved, request := c.open("b", 4, dir)
		request.Voter = false
		check(t, c.ask(request))
		m := c.leader.Membership()
		if n, _ := m.Node(old.NodeID()); n.Address != c.Machine(4).Address || !m.IsVoter(moved.NodeID()) {
			t.Errorf("got %+v, want the same voter at its new address", m)
		}
		until(t, func() error { return moved.Ready(t.Context()) })
	})
}

func TestNameReturnsWithAnEmptyDisk(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		lost, late := c.join("b", 2, t.TempDir())
		c.join("c", 3, t.TempDir())
		for _, machine := range []engine.NodeID{2, 4} { // at its address, and at another
			c.await("a b c")
			check(t, lost.Close())
			var request JoinRequest
			lost, request = c.open("b", machine, t.TempDir())
			request.Voter = machine == 2 // the name keeps its vote either way
			check(t, c.ask(request))
			until(t, func() error { return lost.Ready(t.Context()) })
		}
		c.await("a b c")
		for _, late.Name = range []string{"a", "b"} {
			if err := c.ask(late); !errors.Is(err, ErrNameInUse) {
				t.Errorf("another node asks as %q: got %v, want ErrNameInUse", late.Name, err)
			}
		}
		if m := c.leader.Membership(); !m.IsVoter(lost.NodeID()) {
			t.Errorf("got %+v, want the newest node as a voter", m)
		}
	})
}

func TestRemoveMember(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		follower, _ := c.join("b", 2, t.TempDir())
		dead, _ := c.join("c", 3, t.TempDir())
		c.await("a b c")
		check(t, dead.Close())
		until(t, func() error {
			if answers(c.leader.Metrics(), dead.NodeID()) {
				return errors.New("the closed node does not count as silent")
			}
			return nil
		})
		for _, name := range []string{"c", "c", "stranger"} {
			check(t, RemoveMember(t.Context(), c.leader.Raft, name))
		}
		if err := RemoveMember(t.Context(), follower.Raft, "stranger"); !errors.As(err, new(*engine.NotLeaderError)) {
			t.Errorf("on a follower: got %v, want a NotLeaderError", err)
		}
		renamed := JoinRequest{Name: "d", ID: follower.NodeID(), Address: follower.Addr()}
		for _, err := range []error{c.ask(renamed), RemoveMember(t.Context(), c.leader.Raft, ""), c.ask(JoinRequest{Name: "d"})} {
			if !errors.Is(err, engine.ErrMembership) {
				t.Errorf("an invalid request: got %v, want ErrMembership", err)
			}
		}
		c.await("a b")
	})
}

func TestReplicaKnowsItsLastContact(t *testing.T) {
	withNamed(t, func(t *testing.T, c named) {
		replica, request := c.open("b", 2, t.TempDir())
		request.Voter = false
		check(t, c.ask(request))
		until(t, func() error { return replica.Ready(t.Context()) })
		c.Machine(2).Link.Cut()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		<-ctx.Done()
		if age, ok := replica.SinceLeaderHeard(); !ok || age.Round(time.Second) != 2*time.Second {
			t.Errorf("got %v, %v; want 2 s", age, ok)
		}
	})
}

// The settings that the manual gives for the defaults of hashicorp/raft, whose threshold is 8,192
// entries.
func TestDefaultsCarriedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := site.New(t, site.Spec{})
		s.Adjust = func(cfg *engine.Config) { cfg.ElectionTimeoutMin = time.Second }
		node := s.Start(1)[0]
		for range 10 {
			_, err := node.ProposeBatch(t.Context(), make([][]byte, 8192))
			check(t, err)
		}
		synctest.Wait()
		if at := node.Metrics().Snapshot; !at.IsZero() {
			t.Errorf("it took a snapshot at %v, want none so soon", at)
		}
	})
}

func TestImportedLeaderHasItsAddress(t *testing.T) {
	old := t.TempDir()
	check(t, writeOldNode(old))
	synctest.Test(t, func(t *testing.T) {
		c, dir := named{Site: site.New(t, site.Spec{RoundTrip: time.Millisecond}), t: t}, t.TempDir()
		address := c.Machine(1).Address
		cfg := engine.Config{ClusterID: "store", Dir: dir, Listen: address, Insecure: true, WALWrites: wal.WritesNoIOUring}
		check(t, Import(cfg, stores, old))
		c.leader, _ = c.open("a", 1, dir)
		if leader, err := c.leader.WaitLeader(t.Context()); err != nil || leader.Address != address {
			t.Errorf("got %+v, %v; want the address %s", leader, err, address)
		}
		c.join("b", 2, t.TempDir())
		c.await("a b")
	})
}

func TestOwnAddress(t *testing.T) {
	for given, want := range map[[2]string]string{
		{"a:1", ""}: "a:1", {":1", "b:2"}: "b:2", {":1", "b:0"}: "b:1", {":1", ""}: "", {"0.0.0.0:1", ""}: "", {"a:0", ""}: "",
	} {
		if got := ownAddress(engine.Config{Listen: given[0], Advertise: given[1]}); got != want {
			t.Errorf("Listen and Advertise %q: got %q, want %q", given, got, want)
		}
	}
}
