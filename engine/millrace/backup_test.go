package main

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// put writes on the leader.
func (c *running) put(text string) {
	c.Helper()
	if _, err := c.nodes[1].raft.Submit(c.Context(), engine.Proposal{Data: []byte(text), Forward: true}); err != nil {
		c.Fatal(err)
	}
}

// wantState fails the test unless a node has this state now.
func (c *running) wantState(id int, want string) {
	c.Helper()
	if _, err := c.nodes[id].raft.EnsureLinearizable(c.Context()); err != nil {
		c.Fatal(err)
	}
	if got := c.nodes[id].state.String(); got != want {
		c.Errorf("node %d has the state %.100q, want %.100q", id, got, want)
	}
}

// TestBackupAndRestore: a restore saves the current state, and then replaces it on all nodes.
// Another cluster's backup needs --force.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.put("one")
	first, dir := filepath.Join(c.dir, "backups", "first"), filepath.Join(c.dir, "backups")
	if out := c.do("backup", first); !strings.Contains(out, "has the state of cluster orders up to entry ") {
		t.Errorf("backup prints %q", out)
	}
	if out, _ := millrace(t, 0, "examine", first); !strings.Contains(out, "export     of cluster orders") {
		t.Errorf("examine prints\n%s", out)
	}
	if _, says := c.ends(exitUsage, "backup", first); !strings.Contains(says, "want an empty directory") {
		t.Errorf("a second backup into a directory: %q", says)
	}
	large := strings.Repeat("x", 2<<20)
	c.put(large)
	out := c.do("restore", first)
	for id := range c.nodes {
		c.wantState(id, "one")
	}
	_, before, _ := strings.Cut(strings.TrimSpace(out), "the previous state is saved in ")
	if filepath.Dir(before) != dir {
		t.Errorf("restore prints %q, want a directory in %s", out, dir)
	}
	c.do("restore", before, "--save", filepath.Join(dir, "second"))
	for id := range c.nodes {
		c.wantState(id, "one "+large)
	}
	names, err := os.ReadDir(dir)
	if err != nil || len(names) != 3 {
		t.Errorf("backups are %v, %v, want three", names, err)
	}

	again := startCluster(t, 3) // another cluster with the same name and the same IDs
	again.put("three")
	if _, says := again.ends(exitUsage, "restore", first); !strings.Contains(says, "another cluster with the name orders: node 1 had another data directory") {
		t.Errorf("restore of the backup of an earlier cluster says %q", says)
	}
	again.wantState(1, "three")

	other := startCluster(t, 1, func(c *running) { c.name = "others" })
	if _, says := other.ends(exitUsage, "restore", first); !strings.Contains(says, "is a backup of cluster orders, group 1, but this is cluster others, group 1") {
		t.Errorf("restore of another cluster's backup says %q", says)
	}
	other.put("two")
	other.do("restore", first, "--force")
	other.wantState(1, "one")
}

// TestSlowBackup: a program's time limits for HTTP requests don't end those that take long because
// a state is large.
func TestSlowBackup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(c *running) { c.snapshotRate, c.httpTimeout = 1<<20, 1500*time.Millisecond })
	large := strings.Repeat("x", 3<<20)
	c.put(large)
	backup := filepath.Join(c.dir, "backup")
	_, says := c.ends(0, "backup", backup)
	if !strings.Contains(says, "saving the state of node 1") {
		t.Errorf("a backup that takes seconds shows %q", says)
	}
	c.put("more")
	c.do("restore", backup)
	c.wantState(1, large)
}

// The node holds the rest back until the progress is shown, since on a busy machine nothing may
// have arrived at the first report.
func TestBackupShowsItsProgress(t *testing.T) {
	t.Parallel()
	shown, show := context.WithCancel(t.Context())
	defer show()
	const status = `{"cluster": "a", "node": 1, "role": "leader", "term": 2, "leader": 1, "members": [{"id": 1, "role": "voter"}]}`
	leader := fake(t, status, func(w http.ResponseWriter, r *http.Request) {
		_ = tar.NewWriter(w).WriteHeader(&tar.Header{Name: stateFile, Size: 1000})
		_ = http.NewResponseController(w).Flush()
		select {
		case <-shown.Done():
		case <-r.Context().Done():
		}
	})
	stderr := awaited{regexp.MustCompile(`saving the state of node 1: .+ \(\d+s\)`), show}
	run([]string{"backup", filepath.Join(t.TempDir(), "b"), "--at", leader}, io.Discard, stderr)
	if shown.Err() == nil {
		t.Errorf("no line matches %v", stderr.line)
	}
}

// awaited is an output that calls seen for each write that matches line.
type awaited struct {
	line *regexp.Regexp
	seen func()
}

func (a awaited) Write(p []byte) (int, error) {
	if a.line.Match(p) {
		a.seen()
	}
	return len(p), nil
}

// TestInterruptedBackup: a backup that breaks off, or is damaged on the way, leaves nothing.
func TestInterruptedBackup(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(w http.ResponseWriter, out *tar.Writer){
		"nothing": func(http.ResponseWriter, *tar.Writer) {},
		"half a file": func(_ http.ResponseWriter, out *tar.Writer) {
			_ = out.WriteHeader(&tar.Header{Name: stateFile, Size: 1000})
			_, _ = out.Write(make([]byte, 500))
		},
		"no manifest": func(_ http.ResponseWriter, out *tar.Writer) {
			_ = out.WriteHeader(&tar.Header{Name: stateFile, Size: 1})
			_, _ = out.Write([]byte("x"))
		},
		"somewhere else": func(_ http.ResponseWriter, out *tar.Writer) {
			_ = out.WriteHeader(&tar.Header{Name: "../" + manifestFile, Size: 0})
		},
	} {
		leader := fake(t, `{"cluster": "a", "node": 1, "role": "leader", "term": 2, "leader": 1, "members": [{"id": 1, "role": "voter"}]}`, func(w http.ResponseWriter, _ *http.Request) {
			send(w, tar.NewWriter(w))
		})
		dir := t.TempDir()
		_, says := millrace(t, exitFailed, "backup", filepath.Join(dir, "b"), "--at", leader)
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || !strings.Contains(says, "no backup was made") {
			t.Errorf("%s: it leaves %v, %v, and says %q", name, left, err, says)
		}
	}
}

// TestGroupsAreSavedTogether: the host answers no request for a backup until it has four, and then
// refuses one. That ends the others, and leaves nothing.
func TestGroupsAreSavedTogether(t *testing.T) {
	t.Parallel()
	const status = `{"cluster": "a", "group": %s, "node": 1, "role": "leader", "term": 2, "leader": 1, "members": [{"id": 1, "role": "voter"}]}`
	groups := []string{"1", "2", "3", "4", "5", "6"}
	var requests atomic.Int32
	host := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		switch path, named := strings.TrimPrefix(r.URL.Path, admin.Path), r.URL.Query().Get("group"); {
		case path == "groups":
			fmt.Fprintf(w, `{"open": [%s]}`, strings.Join(groups, ","))
		case path == "status":
			for _, group := range groups {
				if named == "" || named == group {
					fmt.Fprintf(w, status+"\n", group)
				}
			}
		case requests.Add(1) == 4:
			http.Error(w, "the fourth fails", http.StatusNotFound)
		default:
			select {
			case <-r.Context().Done():
			case <-time.After(time.Minute):
				http.Error(w, "no other request came", http.StatusNotFound)
			}
		}
	})
	dir := t.TempDir()
	_, says := millrace(t, exitFailed, "backup", filepath.Join(dir, "b"), "--group", "all", "--at", host)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || !strings.Contains(says, "the fourth fails") || requests.Load() != 4 {
		t.Errorf("after %d requests it leaves %v, %v, and says %q", requests.Load(), left, err, says)
	}
}

// TestForeignBackup: the IDs and data directories of members tell whether a backup is of this
// cluster.
func TestForeignBackup(t *testing.T) {
	one, two := engine.Incarnation{1}, engine.Incarnation{2}
	saved := engine.NewMembership(engine.Node{ID: 1, Incarnation: one}, engine.Node{ID: 2}, engine.Node{ID: 3, Incarnation: one})
	for _, c := range []struct {
		id   engine.NodeID
		disk string
		want string
	}{
		{1, one.String(), ""}, {1, "", ""}, {2, two.String(), ""},
		{3, two.String(), "node 3 had another data directory"}, {4, two.String(), "none of its members is still a member"},
	} {
		if got := whyForeign(saved, []admin.Member{{ID: c.id, Incarnation: c.disk}, {ID: 5}}); got != c.want {
			t.Errorf("with node %d on disk %q: %q, want %q", c.id, c.disk, got, c.want)
		}
	}
}
