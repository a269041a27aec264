package main

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.Prepare()
	m.Run()
}

// TestLife runs the program's steps, each of which depends on the one before.
func TestLife(t *testing.T) {
	c := &cluster{
		dir: t.TempDir(), listen: map[engine.NodeID]string{}, running: map[engine.NodeID]*engine.Raft{},
		electionTimeout: 4 * time.Second, // long enough to keep the leader on a slow machine
	}
	for id := range engine.NodeID(4) {
		c.listen[id+1] = loopback.Address(t)
	}
	if err := c.live(t.Context()); err != nil {
		t.Error(err)
	}
	m := c.running[2].Metrics()
	if m.Leader != 2 || m.Elections != 1 || !m.Membership.IsVoter(4) || m.Membership.IsVoter(3) {
		t.Errorf("at the end %+v, want node 2 leading again after one election, with a witness instead of node 3", m)
	}
	for id := range c.running {
		if err := c.close(id); err != nil {
			t.Error(err)
		}
	}
}
