package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// awaitReady waits until the result of a node's Ready meets a condition.
func (c *running) awaitReady(id int, what string, ok func(error) bool) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	for {
		err := c.nodes[id].raft.Ready(ctx)
		if ok(err) {
			return
		}
		if pause(ctx, 20*time.Millisecond) != nil {
			c.Fatalf("Ready returns %v, want %s", err, what)
		}
	}
}

func (c *running) setSwitches(id int, s engine.Switches) {
	c.Helper()
	if err := c.nodes[id].raft.SetSwitches(s); err != nil {
		c.Fatal(err)
	}
}

// TestLiftFloor: one of three disks is restored, and another node is lost. The two that run elect
// nobody until the operator gives up what only the lost node may have.
func TestLiftFloor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	if out := c.do("lift-floor", "1", "--accept-loss"); !strings.Contains(out, "has no floor") {
		t.Errorf("in a healthy cluster: %q", out)
	}
	dir, older := filepath.Join(c.dir, "1"), filepath.Join(c.dir, "older")
	c.stop(1)
	if err := os.CopyFS(older, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	// Node 2 must remember a later start of node 1. As the leader it hears of each.
	c.do("transfer", "2")
	for range 2 {
		c.start(1)
		c.do("status", "--wait")
		c.put("later")
		if _, err := c.nodes[1].raft.EnsureLinearizable(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.stop(1)
	}
	// If node 2 led before node 1 knows of its rollback, it would fill node 1's log, and no floor
	// would remain.
	c.do("transfer", "3")
	c.stop(3)
	c.stop(2)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(older, dir); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	c.setSwitches(2, engine.Switches{NoElections: true})
	c.start(1)
	restored := c.nodes[1].raft
	c.awaitReady(1, "the floor", func(err error) bool {
		floor, below := restored.Floor()
		votesForNobody := below && floor.Entry.IsZero()
		return votesForNobody && err != nil && strings.Contains(err.Error(), "millrace lift-floor")
	})
	c.setSwitches(2, engine.Switches{})
	if out := c.do("status"); !strings.Contains(out, "no node leads: voters [1] are below their floors") {
		t.Errorf("status does not begin with the floor: %q", out)
	}
	out, warnings := c.ends(0, "lift-floor")
	if _, below := restored.Floor(); !below || !strings.Contains(out, "may be lost") || !strings.Contains(warnings, "node 3") {
		t.Fatalf("without --accept-loss: below the floor %v, output %q, warnings %q", below, out, warnings)
	}
	if out := c.do("lift-floor", "1", "--accept-loss"); !strings.Contains(out, "node 1 votes again") {
		t.Errorf("with --accept-loss: %q", out)
	}
	c.awaitReady(1, "nil", func(err error) bool { return err == nil })
	c.ends(2, "lift-floor", "9")
}

// A restored host that lacks a group has the only reason that says how the group can form.
func TestNoLeaderNamesReasonOfEmptyCopy(t *testing.T) {
	members := []admin.Member{{ID: 1, Role: "voter"}, {ID: 2, Role: "voter"}}
	s := survey{views: []view{
		{status: admin.Status{Node: 1, Members: members}},
		{status: admin.Status{Node: 2, BelowFloor: true, NotReady: "its copy lacks the group"}},
	}}
	s.best = &s.views[0].status
	if _, err := s.leader(); err == nil || !strings.Contains(err.Error(), "node 2: its copy lacks the group") {
		t.Errorf("got %v, want the reason of node 2", err)
	}
}
