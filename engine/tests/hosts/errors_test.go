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

// TestErrorsNameTheGroup, since the node alone doesn't say which of the host's groups it was.
func TestErrorsNameTheGroup(t *testing.T) { testbed.Virtually(t, testErrorsNameTheGroup) }

func testErrorsNameTheGroup(t *testing.T) {
	h := testbed.StartHosts(t, 3, 4)
	x, ctx := []byte("x"), h.Context()
	refused := &engine.NotLeaderError{}
	if _, err := h.Rafts[0][3].Propose(ctx, x); !errors.As(err, &refused) || refused.Group != 3 || !strings.HasPrefix(err.Error(), "node 1 (group 3) is not the leader") {
		t.Errorf("before the group exists: %v", err)
	}
	if err := h.Rafts[0][4].Ready(ctx); err == nil || !strings.HasPrefix(err.Error(), "node 1 (group 4) is not a member") {
		t.Errorf("ready before the group exists: %v", err)
	}
	h.Initialize(3, 4)
	h.Write(0, 3, "x")
	leader, err := h.Rafts[0][3].WaitLeader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	leads := h.Rafts[leader.ID-1][3]
	other := &engine.LeadershipError{}
	if _, err := leads.Submit(ctx, engine.Proposal{Data: x, IfLeader: engine.LeaderID{Term: 99, Node: 1}}); !errors.As(err, &other) || other.Group != 3 || !strings.Contains(err.Error(), " (group 3) does not lead under") {
		t.Errorf("under another leadership: %v", err)
	}
	quorum := &engine.QuorumError{}
	for i := range h.Rafts {
		if r := h.Rafts[i][3]; r != leads {
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	soon, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	_, err = leads.EnsureLinearizable(soon)
	if !errors.As(err, &quorum) || quorum.Group != 3 || !strings.Contains(err.Error(), "(group 3)") {
		t.Errorf("a read without a quorum: %v", err)
	}
	if err := leads.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := leads.Propose(ctx, x); !errors.Is(err, engine.ErrStopped) || !strings.Contains(err.Error(), " (group 3) ") {
		t.Errorf("after Close: %v", err)
	}
}

// otherRule answers differently than a register.
type otherRule struct{}

func (otherRule) Apply(entries []engine.Entry, results []engine.Result) error {
	for i := range entries {
		results[i].Data = []byte("other")
	}
	return nil
}

// A rolling upgrade must halt at a host whose program doesn't fit one of its groups.
func TestHostWithADivergedGroupIsNotReady(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h := testbed.StartHosts(t, 3, 4, 5)
		h.Initialize(3, 4, 5)
		h.Write(0, 3, "x")
		ready := func() bool { return h.Hosts[2].Ready(h.Context()) == nil }
		diverged := func() bool { return errors.As(h.Hosts[2].Ready(h.Context()), new(*engine.DivergedError)) }
		reopen := func(group engine.GroupID) *engine.Raft {
			if err := h.Rafts[2][group].Close(); err != nil {
				t.Fatal(err)
			}
			r, err := h.Hosts[2].Open(group, engine.GroupConfig{}, otherRule{})
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		testbed.Until(t, "the host to be ready", ready)
		time.Sleep(2 * time.Second)

		differs := reopen(3)
		testbed.Until(t, "the host to notice the replay", diverged)
		if err := differs.Close(); err != nil {
			t.Fatal(err)
		}
		h.OpenGroup(2, 3)
		testbed.Until(t, "the host to be ready with the right program", ready)

		reopen(4)
		time.Sleep(5 * time.Second)
		h.Write(0, 4, "x")
		testbed.Until(t, "the host to report a running group", diverged)
	})
}
