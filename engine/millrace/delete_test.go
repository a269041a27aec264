package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/internal/loopback"
)

// deleters are hosts 1 to 3 with groups 1 to 3, on disk.
type deleters struct {
	t     *testing.T
	dir   string
	port  int
	hosts [4]*engine.Host
	stop  [4]func()

	forbids atomic.Int32 // the host that does not allow deleting, from its next start
	works   atomic.Int32 // how many deletions succeed
}

func startDeleters(t *testing.T) *deleters {
	d := &deleters{t: t, dir: t.TempDir(), port: loopback.Ports(t, 20)}
	d.works.Store(100)
	var members []engine.Node
	for id := 1; id <= 3; id++ {
		d.start(id, 1, 2, 3)
		members = append(members, engine.Node{ID: engine.NodeID(id), Address: d.hosts[id].Addr()})
	}
	for group := range engine.GroupID(3) {
		r, _ := d.hosts[1].Group(group + 1)
		if err := r.Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
			t.Fatal(err)
		}
	}
	d.run(0, "status", "--wait")
	return d
}

func (d *deleters) start(id int, groups ...engine.GroupID) {
	t := d.t
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: engine.NodeID(id), ClusterID: "tables", Dir: filepath.Join(d.dir, fmt.Sprint(id)), Listen: fmt.Sprint("127.0.0.1:", d.port+id), SegmentBytes: 64 << 10,
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() })
	for _, group := range groups {
		if _, err := host.Open(group, engine.GroupConfig{}, new(lines)); err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", d.port+10+id))
	if err != nil {
		t.Fatal(err)
	}
	var cfg admin.Config
	if int(d.forbids.Load()) != id {
		cfg.DeleteGroup = func(group engine.GroupID) error {
			if d.works.Add(-1) < 0 {
				return errors.New("interrupted here")
			}
			return host.Abandon(group)
		}
	}
	web, ended := &http.Server{Handler: admin.NewHost(host, cfg)}, make(chan error, 1)
	go func() { ended <- web.Serve(listener) }()
	d.hosts[id], d.stop[id] = host, sync.OnceFunc(func() {
		_, _, _ = web.Close(), <-ended, host.Close()
	})
	t.Cleanup(d.stop[id])
}

func (d *deleters) run(code int, args ...string) (string, string) {
	d.t.Helper()
	return millrace(d.t, code, append(args, "--at", fmt.Sprint("127.0.0.1:", d.port+11))...)
}

// says runs delete-group, and checks its exit code and standard error.
func (d *deleters) says(code int, want string, args ...string) {
	d.t.Helper()
	if _, says := d.run(code, append([]string{"delete-group"}, args...)...); !strings.Contains(says, want) {
		d.t.Errorf("delete-group %v says %q, want %q", args, says, want)
	}
}

// wantDeleted checks how many hosts have deleted a group.
func (d *deleters) wantDeleted(group engine.GroupID, want int) {
	d.t.Helper()
	got := 0
	for _, host := range d.hosts[1:] {
		if slices.Contains(host.Groups(), engine.GroupStatus{Group: group, Removed: true}) {
			got++
		}
	}
	if got != want {
		d.t.Fatalf("%d hosts have deleted group %d, want %d", got, group, want)
	}
}

// TestDeleteGroup while hosts are down, and again when they are back.
func TestDeleteGroup(t *testing.T) {
	t.Parallel()
	d := startDeleters(t)
	d.says(exitUsage, "--group is missing", "--accept-loss")
	d.says(exitUsage, "no host that answers has group 9", "--group", "9", "--accept-loss")
	out, _ := d.run(0, "delete-group", "--group", "2")
	if strings.Count(out, "has group 2; --accept-loss deletes it\n") != 3 {
		t.Errorf("without --accept-loss it prints %q, want three hosts", out)
	}
	d.wantDeleted(2, 0)

	d.stop[3]()
	d.says(0, "repeat the command when it is back", "--group", "2", "--accept-loss")
	d.wantDeleted(2, 2)

	d.stop[2]()
	d.forbids.Store(3)
	d.start(3, 1)
	d.says(exitUsage, "does not allow deleting groups", "--group", "3", "--accept-loss")
	d.wantDeleted(3, 0)
	d.stop[3]()
	r, _ := d.hosts[1].Group(3) // a leader takes some time to find that it has no quorum
	if _, err := r.Wait(t.Context(), engine.When("no leader", func(m engine.Metrics) bool { return m.Role != engine.RoleLeader })); err != nil {
		t.Fatal(err)
	}
	d.says(exitFailed, "members [2 3] don't answer", "--group", "3", "--accept-loss")

	d.forbids.Store(0)
	d.start(2, 1)
	d.start(3, 1, 2)
	for _, group := range []engine.GroupID{2, 3, 3} { // open on one host, closed on two, and gone
		out, _ = d.run(0, "delete-group", "--group", fmt.Sprint(group), "--accept-loss")
		if strings.Count(out, "has deleted group") != 3 {
			t.Errorf("for group %d it prints %q, want three hosts", group, out)
		}
		d.wantDeleted(group, 3)
	}
	d.wantDeleted(1, 0)
}

// TestDeleteGroupContinues after an interruption before each host.
func TestDeleteGroupContinues(t *testing.T) {
	t.Parallel()
	d := startDeleters(t)
	for done := range 3 {
		d.works.Store(int32(min(done, 1)))
		d.says(exitFailed, "interrupted here", "--group", "2", "--accept-loss")
		d.wantDeleted(2, done)
		if done == 0 && !slices.ContainsFunc(d.hosts[1:], func(h *engine.Host) bool {
			r, _ := h.Group(2)
			return len(r.Membership().Nodes) == 1
		}) {
			t.Error("the group was not dissolved before the first deletion")
		}
	}
	d.works.Store(1)
	d.says(0, "", "--group", "2", "--accept-loss")
	d.wantDeleted(2, 3)
}

// TestDeleteGroupReportsSnapshotsThatAreLeft, however often it is repeated.
func TestDeleteGroupReportsSnapshotsThatAreLeft(t *testing.T) {
	t.Parallel()
	d := startDeleters(t)
	// Not even root can delete a file if it is a folder with something in it. Like a missing
	// permission, that counts as a refusal.
	obstacle := filepath.Join(d.dir, "3", "snapshot", "2", "restore.TEMP", "obstacle")
	if err := os.MkdirAll(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	d.says(exitUsage, "restore.TEMP", "--group", "2", "--accept-loss")
	repeated, _ := d.run(exitUsage, "delete-group", "--group", "2", "--accept-loss")
	shown, _ := d.run(0, "delete-group", "--group", "2")
	for _, out := range []string{repeated, shown} {
		if strings.Count(out, "has deleted group") != 2 || !strings.Contains(out, "node 3 still has snapshots") {
			t.Errorf("it prints %q, want snapshots on node 3 only", out)
		}
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	out, _ := d.run(0, "delete-group", "--group", "2", "--accept-loss")
	if strings.Count(out, "has deleted group") != 3 || exists(filepath.Dir(obstacle)) {
		t.Errorf("it prints %q, want three hosts and no snapshot", out)
	}

	closed, _ := d.hosts[3].Group(3)
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	for _, group := range []engine.GroupID{1, 3, 9} {
		if err := d.hosts[3].FinishRemoval(group); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("FinishRemoval of group %d, which is not removed, returns %v", group, err)
		}
	}
}

// TestDeleteGroupBehindAReadOnlyProxy: the command stops before it has changed anything.
func TestDeleteGroupBehindAReadOnlyProxy(t *testing.T) {
	t.Parallel()
	node := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintln(w, `{"cluster": "a", "group": 2, "node": 1, "role": "leader", "members": [{"id": 1}]}`)
	})
	if _, says := millrace(t, exitFailed, "delete-group", "--group", "2", "--accept-loss", "--at", node); !strings.Contains(says, "does not delete") {
		t.Errorf("it says %q", says)
	}
}

// TestBackupOfAGroupThatHasMoved off the host in --at: it is saved while it runs, and missed while
// it is closed, until all hosts that answer have deleted it.
func TestBackupOfAGroupThatHasMoved(t *testing.T) {
	t.Parallel()
	d := startDeleters(t)
	d.run(0, "remove", "1", "--group", "2")
	if err := d.hosts[1].Remove(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(d.dir, "backup")
	d.run(0, "backup", backup, "--group", "all")
	wantGroups(t, backup, 1, 2, 3)

	for _, host := range d.hosts[2:] {
		r, _ := host.Group(2)
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	backup += "-2"
	if _, says := d.run(exitFailed, "backup", backup, "--group", "all"); !strings.Contains(says, "groups [2] have data") || exists(backup) {
		t.Errorf("backup says %q, and has saved the groups %d", says, groupsIn(backup))
	}
	if err := d.hosts[2].Abandon(2); err != nil {
		t.Fatal(err)
	}
	d.stop[3]()
	if _, says := d.run(0, "backup", backup, "--group", "all"); !strings.Contains(says, "groups that only it has") {
		t.Errorf("backup says %q", says)
	}
	wantGroups(t, backup, 1, 3)
}
