package main

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestReleasedCommandsAndRoutes: what versions before 0.3 documented works with the same flags,
// answers and exit codes.
func TestReleasedCommandsAndRoutes(t *testing.T) {
	t.Parallel()
	c, all := build(t), []int{1, 2, 3}
	c.start(1, "-init", fmt.Sprintf("1=%s,2=%s,3=%s", c.peers[1], c.peers[2], c.peers[3]))
	c.start(2)
	c.start(3)
	c.want("ok", "ready", all)
	c.want("ok", "put", all, "color", "green")
	out, err := c.kv("status", append(all, 4))
	lines := strings.Split(out, "\n")
	if err != nil || len(lines) != 4 || !strings.HasPrefix(lines[0], c.nodes[1]+": node 1, ") || !strings.Contains(lines[2], "members [majority of [1 2 3]]") ||
		!strings.Contains(lines[3], "connection refused") {
		t.Errorf("kv status prints %v\n%s", err, out)
	}
	send := func(method, path, body string, node int) (int, string) {
		t.Helper()
		code, answer, err := request{method: method, path: path, body: body}.send(t.Context(), c.nodes[node])
		if err != nil {
			t.Fatal(err)
		}
		return code, strings.TrimSpace(answer)
	}
	var s nodeStatus // as old binaries read it
	if code, answer := send("GET", "/status", "", 2); code != 200 || json.Unmarshal([]byte(answer), &s) != nil || s.Node != 2 || s.Leader == 0 || s.Applied == 0 || s.First != 1 {
		t.Errorf("GET /status answers %d, %s", code, answer)
	}

	c.start(4)
	c.want("ok", "add", all, "4", c.peers[4])
	c.want("ok", "add", all, "4", c.peers[4])
	c.refused("node 33 is not a member", "remove", all, "33")
	c.want("ok", "remove", all, "3")
	c.refused("node 3 is not a member", "remove", all, "3")
	leads := c.leader([]int{1, 2, 4})
	follower := without([]int{1, 2, 4}, leads)[0]
	if code, answer := send("PUT", "/nodes/3", c.peers[3], follower); code != 503 || !strings.Contains(answer, "is not the leader") {
		t.Errorf("a follower answers PUT /nodes/3 with %d, %s, want 503 and the leader", code, answer)
	}
	if code, answer := send("DELETE", "/nodes/x", "", leads); code != 400 {
		t.Errorf("DELETE /nodes/x answers %d, %s, want 400", code, answer)
	}
	if code, answer := send("DELETE", "/nodes/4", "", c.leader([]int{1, 2, 4})); code != 200 || answer != "" {
		t.Errorf("DELETE /nodes/4 answers %d, %s, want 200 and nothing else", code, answer)
	}

	if err := c.end(1, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	kv := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(c.binary, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("kv %q: %v, %s", args, err, out)
		}
		return string(out)
	}
	if out := kv("examine", c.data(1)); !strings.HasPrefix(out, c.data(1)+": node 1 of cluster kv, log from 1 to T") {
		t.Errorf("kv examine prints %s", out)
	}
	made := filepath.Join(c.dir, "made")
	if out := kv("recover", "-id", "7", "-cluster", "kv2", "-from", c.data(1), "-dir", made, "-listen", c.peers[1]); out != "node 7 of cluster kv2 is ready in "+made+"\n" {
		t.Errorf("kv recover prints %s", out)
	}
}
