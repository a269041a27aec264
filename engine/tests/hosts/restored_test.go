package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// TestRestoredHost is told in group 1 only. It must withhold its vote in group 2, which is open, in
// group 3, which opens after a restart, and in group 4, which its copy lacks. Group 5 is new, and
// forms while a host is down.
func TestRestoredHost(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h := testbed.StartHostsWith(t, func(c *engine.Config) {
			c.ElectionTimeoutMin, c.ElectionTimeoutMax = 300*time.Millisecond, 600*time.Millisecond
		}, 1, 2, 3)
		must := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		awaitReady := func(groups ...engine.GroupID) {
			t.Helper()
			for _, group := range groups {
				testbed.Until(t, fmt.Sprint("group ", group, " to be ready"), func() bool { return h.Rafts[1][group].Ready(h.Context()) == nil })
			}
		}
		awaitFloor := func(groups ...engine.GroupID) {
			t.Helper()
			for _, group := range groups {
				testbed.Until(t, fmt.Sprint("a floor in group ", group), func() bool {
					floor, below := h.Rafts[1][group].Floor()
					return below && floor.Entry.IsZero()
				})
			}
		}
		h.Initialize(1, 2, 3)
		awaitReady(1, 2, 3)
		dir, older := filepath.Join(h.Dir, "2"), filepath.Join(h.Dir, "older")
		must(h.Hosts[2].Close(), h.Hosts[1].Close(), os.CopyFS(older, os.DirFS(dir)))
		h.Open(1, 1, 2, 3, 4)
		h.OpenGroup(0, 4)
		h.Initialize(4)
		awaitReady(1, 2, 3, 4)
		must(h.Hosts[1].Close(), h.Hosts[0].Close(), os.RemoveAll(dir), os.Rename(older, dir))

		h.Open(0, 1)
		h.Open(1, 2, 1)
		awaitFloor(1, 2)
		h.Open(2, 1)
		awaitReady(1)
		// This group has no membership, so its floor goes once both peers have named their groups.
		h.OpenGroup(1, 6)
		testbed.Until(t, "the peers' highest groups", func() bool {
			err := h.Rafts[1][6].Ready(h.Context())
			_, below := h.Rafts[1][6].Floor()
			return errors.Is(err, engine.ErrNotMember) && !below
		})

		must(h.Hosts[0].Close(), h.Hosts[1].Close())
		h.Open(1, 2, 3, 4, 5)
		for group := engine.GroupID(2); group <= 5; group++ {
			h.OpenGroup(2, group)
		}
		must(h.Rafts[1][4].Initialize(h.Context(), h.Members), h.Rafts[2][5].Initialize(h.Context(), h.Members))
		awaitReady(5)
		awaitFloor(2, 3, 4)

		h.Open(0, 2, 3, 4)
		awaitReady(2, 3, 4)
	})
}

// TestNewGroupAfterRestoreAndReplacement creates groups while a voter is down. Host 2 was restored,
// and the third host was replaced, so one node that host 2 knows may never have named its highest
// group.
func TestNewGroupAfterRestoreAndReplacement(t *testing.T) {
	for _, first := range []string{"restore", "replacement"} {
		t.Run(first+" first", func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				testNewGroupAfter(t, first, func() { time.Sleep(10 * time.Second) })
			})
		})
	}
}

// testNewGroupAfter calls idle to let many election timeouts pass.
func testNewGroupAfter(t *testing.T, first string, idle func()) {
	const old, lower, higher = 5, 4, 6
	h := testbed.StartHosts(t, old)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	settle := func() {
		t.Helper()
		idle()
		for i := range h.Hosts {
			testbed.Until(t, "the old group", func() bool { return h.Rafts[i][old].Ready(h.Context()) == nil })
		}
	}
	restore := func() {
		dir, older := filepath.Join(h.Dir, "2"), filepath.Join(h.Dir, "older")
		must(h.Hosts[1].Close(), os.CopyFS(older, os.DirFS(dir)))
		h.Open(1, old)
		settle()
		must(h.Hosts[1].Close(), os.RemoveAll(dir), os.Rename(older, dir))
		h.Open(1, old)
		settle()
	}
	replace := func() {
		must(h.Hosts[2].Close())
		successor := engine.Node{ID: 4, Address: loopback.Address(t)}
		h.Members = engine.NewMembership(h.Members.Nodes[0], h.Members.Nodes[1], successor)
		h.Open(2, old)
		_, err := h.Rafts[0][old].ChangeMembership(h.Context(), engine.AddVoter(successor), engine.Remove(3))
		must(err)
		settle()
	}
	h.Initialize(old)
	settle()
	if first == "restore" {
		restore()
		replace()
	} else {
		replace()
		restore()
	}

	must(h.Hosts[2].Close())
	for _, group := range []engine.GroupID{lower, higher} {
		h.OpenGroup(0, group)
		h.OpenGroup(1, group)
	}
	must(h.Rafts[1][higher].Initialize(h.Context(), h.Members))
	h.Initialize(lower, higher)
	h.Write(0, higher, "while a voter is down")

	// The other hosts may have had a group with a lower ID, so the restored one waits and says why.
	idle()
	err := h.Rafts[1][lower].Ready(h.Context())
	if err == nil || !strings.Contains(err.Error(), "may have formed the group with nodes") || !strings.Contains(err.Error(), "call Initialize") {
		t.Fatalf("got %v, want the cause and the way out", err)
	}
	h.Open(2, old, lower)
	h.Write(1, lower, "with all voters")
}

// TestRestoredOnlyVoter is told in group 1. In its copy, the other hosts are learners of groups 2
// and 3. In group 2 they have become voters since, and host 3 must not be elected without a write
// that only host 2 still has. Groups 3 and 4 have kept their one voter, and need no other host.
func TestRestoredOnlyVoter(t *testing.T) { testbed.Virtually(t, testRestoredOnlyVoter) }

func testRestoredOnlyVoter(t *testing.T) {
	h := testbed.StartHosts(t, 1, 2, 3, 4)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	change := func(group engine.GroupID, changes ...engine.Change) {
		t.Helper()
		h.Write(0, group, "before a change")
		_, err := h.Rafts[0][group].ChangeMembership(h.Context(), changes...)
		must(err)
		for i := range h.Hosts {
			testbed.Until(t, "the change to spread", func() bool { return h.Rafts[i][group].Ready(h.Context()) == nil })
		}
	}
	nodes := h.Members.Nodes
	h.Initialize(1)
	for group := engine.GroupID(2); group <= 4; group++ {
		must(h.Rafts[0][group].Initialize(h.Context(), engine.NewMembership(nodes[0])))
	}
	change(2, engine.AddLearner(nodes[1]), engine.AddLearner(nodes[2]))
	change(3, engine.AddLearner(nodes[1]), engine.AddLearner(nodes[2]))
	dir, older := filepath.Join(h.Dir, "1"), filepath.Join(h.Dir, "older")
	must(h.Hosts[0].Close(), os.CopyFS(older, os.DirFS(dir)))
	h.Open(0, 1, 2, 3)
	change(2, engine.Promote(2), engine.Promote(3))
	must(h.Rafts[2][2].Close())
	h.Write(0, 2, "acknowledged")
	want := h.Machines[1][2].Await(t, 3)
	must(h.Hosts[1].Close(), h.Hosts[0].Close(), os.RemoveAll(dir), os.Rename(older, dir))

	// With these timeouts, host 3 campaigns before host 1 does.
	h.Adjust = func(c *engine.Config) { c.ElectionTimeoutMin, c.ElectionTimeoutMax = 5*time.Second, 6*time.Second }
	h.Open(0, 1)
	testbed.Until(t, "the host to be told", func() bool {
		_, below := h.Rafts[0][1].Floor()
		return below
	})
	h.OpenGroup(2, 2)
	for range 2 { // the recovery must outlast a restart
		for group := engine.GroupID(2); group <= 4; group++ {
			h.OpenGroup(0, group)
		}
		h.Write(0, 3, "beside a learner that is down")
		h.Write(0, 4, "alone")
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		leader, err := h.Rafts[0][2].WaitLeader(ctx)
		cancel()
		if err == nil {
			t.Fatalf("host %d leads without the acknowledged write", leader.ID)
		}
		must(h.Hosts[0].Close())
		h.Open(0, 1)
	}
	h.OpenGroup(0, 2)
	h.Open(1, 1, 2)
	for i := range h.Hosts {
		if h.Machines[i][2].Await(t, 3) != want {
			t.Errorf("host %d lacks the acknowledged write", i+1)
		}
	}
}

// TestRestoredHostReplacesADeadVoter in a group that it never had. The dead voter can't report.
func TestRestoredHostReplacesADeadVoter(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const own, other = 2, 1
		h := testbed.StartHosts(t, own)
		must := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		h.Initialize(own)
		h.Write(0, own, "before the copy")
		dir, older := filepath.Join(h.Dir, "2"), filepath.Join(h.Dir, "older")
		must(h.Hosts[1].Close(), os.CopyFS(older, os.DirFS(dir)))

		// The other group has the voters 1, 3 and 4, of which the last is dead from the start.
		all, dead := h.Members, engine.Node{ID: 4, Address: loopback.Address(t)}
		h.OpenGroup(0, other)
		h.OpenGroup(2, other)
		must(h.Rafts[0][other].Initialize(h.Context(), engine.NewMembership(all.Nodes[0], all.Nodes[2], dead)))
		h.Write(0, other, "without host 2")

		h.Open(1, own)
		time.Sleep(10 * time.Second)
		must(h.Hosts[1].Close(), os.RemoveAll(dir), os.Rename(older, dir))
		h.Open(1, own)
		time.Sleep(10 * time.Second)

		h.OpenGroup(1, other)
		h.Lead(0, other)
		_, err := h.Rafts[0][other].ChangeMembership(h.Context(), engine.AddVoter(all.Nodes[1]), engine.Remove(dead.ID))
		must(err, h.Hosts[2].Close())
		h.Write(1, other, "with host 2")
	})
}
