package hosts

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestHostIsReadyWithItsGroups: after a start all groups count, later only whether the host is cut
// off.
func TestHostIsReadyWithItsGroups(t *testing.T) {
	testbed.Virtually(t, testHostIsReadyWithItsGroups)
}

func testHostIsReadyWithItsGroups(t *testing.T) {
	h := testbed.StartHosts(t, 1, 2)
	host := func() *engine.Host { return h.Hosts[0] }
	ready := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		return host().Ready(ctx)
	}
	if err := ready(); !errors.As(err, new(*engine.NotLeaderError)) || !strings.Contains(err.Error(), "2 of 2 groups are not ready, such as group 1") {
		t.Errorf("before Initialize: %v, want a NotLeaderError", err)
	}
	h.Initialize(1, 2)
	for _, group := range []engine.GroupID{1, 2} {
		h.Write(0, group, "x")
	}
	if err := ready(); err != nil {
		t.Errorf("all groups serve: %v", err)
	}

	// New groups without a quorum don't change that, up to half of all.
	for group := engine.GroupID(3); group <= 5; group++ {
		h.OpenGroup(0, group)
		h.Initialize(group)
		if err := ready(); (err == nil) != (group <= 4) {
			t.Errorf("with %d groups, of which 2 have a leader: %v", group, err)
		}
	}
	never, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := host().Ready(never); !errors.As(err, new(*engine.NotLeaderError)) { // at once
		t.Errorf("most groups have no leader: %v, want a NotLeaderError", err)
	}

	for i := range h.Hosts {
		if err := h.Hosts[i].Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := ready(); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("after Close: ready says %v, want ErrStopped", err)
	}
	if err := host().Alive(t.Context()); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("after Close: alive says %v, want ErrStopped", err)
	}

	h.Open(0, 1, 2, 3)
	if err := ready(); !errors.As(err, new(*engine.NotLeaderError)) || !strings.Contains(err.Error(), "3 of 3 groups are not ready, such as group 1") {
		t.Errorf("alone: ready says %v, want a NotLeaderError", err)
	}
	if err := host().Alive(t.Context()); err != nil {
		t.Errorf("alone: alive says %v", err)
	}
	h.Open(1, 1, 2)
	h.Open(2, 1, 2)
	for _, group := range []engine.GroupID{1, 2} {
		if _, err := h.Rafts[0][group].WaitLeader(h.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := ready(); err == nil || !strings.Contains(err.Error(), "1 of 3 groups are not ready, such as group 3") {
		t.Errorf("one group has no quorum: ready says %v, want its name", err)
	}
}

// TestHostThatHangs is found by Alive.
func TestHostThatHangs(t *testing.T) {
	t.Parallel()
	h, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "hosts", Log: engine.MemoryLog(), Listen: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := errors.Join(h.Alive(t.Context()), h.Ready(t.Context())); err != nil {
		t.Errorf("without a group: %v", err)
	}
	r, err := h.Open(3, engine.GroupConfig{}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Inspect(t.Context(), func(*engine.View) { // the loop does nothing else meanwhile
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := h.Alive(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "group 3") {
			t.Errorf("alive says %v, want that group 3 does not answer", err)
		}
	}); err != nil {
		t.Error(err)
	}
}
