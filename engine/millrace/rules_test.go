package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// ruled gives lines a newest version, and one answer to every entry.
type ruled struct {
	*lines
	newest engine.RuleVersion
	answer string
}

func (r ruled) RuleVersions() (oldest, newest engine.RuleVersion) { return 1, r.newest }

func (r ruled) Apply(entries []engine.Entry, results []engine.Result) error {
	for i := range results {
		results[i].Data = []byte(r.answer)
	}
	return r.lines.Apply(entries, results)
}

func (c *running) writeLine(text string) {
	c.Helper()
	if _, err := c.nodes[1].raft.Submit(c.Context(), engine.Proposal{Data: []byte(text), Forward: true}); err != nil {
		c.Fatal(err)
	}
}

// TestRuleVersions: the status shows them, and a backup needs its version.
func TestRuleVersions(t *testing.T) {
	t.Parallel()
	backup := filepath.Join(t.TempDir(), "backup")
	newer := startCluster(t, 1, func(c *running) {
		c.program = func(_ int, l *lines) engine.StateMachine { return ruled{l, 2, ""} }
	})
	newer.writeLine("one")
	if out := newer.do("status"); !strings.Contains(out, "rule versions 1 to 2 (version 2 is in force): 1\n") {
		t.Errorf("status prints %q", out)
	}
	if out := newer.do("status"); !strings.Contains(out, "the data needs rule version 2: 1\n") {
		t.Errorf("status prints %q", out)
	}
	if out := newer.do("backup", backup); !strings.Contains(out, "it needs rule version 2") {
		t.Errorf("backup prints %q", out)
	}
	if out, _ := millrace(t, 0, "examine", backup); !strings.Contains(out, "the data needs version 2") {
		t.Errorf("examine prints %q", out)
	}
	if _, says := startCluster(t, 1).ends(exitUsage, "restore", backup, "--force"); !strings.Contains(says, "has rule version 2, but the group has 1") {
		t.Errorf("restore says %q", says)
	}
}

// TestDivergedNode: the wait and the backup fail, and the backup has another node's state. Accepting
// ends that.
func TestDivergedNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(c *running) {
		c.steady = true
		c.program = func(id int, l *lines) engine.StateMachine { return ruled{l, 1, strings.Repeat("odd", id/3)} }
	})
	c.writeLine("one")
	if _, err := c.nodes[3].raft.Wait(t.Context(), engine.When("a difference", func(m engine.Metrics) bool { return m.Diverged != nil })); err != nil {
		t.Fatal(err)
	}
	if out, _ := c.ends(exitFailed, "status", "--wait", "--timeout", "0s"); !strings.Contains(out, "node 3 diverged") {
		t.Errorf("status prints %q", out)
	}
	_, says := c.ends(exitFailed, "backup", filepath.Join(t.TempDir(), "backup"))
	if !strings.Contains(says, "is complete") || !strings.Contains(says, "node 3 diverged") || strings.Contains(says, "state of node 3,") {
		t.Errorf("backup says %q", says)
	}
	if out := c.do("accept", "--dry-run"); !strings.HasPrefix(out, "node 3 at ") || strings.Count(out, "\n") != 1 || !c.nodes[3].raft.Metrics().Withheld {
		t.Errorf("a dry run prints %q", out)
	}
	if out := c.do("accept"); !strings.HasPrefix(out, "node 3 at ") || !strings.Contains(out, "are accepted") {
		t.Errorf("accept prints %q", out)
	}
	c.do("status", "--wait")
	if out := c.do("accept"); !strings.Contains(out, "nothing to accept") {
		t.Errorf("a second accept prints %q", out)
	}
}

func TestSnapshotLeavesWhatKeepAsksFor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(c *running) { c.keep = engine.LogKeep{Entries: 1000} })
	c.writeLine("one")
	out := c.do("snapshot")
	if m := c.nodes[1].raft.Metrics().Snapshots; !m.Purged.IsZero() || m.Newest.IsZero() || !strings.Contains(out, "Config.Keep") {
		t.Errorf("the snapshot ends at %v, the log begins after %v, and the command prints %q", m.Newest, m.Purged, out)
	}
}
