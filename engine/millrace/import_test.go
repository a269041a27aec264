package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// TestHostComesBackFromItsBackup: one command saves all groups, one puts them back, and one makes a
// new host of them.
func TestHostComesBackFromItsBackup(t *testing.T) {
	t.Parallel()
	port, dir := loopback.Ports(t, 20), t.TempDir()
	backup, at := filepath.Join(dir, "backup"), fmt.Sprint("--at=127.0.0.1:", port+11)
	groups, states := startHost(t, port, 1)
	put := func(node *engine.Raft, text string) engine.Index {
		t.Helper()
		leads(t, node)
		result, err := node.Propose(t.Context(), []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return result.LogID.Index
	}
	for _, group := range groups {
		if err := group.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: fmt.Sprint("127.0.0.1:", port+1)})); err != nil {
			t.Fatal(err)
		}
	}
	saved := []engine.Index{put(groups[0], "one"), put(groups[1], "two")}
	out, _ := millrace(t, 0, "backup", backup, "--group", "all", at)
	if !strings.Contains(out, groupDir(backup, 2)+" has the state") {
		t.Errorf("backup prints %q", out)
	}
	millrace(t, 0, "examine", backup)
	put(groups[0], "later")
	put(groups[1], "later")
	later := states[0].String()

	broken := filepath.Join(dir, "broken")
	if err := os.CopyFS(broken, os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(groupDir(broken, 2), stateFile), 10); err != nil {
		t.Fatal(err)
	}
	millrace(t, exitFailed, "restore", broken, "--group", "all", at)
	if _, says := millrace(t, exitUsage, "restore", backup, at); !strings.Contains(says, "set --group all") || states[0].String() != later {
		t.Errorf("restore says %q, and group 1 has %q, want it unchanged", says, states[0])
	}
	before := filepath.Join(dir, "before")
	millrace(t, 0, "restore", backup, "--group", "all", "--save", before, at)
	if got := fmt.Sprint(states[0], " ", states[1], " ", groupsIn(before)); got != "one two [1 2]" {
		t.Errorf("the states and the saved groups are %q", got)
	}

	cfg := engine.Config{NodeID: 1, ClusterID: "new", Dir: filepath.Join(dir, "new"), Listen: fmt.Sprint("127.0.0.1:", port+2)}
	imports := func(code int, args ...string) string {
		t.Helper()
		out, says := millrace(t, code, append(append([]string{"import"}, args...), cfg.Dir, "--cluster", "new", "--id", "1", "--members", "1="+cfg.Listen)...)
		return out + says
	}
	for want, got := range map[string]string{
		"two exports of group 2":    imports(exitUsage, backup, groupDir(before, 2)),
		"--group 3 with 2 exports":  imports(exitUsage, backup, "--group", "3"),
		"with the groups [1 2]":     imports(0, backup),
		"another import as group 2": imports(exitUsage, groupDir(before, 2)),
		"with the groups [3]":       imports(0, groupDir(backup, 2), "--group", "3"),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("import says %q, want %q", got, want)
		}
	}
	host, err := engine.OpenHost(engine.HostConfig{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for i, want := range []string{"one", "two", "two"} {
		state := new(lines)
		node, err := host.Open(engine.GroupID(i+1), engine.GroupConfig{}, state)
		if err != nil {
			t.Fatal(err)
		}
		if index := put(node, "new"); index <= saved[min(i, 1)] || !strings.HasPrefix(state.String(), want) {
			t.Errorf("group %d has %q after entry %d, want %s and an index above the backup's", i+1, state, index, want)
		}
	}
	if err := host.Close(); err != nil {
		t.Fatal(err)
	}
	if says := imports(exitUsage, groupDir(backup, 2), "--group", "4"); !strings.Contains(says, "a node that has run") {
		t.Errorf("import into a used host says %q", says)
	}
}
