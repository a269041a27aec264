package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/site"
)

// joined is three hosts with Config.Join that have formed group 1.
type joined struct {
	t      *testing.T
	ctx    context.Context
	dir    string
	site   *site.Site
	listen []string
	hosts  [3]*engine.Host
}

func startJoined(t *testing.T) *joined {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	f := &joined{t: t, ctx: ctx, dir: t.TempDir(), site: site.New(t, testbed.Nearby), listen: loopback.Addresses(t, 3)}
	for i := range f.hosts {
		f.start(i)
		t.Cleanup(func() { f.stop(i) })
	}
	f.open(1, nil, 0, 1, 2)
	f.awaitVoters(1, 0, 1, 2)
	return f
}

func (f *joined) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *joined) start(i int) {
	f.t.Helper()
	host, err := testbed.OpenHostOn(f.site.Machine(engine.NodeID(i+1)), engine.Config{
		ClusterID: "fleet", Dir: filepath.Join(f.dir, fmt.Sprint(i)), Listen: f.listen[i], Join: f.listen, JoinExpect: 3, SegmentBytes: 64 << 10,
		ElectionTimeoutMin: 300 * time.Millisecond, ElectionTimeoutMax: 600 * time.Millisecond,
	})
	f.must(err)
	f.hosts[i] = host
}

func (f *joined) stop(i int) { f.must(f.hosts[i].Close()) }

// replace restarts a host with an empty disk.
func (f *joined) replace(i int) {
	f.stop(i)
	f.must(os.RemoveAll(filepath.Join(f.dir, fmt.Sprint(i))))
	f.start(i)
}

func (f *joined) open(group engine.GroupID, founders []engine.Node, on ...int) {
	f.t.Helper()
	for _, i := range on {
		_, err := f.hosts[i].Open(group, engine.GroupConfig{Founders: founders}, testbed.NewRegister())
		f.must(err)
	}
}

func (f *joined) member(i int, group engine.GroupID) *engine.Raft {
	r, _ := f.hosts[i].Group(group)
	return r
}

// awaitVoters waits until the given hosts know that all three current ones are the voters.
func (f *joined) awaitVoters(group engine.GroupID, on ...int) {
	f.t.Helper()
	for _, i := range on {
		r := f.member(i, group)
		_, err := r.Wait(f.ctx, engine.When("the voters", func(engine.Metrics) bool {
			m := r.Membership()
			return m.Committed && !m.Transient && len(m.Nodes) == 3 &&
				!slices.ContainsFunc(f.hosts[:], func(h *engine.Host) bool { return !m.IsVoter(h.NodeID()) })
		}))
		f.must(err)
	}
}

// awaitReason waits until a member without a membership gives a reason for that.
func (f *joined) awaitReason(i int, group engine.GroupID, reason string) {
	f.t.Helper()
	r := f.member(i, group)
	testbed.Until(f.t, fmt.Sprintf("host %d to say %q", i, reason), func() bool {
		soon, cancel := context.WithTimeout(f.ctx, 20*time.Millisecond)
		defer cancel()
		_, err := r.WaitLeader(soon)
		if m := r.Membership(); len(m.Nodes) > 0 {
			f.t.Fatalf("group %d has formed on host %d: %+v", group, i, m)
		}
		return strings.Contains(fmt.Sprint(err), reason)
	})
}

// dissolve returns the host that is left as the only member.
func (f *joined) dissolve(group engine.GroupID, on ...int) (last int) {
	testbed.Until(f.t, "the group to be dissolved", func() bool {
		at := slices.IndexFunc(on, func(i int) bool { return f.member(i, group).Dissolve(f.ctx) == nil })
		last = on[max(at, 0)]
		return at >= 0
	})
	return last
}

// TestFoundersStartWithoutAHost, and only once: a replaced host and the one that was down are a
// quorum of group 1 that has never seen the new group.
func TestFoundersStartWithoutAHost(t *testing.T) {
	testbed.Virtually(t, testFoundersStartWithoutAHost)
}

func testFoundersStartWithoutAHost(t *testing.T) {
	f := startJoined(t)
	founders := f.member(0, 1).Membership().Nodes
	f.stop(2)
	f.open(3, nil, 0)
	f.awaitReason(0, 3, "given GroupConfig.Founders")
	f.open(2, founders, 0, 1)
	f.awaitVoters(2, 0, 1)

	f.stop(1)
	f.replace(0)
	f.start(2)
	f.open(2, founders, 0, 2)
	f.awaitReason(0, 2, "a leader of the")
	if m := f.member(2, 2).Metrics(); m.Commit > 1 {
		t.Fatalf("the founder that was down has committed entry %d by itself", m.Commit)
	}

	f.start(1)
	f.open(2, founders, 1)
	f.awaitVoters(2, 0, 1, 2)

	// A group that is created after the replacement, while another host is down.
	founders = f.member(0, 2).Membership().Nodes
	f.stop(1)
	f.open(4, founders, 0, 2)
	f.awaitVoters(4, 0, 2)
}

func TestInvalidFounders(t *testing.T) {
	t.Parallel()
	address := loopback.Address(t)
	one := engine.Node{ID: 1, Address: address}
	for want, c := range map[string]struct {
		join     []string
		founders []engine.Node
	}{
		"call Initialize instead": {nil, []engine.Node{one}},
		"GroupConfig.Founders":    {[]string{address}, []engine.Node{one, one}},
		"address of node 2":       {[]string{address}, []engine.Node{one, {ID: 2}}},
	} {
		h, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "fleet", Dir: t.TempDir(), Listen: address, Join: c.join}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = h.Open(2, engine.GroupConfig{Founders: c.founders}, testbed.NewRegister())
		if !strings.Contains(fmt.Sprint(err), want) || len(h.Groups()) > 0 {
			t.Errorf("%v, with groups %v; want %q and none", err, h.Groups(), want)
		}
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDeleteGroupWhileAHostIsDown: that host can't revive the group, even if the others open it
// again, and learns that it is gone if they don't.
func TestDeleteGroupWhileAHostIsDown(t *testing.T) {
	testbed.Virtually(t, testDeleteGroupWhileAHostIsDown)
}

func testDeleteGroupWhileAHostIsDown(t *testing.T) {
	f := startJoined(t)
	// The host goes down as a follower with the whole log, so that only Dissolve puts it behind.
	testbed.Until(t, "host 0 to lead", func() bool {
		leader, _ := f.member(0, 1).Leader()
		at := slices.IndexFunc(f.hosts[:], func(h *engine.Host) bool { return h.NodeID() == leader.ID })
		return at == 0 || (at > 0 && f.member(at, 1).TransferLeadership(f.ctx, f.hosts[0].NodeID()) == nil)
	})
	testbed.Until(t, "host 2 to catch up", func() bool {
		_, err := f.member(2, 1).EnsureLinearizable(f.ctx)
		return err == nil
	})
	f.stop(2)
	last := f.dissolve(1, 0, 1)
	if m := f.member(last, 1).Membership(); len(m.Nodes) != 1 || !m.Committed {
		t.Fatalf("a dissolved group has the membership %+v", m)
	}
	f.must(errors.Join(f.hosts[last].Abandon(1), f.hosts[1-last].Abandon(1)))

	f.open(1, nil, 0, 1)
	f.start(2)
	f.open(1, nil, 2)
	soon, cancel := context.WithTimeout(f.ctx, 1500*time.Millisecond) // two elections
	defer cancel()
	if leader, err := f.member(2, 1).WaitLeader(soon); err == nil {
		t.Fatalf("node %d leads the deleted group", leader.ID)
	}

	told, err := f.member(2, 1).Events(engine.EventRemoved)
	f.must(err)
	defer told.Close()
	f.must(errors.Join(f.hosts[0].Abandon(1), f.hosts[1].Abandon(1)))
	_, err = told.Next(f.ctx)
	f.must(err)
	f.must(f.hosts[2].Remove(f.ctx, 1))
}

// TestJoinDoesNotFormADeletedGroup while one host remembers it, whether that opens it or not.
func TestJoinDoesNotFormADeletedGroup(t *testing.T) {
	testbed.Virtually(t, testJoinDoesNotFormADeletedGroup)
}

func testJoinDoesNotFormADeletedGroup(t *testing.T) {
	f := startJoined(t)
	last := f.dissolve(1, 0, 1, 2)
	f.must(f.hosts[last].Abandon(1))
	f.stop(last)
	f.start(last)
	fresh := []int{(last + 1) % 3, (last + 2) % 3}
	for _, i := range fresh {
		f.replace(i)
	}
	const reason = "never forms again"
	f.open(1, nil, fresh[0])
	f.awaitReason(fresh[0], 1, reason)
	f.open(1, nil, last, fresh[1])
	f.awaitReason(last, 1, reason)
	f.awaitReason(fresh[1], 1, reason)
}
