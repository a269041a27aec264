package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// TestRepeatedAfterCrash: recover and import replace the files that a killed run has left, and no
// others.
func TestRepeatedAfterCrash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	old, backup := filepath.Join(dir, "old"), filepath.Join(dir, "backup")
	node := write(t, "orders", old, "one")
	if _, err := node.Export(t.Context(), backup); err != nil {
		t.Fatal(err)
	}
	address := node.Addr()
	closed(t, node)
	for i, left := range []struct {
		files []string
		mine  bool
	}{
		{files: []string{"LOCK"}},
		{files: []string{"LOCK", "DURABLE", "IDENTITY.unfinished", "wal/1", "snapshot/1/1.snapshot"}},
		{files: []string{"snapshot/1/00000000000000000001.TEMP"}},
		{files: []string{"snapshot/1/1.snapshot"}, mine: true},
		{files: []string{"IDENTITY", "IDENTITY.unfinished"}, mine: true},
		{files: []string{"LOCK", "wal/1"}, mine: true},
		{files: []string{"IDENTITY.unfinished", "wal/1", "node.crt"}, mine: true},
		{files: []string{"notes.TEMP"}, mine: true},
	} {
		for command, args := range map[string][]string{
			"recover": {old, "--address", address},
			"import":  {backup, "--id", "1", "--members", "1=" + address},
		} {
			made := filepath.Join(dir, fmt.Sprint(command, i))
			for _, name := range left.files {
				name = filepath.Join(made, name)
				if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(name, nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			code := 0
			if left.mine {
				code = exitUsage
			}
			before := contents(t, made)
			_, says := millrace(t, code, append([]string{command, args[0], made, "--cluster", "orders-2"}, args[1:]...)...)
			if left.mine && (!strings.Contains(says, "want an empty directory") || fmt.Sprint(contents(t, made)) != fmt.Sprint(before)) {
				t.Errorf("%s into a directory with %q says %q, and leaves %q", command, left.files, says, contents(t, made))
			}
		}
	}
	if t.Failed() {
		return // without a node that could lead
	}
	node, state := open(t, engine.Config{NodeID: 1, ClusterID: "orders-2", Dir: filepath.Join(dir, "recover1"), Listen: address})
	leads(t, node)
	if _, err := node.EnsureLinearizable(t.Context()); err != nil {
		t.Fatal(err)
	}
	if state.String() != "one" {
		t.Errorf("the recovered state is %q, want one", state)
	}
}

// TestWaitForHungMember: a member that has hung reports itself ready as soon as it resumes. The
// command still waits until the leader hears from it.
func TestWaitForHungMember(t *testing.T) {
	t.Parallel()
	resumed := fake(t, `{"cluster": "a", "node": 2, "role": "follower", "leader": 1, "term": 2, "members": [{"id": 2, "role": "voter"}]}`, http.NotFound)
	for field, want := range map[string]string{
		`"silent": true, "silent_seconds": 66`: "silent for 1m6s",
		`"lost": true`:                         "its disk lost entries, replace it",
		`"outpaced": true`:                     "too slow to catch up, check its network and disk",
	} {
		leader := fake(t, fmt.Sprintf(`{"cluster": "a", "node": 1, "role": "leader", "leader": 1, "term": 2,
			"members": [{"id": 1, "role": "voter"}, {"id": 2, "role": "voter", "admin": %q, %s}]}`, resumed, field), http.NotFound)
		out, says := millrace(t, exitFailed, "status", "--wait", "--timeout", "1ns", "--at", leader)
		if !strings.Contains(out, want+"\n") || !strings.Contains(says, "not every member is ready: 2") {
			t.Errorf("status --wait says %q and prints\n%s\nwant %s", says, out, want)
		}
	}
}

// TestStrayCopy: status shows the member at its address, and beside it the process that runs on a
// copy of its data.
func TestStrayCopy(t *testing.T) {
	t.Parallel()
	follower := func(address, state string) string {
		return fake(t, fmt.Sprintf(`{"cluster": "a", "group": 1, "node": 2, "address": %q, "role": "follower", "term": 2, "not_ready": %q}`, address, state), http.NotFound)
	}
	member, stray := follower("b:1", ""), follower("x:1", "refused")
	leader := fake(t, fmt.Sprintf(`{"cluster": "a", "group": 1, "node": 1, "address": "a:1", "role": "leader", "leader": 1, "term": 2,
		"members": [{"id": 1, "address": "a:1", "role": "voter"}, {"id": 2, "address": "b:1", "role": "voter", "admin": %q}]}`, member), http.NotFound)
	out, _ := millrace(t, 0, "status", "--wait", "--timeout", "1ns", "--at", stray+","+leader)
	if !regexp.MustCompile(`(?m)^ +2 +follower +b:1 .* ready$`).MatchString(out) || !regexp.MustCompile(`(?m)^ +2 +no member +x:1 .* stop this one`).MatchString(out) {
		t.Errorf("status prints\n%s", out)
	}
}

// TestClusterOfItsOwn: a member that lost its disk has begun another cluster under the same name,
// and leads that at its old address. Whichever node is asked first, it is neither the member nor
// the source of a backup.
func TestClusterOfItsOwn(t *testing.T) {
	t.Parallel()
	stray := fake(t, `{"cluster": "a", "group": 1, "node": 1, "address": "a:1", "role": "leader", "leader": 1, "term": 9, "last": 9,
		"members": [{"id": 1, "address": "a:1", "role": "voter", "incarnation": "new"}]}`, func(http.ResponseWriter, *http.Request) { t.Error("the stray node is asked for more") })
	leader := fake(t, fmt.Sprintf(`{"cluster": "a", "group": 1, "node": 2, "address": "b:1", "role": "leader", "leader": 2, "term": 2, "members": [
		{"id": 1, "address": "a:1", "role": "voter", "admin": %q, "incarnation": "old"}, {"id": 2, "address": "b:1", "role": "voter", "incarnation": "2"}]}`, stray), http.NotFound)
	for _, at := range []string{leader, stray + "," + leader} {
		out, _ := millrace(t, exitFailed, "status", "--wait", "--timeout", "1ns", "--at", at)
		if !regexp.MustCompile(`led by node 2;(?s:.*) 1 +voter +a:1 .* node 1 is there with another data directory\n(?s:.*) 1 +no member +a:1 .* stop this one`).MatchString(out) {
			t.Errorf("status --at %s prints\n%s", at, out)
		}
		if _, says := millrace(t, exitFailed, "backup", t.TempDir(), "--at", at); !strings.Contains(says, "from node 2") {
			t.Errorf("backup --at %s says %q", at, says)
		}
	}
}

// TestFormerLeader: between two leaders, or without a quorum, status says that none leads, and
// which voters don't answer.
func TestFormerLeader(t *testing.T) {
	t.Parallel()
	node := fake(t, `{"cluster": "a", "group": 1, "node": 1, "role": "candidate", "leader": 1, "term": 2, "members": [{"id": 1, "role": "voter"}]}`, http.NotFound)
	out, _ := millrace(t, 0, "status", "--at", node)
	if !strings.HasPrefix(out, "cluster a, no node leads: an election is in progress\n") {
		t.Errorf("status prints\n%s", out)
	}
	hangs := fake(t, "", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	node = fake(t, fmt.Sprintf(`{"cluster": "a", "group": 1, "node": 1, "role": "follower", "term": 2, "not_ready": "it knows of no leader",
		"members": [{"id": 1, "role": "voter"}, {"id": 2, "role": "voter", "admin": %q}]}`, hangs), http.NotFound)
	if _, says := millrace(t, exitFailed, "remove", "2", "--timeout", "1ns", "--at", node); !strings.Contains(says, "no node leads: it knows of no leader; voters [2] don't answer") {
		t.Errorf("remove says %q", says)
	}
	node = fake(t, fmt.Sprintf(`{"cluster": "a", "group": 1, "node": 1, "role": "follower", "term": 2, "not_ready": "voters [2] are gone", "absent": [2],
		"members": [{"id": 1, "role": "voter"}, {"id": 2, "role": "voter", "admin": %q}]}`, hangs), http.NotFound)
	if _, says := millrace(t, exitFailed, "remove", "2", "--timeout", "1ns", "--at", node); !strings.Contains(says, "no node leads: voters [2] are gone\n") {
		t.Errorf("remove names the voters twice, or not at all: %q", says)
	}
}

// TestBackupFromFollower: a backup needs only one node that the command reaches, as through a
// forwarded port. If it can't be written here, no other node is asked.
func TestBackupFromFollower(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.do("transfer", "1")
	c.put("one")
	if err := c.nodes[1].web.Close(); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(c.dir, "backup")
	millrace(t, 0, "backup", backup+"/", "--at", c.admin(2))
	millrace(t, 0, "examine", backup)
	if runtime.GOOS == "windows" {
		return // the rest assumes Unix, which tells a name that is too long from a missing file
	}
	_, says := millrace(t, exitFailed, "backup", filepath.Join(c.dir, strings.Repeat("x", 250)), "--at", c.admin(2))
	if !strings.Contains(says, "file name too long") || strings.Contains(says, "from node") {
		t.Errorf("a backup with a name that is too long says %q", says)
	}
}

// TestBackupIntoMountedDirectory: a directory that can't be replaced is refused before anything is
// saved.
func TestBackupIntoMountedDirectory(t *testing.T) {
	t.Chdir(t.TempDir()) // which can't be removed by the name "." either
	node := fake(t, "", func(http.ResponseWriter, *http.Request) { t.Error("a node is asked") })
	if _, says := millrace(t, exitUsage, "backup", ".", "--at", node); !strings.Contains(says, "name a directory below it") {
		t.Errorf("backup says %q", says)
	}
}

// TestCompletionOfMembers: a shell offers the members that were not named yet.
func TestCompletionOfMembers(t *testing.T) {
	t.Parallel()
	node := fake(t, `{"cluster": "a", "node": 1, "role": "leader", "term": 2, "members": [{"id": 1, "address": "a:1"}, {"id": 2, "address": "b:1"}]}`, http.NotFound)
	for want, args := range map[string][]string{
		"1\ta:1\n2\tb:1\n:4\n": {"status", "--at", node, ""},
		"2\tb:1\n:4\n":         {"remove", "--at", node, "1", ""},
		":4\n":                 {"transfer", "--at", node, "1", ""},
	} {
		if out, _ := millrace(t, 0, append([]string{"__complete"}, args...)...); out != want {
			t.Errorf("millrace %q is completed by %q, want %q", args, out, want)
		}
	}
}

// TestRestoreWithNextLeader: if the leader dies while it receives the state, the next one gets it.
// If it still leads, the connection is at fault.
func TestRestoreWithNextLeader(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	backup := filepath.Join(dir, "backup")
	text := strings.Repeat("x", 4<<20)
	node := write(t, "orders", filepath.Join(dir, "node"), text, text, text, text) // more than fits into the buffers of a connection
	if _, err := node.Export(t.Context(), backup); err != nil {
		t.Fatal(err)
	}
	for _, dies := range []bool{true, false} {
		var status [2]atomic.Pointer[string]
		say := func(i int, role string, term int) {
			text := fmt.Sprintf(`{"cluster": "orders", "group": 1, "node": %d, "role": %q, "term": %d, "members": [{"id": 1}, {"id": 2}]}`, i+1, role, term)
			status[i].Store(&text)
		}
		say(0, "leader", 2)
		say(1, "follower", 2)
		serve := func(i int, restore func(http.ResponseWriter, *http.Request)) string {
			return fake(t, "", func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					fmt.Fprint(w, *status[i].Load())
					return
				}
				restore(w, r)
			})
		}
		c := cluster{timeout: time.Minute, at: []string{
			serve(0, func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.CopyN(io.Discard, r.Body, 1000)
				if dies {
					say(0, "follower", 3)
					say(1, "leader", 3)
				}
				panic(http.ErrAbortHandler) // closes the connection
			}),
			serve(1, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				fmt.Fprint(w, `{"entry": 9}`)
			}),
		}}
		if err := c.connect(); err != nil {
			t.Fatal(err)
		}
		r := restoreJob{Directory: backup}
		err := c.replaceState(t.Context(), io.Discard, &r)
		c.client.CloseIdleConnections()
		if dies && (err != nil || r.Entry != 9) {
			t.Errorf("the next leader replaces the state with entry %d: %v", r.Entry, err)
		}
		if !dies && (err == nil || !strings.Contains(err.Error(), "sending the state to node 1") || !strings.Contains(err.Error(), "nothing has changed")) {
			t.Errorf("a broken connection to a leader that goes on is the error %v", err)
		}
	}
}

// beforeRestore is a transport that calls a function before it sends a state.
type beforeRestore struct {
	*http.Transport
	call func()
}

func (b beforeRestore) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/restore") {
		b.call()
	}
	return b.Transport.RoundTrip(r)
}

// TestRestoreRefusedByFormerLeader: a node that has just lost its leadership refuses before it asks
// for the state. The command must not wait for the end of that answer while the node waits for the
// state.
func TestRestoreRefusedByFormerLeader(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, func(c *running) { c.steady = true })
	backup := filepath.Join(t.TempDir(), "backup")
	nodes.put("one")
	nodes.do("backup", backup)
	want := nodes.nodes[1].state.String()
	nodes.put("two")

	c := cluster{timeout: 30 * time.Second, at: []string{nodes.admin(1), nodes.admin(2), nodes.admin(3)}}
	c.bearer.token = testToken
	if err := c.connect(); err != nil {
		t.Fatal(err)
	}
	defer c.client.CloseIdleConnections()
	c.client.Transport = beforeRestore{c.client.Transport.(*http.Transport), sync.OnceFunc(func() {
		if err := nodes.nodes[1].raft.TransferLeadership(t.Context(), 2); err != nil {
			t.Error(err)
		}
	})}
	var progress strings.Builder
	if err := c.replaceState(t.Context(), &progress, &restoreJob{Directory: backup}); err != nil {
		t.Fatalf("%s%v", &progress, err)
	}
	nodes.wantState(2, want)
}
