package hosts

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// recoveredHost opens the first host of the new cluster, and these groups.
func recoveredHost(h *testbed.HostCluster, name string, from engine.StoppedNode, groups, taken []engine.GroupID) map[engine.GroupID]*testbed.KeptRegister {
	h.T.Helper()
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: name, Dir: filepath.Join(h.Dir, name), Listen: loopback.Address(h.T)}}
	if err := engine.RecoverHost(cfg, from, cfg.Listen, taken...); err != nil {
		h.T.Fatal(err)
	}
	host, err := testbed.OpenHostOn(h.Site.Machine(1), cfg.Config)
	if err != nil {
		h.T.Fatal(err)
	}
	h.T.Cleanup(func() {
		if err := host.Close(); err != nil {
			h.T.Error(err)
		}
	})
	var held []engine.GroupID
	for _, g := range host.Groups() {
		held = append(held, g.Group)
	}
	if !slices.Equal(held, groups) {
		h.T.Errorf("the new host has the groups %d, want %d", held, groups)
	}
	states := map[engine.GroupID]*testbed.KeptRegister{}
	for _, group := range groups {
		sm, _ := testbed.KeptMachine(1)
		r, err := host.Open(group, engine.GroupConfig{}, sm)
		if err != nil {
			h.T.Fatal(err)
		}
		if _, err := r.WaitLeader(h.Context()); err != nil {
			h.T.Fatal(err)
		}
		if _, err := r.Propose(h.Context(), []byte("new")); err != nil {
			h.T.Fatal(err)
		}
		if members := r.Membership().Nodes; len(members) != 1 || members[0].Address != cfg.Listen {
			h.T.Errorf("group %d has the members %v, want the new host alone", group, members)
		}
		states[group] = sm.(*testbed.KeptRegister)
	}
	return states
}

// TestRecoverHost: two of three hosts are lost for good, and the groups of the third go on in a new
// cluster.
func TestRecoverHost(t *testing.T) { testbed.Virtually(t, testRecoverHost) }

func testRecoverHost(t *testing.T) {
	groups := []engine.GroupID{1, 2, 7}
	h := testbed.StartHosts(t)
	for i := range h.Hosts {
		for _, group := range groups {
			sm, state := testbed.KeptMachine(0)
			r, err := h.Hosts[i].Open(group, engine.GroupConfig{}, sm)
			if err != nil {
				t.Fatal(err)
			}
			h.Rafts[i][group], h.Machines[i][group] = r, &testbed.TimedRegister{Register: state}
		}
	}
	h.Initialize(groups...)
	for n, group := range groups {
		for i := range n + 2 {
			h.Write(2, group, fmt.Sprint(i))
		}
		h.Machines[2][group].Await(t, n+2)
	}
	if _, err := h.Rafts[2][7].Trigger().Snapshot(h.Context()); err != nil {
		t.Fatal(err)
	}
	h.Write(2, 7, "behind the snapshot")
	h.Machines[2][7].Await(t, 5)
	for _, host := range h.Hosts {
		if err := host.Close(); err != nil {
			t.Fatal(err)
		}
	}
	left := engine.StoppedNode{Dir: filepath.Join(h.Dir, "3")}

	for group, state := range recoveredHost(h, "all", left, groups, nil) {
		if want := append(slices.Clone(h.Machines[2][group].Datas), "new"); !slices.Equal(state.Datas, want) {
			t.Errorf("group %d has %q, want %q", group, state.Datas, want)
		}
	}

	all, err := left.ExamineGroups()
	if err != nil || len(all) != len(groups) {
		t.Fatalf("ExamineGroups: %d groups, %v", len(all), err)
	}
	for i, data := range all {
		from := left
		from.Group = groups[i]
		if alone, err := from.Examine(); err != nil || !reflect.DeepEqual(alone, data) || data.Group != groups[i] {
			t.Errorf("group %d holds %+v\nalone %+v, %v", groups[i], data, alone, err)
		}
	}
	cut, data := left, all[1]
	cut.Group = 2
	for cut.UpTo = data.Last.Index; ; cut.UpTo-- { // to the entry before the last write
		entries := 0
		for entry, err := range cut.ReadLog(cut.UpTo, cut.UpTo) {
			if err != nil {
				t.Fatal(err)
			}
			if entry.Kind == engine.EntryNormal {
				entries++
			}
		}
		if entries > 0 {
			break
		}
	}
	cut.UpTo--
	states := recoveredHost(h, "cut", cut, []engine.GroupID{1, 2}, []engine.GroupID{2, 1})
	if got := states[2].Datas; !slices.Equal(got, []string{"0", "1", "new"}) {
		t.Errorf("group 2 has %q, want it without its last write", got)
	}
	if got := states[1].Datas; !slices.Equal(got, []string{"0", "1", "new"}) {
		t.Errorf("group 1 has %q, want all of it", got)
	}
}

func TestRecoverHostRejects(t *testing.T) { testbed.Virtually(t, testRecoverHostRejects) }

func testRecoverHostRejects(t *testing.T) {
	h := testbed.StartHosts(t, 1, 2)
	h.Initialize(1, 2)
	h.Write(0, 1, "x")
	h.Write(0, 2, "x")
	for _, host := range h.Hosts {
		if err := host.Close(); err != nil {
			t.Fatal(err)
		}
	}
	cfg := engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "new", Dir: filepath.Join(t.TempDir(), "new"), Listen: "127.0.0.1:0"}}
	from := engine.StoppedNode{Dir: filepath.Join(h.Dir, "1")}
	for _, test := range []struct {
		groups []engine.GroupID
		want   string
	}{
		{[]engine.GroupID{1, 3}, "RecoverHost with groups [1 3], want some of the groups in its log, [1 2], each once"},
		{[]engine.GroupID{1, 1}, "RecoverHost with groups [1 1], want some of the groups in its log, [1 2], each once"},
	} {
		err := engine.RecoverHost(cfg, from, "127.0.0.1:7001", test.groups...)
		if want := fmt.Sprintf("recovery of %s into %s: %s", from.Dir, cfg.Dir, test.want); err == nil || err.Error() != want {
			t.Errorf("groups %d: %v\nwant %s", test.groups, err, want)
		}
	}
	if err := engine.Recover(cfg.Config, from, "127.0.0.1:7001"); err != nil { // group 1 alone, as before
		t.Error(err)
	}
	from.Group = 2
	if err := engine.Recover(cfg.Config, from, "127.0.0.1:7001"); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("Recover of group 2: %v", err)
	}
}
