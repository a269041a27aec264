package main

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// TestSnapshotsToMakeRoom: the command deletes from the logs what the snapshots have, and ends at
// the first node whose disk is full.
func TestSnapshotsToMakeRoom(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(c *running) { c.full = 2 })
	if _, err := c.nodes[1].raft.Submit(t.Context(), engine.Proposal{Data: []byte("one"), Forward: true}); err != nil {
		t.Fatal(err)
	}
	c.do("status", "--wait")
	out, says := c.ends(exitFailed, "snapshot")
	if !strings.HasPrefix(out, "node 1 has a snapshot up to entry ") || strings.Contains(out, "log") || strings.Count(out, "\n") != 1 {
		t.Errorf("of node 1, snapshot prints %q", out)
	}
	if !strings.Contains(says, "node 2: ") || !strings.Contains(says, "no space left on device") {
		t.Errorf("of node 2, whose disk is full, snapshot says %q", says)
	}
	if m := c.nodes[1].raft.Metrics().Snapshots; m.Purged != m.Newest || m.Newest.Index == 0 {
		t.Errorf("node 1 has a snapshot up to %v, and its log begins after %v", m.Newest, m.Purged)
	}
	if m := c.nodes[3].raft.Metrics().Snapshots; m.Taken != 0 {
		t.Errorf("node 3 took %d snapshots after node 2 had failed", m.Taken)
	}
}

// TestStateWithoutRoom: a client that still sends a state gets the reason why the node does not
// want the rest.
func TestStateWithoutRoom(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(c *running) { c.full = 1 })
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.admin(1)+admin.Path+"restore", bytes.NewReader(make([]byte, 64<<20)))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+testToken)
	request.Header.Set("Expect", "100-continue") // without it, package http waits a little before it closes the connection
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	says, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusBadRequest || !strings.Contains(string(says), "node 1 could not store the first ") {
		t.Errorf("%s, %v: %s", answer.Status, err, says)
	}
}
