package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/loopback"
)

// startHost opens a host with groups 1 and 2. It listens for others at port+id, and for this
// program ten ports higher.
func startHost(t *testing.T, port, id int) (groups [2]*engine.Raft, states [2]*lines) {
	t.Helper()
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: engine.NodeID(id), ClusterID: "shards", Log: engine.MemoryLog(), SnapshotDir: t.TempDir(), Listen: fmt.Sprint("127.0.0.1:", port+id),
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() })
	for i := range groups {
		states[i] = new(lines)
		if groups[i], err = host.Open(engine.GroupID(i+1), engine.GroupConfig{}, states[i]); err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+10+id))
	if err != nil {
		t.Fatal(err)
	}
	web, ended := &http.Server{Handler: admin.NewHost(host, admin.Config{})}, make(chan error, 1)
	go func() { ended <- web.Serve(listener) }()
	t.Cleanup(func() {
		_ = web.Close()
		<-ended
	})
	return groups, states
}

// TestGroups: on hosts with several groups, status shows all, and the other commands operate the
// one that is named.
func TestGroups(t *testing.T) {
	t.Parallel()
	port, backup := loopback.Ports(t, 20), filepath.Join(t.TempDir(), "backup")
	var states [4][2]*lines
	var first [2]*engine.Raft
	var members []engine.Node
	for id := 1; id <= 3; id++ {
		groups, state := startHost(t, port, id)
		if states[id] = state; id == 1 {
			first = groups
		}
		members = append(members, engine.Node{ID: engine.NodeID(id), Address: fmt.Sprint("127.0.0.1:", port+id)})
	}
	for _, group := range first {
		if err := group.Initialize(t.Context(), engine.NewMembership(members[:2]...)); err != nil {
			t.Fatal(err)
		}
	}
	run := func(code int, args ...string) (string, string) {
		t.Helper()
		return millrace(t, code, append(args, "--at", fmt.Sprint("127.0.0.1:", port+11))...)
	}
	run(0, "status", "--wait")
	if _, says := run(exitUsage, "transfer", "2"); !strings.Contains(says, "the nodes have 2 groups, such as 1 and 2: choose one with --group") {
		t.Errorf("without a group, transfer says %q", says)
	}
	if _, says := run(exitUsage, "status", "--group", "3"); !strings.Contains(says, `group "3" is not open here, want one of those that are: 1, 2`) {
		t.Errorf("of a group that doesn't exist, status says %q", says)
	}
	for group, leader := range map[string]string{"1": "1", "2": "2"} {
		out, _ := run(0, "transfer", leader, "--group", group)
		wants(t, out, "node "+leader+" leads\n")
	}
	if _, err := first[0].Submit(t.Context(), engine.Proposal{Data: []byte("one"), Forward: true}); err != nil {
		t.Fatal(err)
	}
	run(0, "backup", backup, "--group", "1")
	if _, says := run(exitUsage, "restore", backup, "--group", "2"); !strings.Contains(says, "is a backup of cluster shards, group 1, but this is cluster shards, group 2") {
		t.Errorf("restore of another group's backup says %q", says)
	}
	run(0, "restore", backup, "--group", "2", "--force")
	run(0, "replace", "1", "3="+members[2].Address, "--group", "2")
	run(0, "snapshot", "3", "--group", "2")
	all, _ := run(0, "snapshot", "1", "3", "--group", "all") // each is in one of the groups
	if !strings.HasPrefix(all, "group 1: node 1 has a snapshot") || !strings.Contains(all, "\ngroup 2: node 3 has a snapshot") {
		t.Errorf("snapshot --group all prints %q", all)
	}
	run(0, "status", "--wait", "3")
	if got := states[3][0].String() + states[3][1].String(); got != "one" {
		t.Errorf("host 3 has %q, want only the state of group 2", got)
	}

	floors, _ := run(0, "lift-floor", "1", "3", "--group", "all") // each is in one of the groups
	wants(t, floors, "group 1, node 1 has no floor that blocks an election\ngroup 2, node 3 has no floor that blocks an election\n")
	run(exitUsage, "lift-floor", "1", "9", "--group", "all")

	out, _ := run(0, "replace", "1", "3="+members[2].Address, "--group", "all") // in group 2 it is done
	at := fmt.Sprintf("members: 2 at %s, 3 at %s\n", members[1].Address, members[2].Address)
	wants(t, out, "group 1, "+at+"group 2, "+at)
	if _, says := run(exitUsage, "remove", "1", "--group", "all"); !strings.Contains(says, `"1" is not a member`) {
		t.Errorf("of a host without groups, remove says %q", says)
	}
	if _, says := run(exitUsage, "remove", "2", "33", "--group", "all"); !strings.Contains(says, `"33" is not a member`) {
		t.Errorf("of a host that doesn't exist, remove says %q", says)
	}
	out, _ = run(0, "add", "1="+members[0].Address, "--group", "all")
	if strings.Count(out, "1 at "+members[0].Address) != 2 {
		t.Errorf("add prints %q, want host 1 in both groups", out)
	}
	run(0, "remove", "3", "--group", "1")
	run(0, "remove", "1", "--group", "2")

	out, _ = run(0, "status")
	for _, want := range []string{"cluster shards, 2 groups; one more failure would stop 2 of them\n", " 1 2    ", " 2 3    "} {
		if !strings.Contains(out, want) {
			t.Errorf("status prints\n%s\nwant %q", out, want)
		}
	}
	out, _ = run(0, "status", "--json", "3")
	var r report
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.Group != 2 || len(r.Members) != 1 || r.Members[0].ID != 3 {
		t.Errorf("%v: of host 3, status returns %s, want group 2 alone", err, out)
	}
}

// TestAllGroupsDespiteOne: a group that can't be changed doesn't stop the others, and the command
// doesn't wait again for a second such group.
func TestAllGroupsDespiteOne(t *testing.T) {
	t.Parallel()
	var changed atomic.Int32
	group := func(id int, role string) string {
		return fmt.Sprintf(`{"cluster": "a", "group": %d, "node": 1, "role": %q, "term": 2, "not_ready": "no quorum", "members": [{"id": 1}, {"id": 3}]}`+"\n", id, role)
	}
	node := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		switch named := r.URL.Query().Get("group"); {
		case r.Method == http.MethodPost:
			changed.Add(1)
			fmt.Fprintf(w, `{"group": %s, "members": []}`, named)
		case named == "":
			fmt.Fprint(w, group(1, "follower"), group(2, "follower"), group(3, "leader"))
		case named == "3":
			fmt.Fprint(w, group(3, "leader"))
		default:
			id, _ := strconv.Atoi(named)
			fmt.Fprint(w, group(id, "follower"))
		}
	})
	out, says := millrace(t, exitFailed, "replace", "3", "4=127.0.0.1:7004", "--group", "all", "--timeout", "1s", "--at", node)
	wants(t, out, "group 3, members: \n")
	if changed.Load() != 1 || !strings.Contains(says, "group 1: gave up after 1s") || !strings.Contains(says, "group 2: gave up") {
		t.Errorf("%d groups are changed, and replace says %q", changed.Load(), says)
	}
}
