package engine

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/loopback"
)

// TestHealthBeforeASnapshot: a state machine that waits for a snapshot can't be read.
// TestCloseDuringARestore covers one that is loading it.
func TestHealthBeforeASnapshot(t *testing.T) {
	t.Parallel()
	r, err := Open(Config{NodeID: 1, ClusterID: "alone", Log: MemoryLog(), Listen: "127.0.0.1:0"}, idle{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := r.Initialize(t.Context(), NewMembership(Node{ID: 1, Address: r.Addr()})); err != nil {
		t.Fatal(err)
	}
	if _, err := r.WaitLeader(t.Context()); err != nil {
		t.Fatal(err)
	}
	err = r.Inspect(t.Context(), func(v *View) {
		v.r.live.InsidesForTests().Member.Status().WantsSnapshot = true
		defer func() { v.r.live.InsidesForTests().Member.Status().WantsSnapshot = false }()
		if err := r.live.InsidesForTests().Obstacle(); !errors.Is(err, ErrNoState) || !strings.Contains(err.Error(), "waits for a snapshot") {
			t.Errorf("a node that waits for a snapshot: %v", err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestHostIsReadyWithoutALostGroup: a group that has no quorum for long doesn't keep clients from
// the others.
func TestHostIsReadyWithoutALostGroup(t *testing.T) {
	t.Parallel()
	self := Node{ID: 1, Address: loopback.Address(t)}
	h, err := OpenHost(HostConfig{Config: Config{NodeID: 1, ClusterID: "hosts", Dir: t.TempDir(), Listen: self.Address}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	var lost *Raft
	for group, members := range []Membership{NewMembership(self), NewMembership(self), NewMembership(self, Node{ID: 2, Address: loopback.Address(t)})} {
		if lost, err = h.Open(GroupID(group+1), GroupConfig{}, idle{}); err != nil {
			t.Fatal(err)
		}
		if err := lost.Initialize(t.Context(), members); err != nil {
			t.Fatal(err)
		}
		if len(members.Nodes) == 1 {
			if _, err := lost.WaitLeader(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	ready := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		return h.Ready(ctx)
	}
	if err := ready(); err == nil || !strings.Contains(err.Error(), "1 of 3 groups are not ready, such as group 3") {
		t.Errorf("one group has no quorum: ready says %v, want its name", err)
	}
	lost.live.Hosted.Opened = time.Now().Add(-quorumAwaited)
	if err := ready(); err != nil {
		t.Errorf("it still has none after a while: %v", err)
	}
}
