package membership

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// lostDisk is a cluster of two whose first node has stopped, and will return with an empty disk.
type lostDisk struct {
	t        *testing.T
	machine  *site.Machine
	hosted   bool
	cfg      engine.Config
	survivor emptyNode
}

// eachLostDisk runs a test for lone nodes and hosts, with a generated and a fixed ID.
func eachLostDisk(t *testing.T, test func(*testing.T, lostDisk)) {
	for _, hosted := range []bool{false, true} {
		for _, cfg := range []engine.Config{
			{ElectionTimeoutMin: 50 * time.Millisecond, HeartbeatInterval: 10 * time.Millisecond},
			{NodeID: 1},
		} {
			testbed.RunVirtually(t, fmt.Sprint("hosted=", hosted, ",id=", cfg.NodeID), func(t *testing.T) {
				s := site.New(t, testbed.Nearby)
				cfg.SegmentBytes = 64 << 10
				survivor := openEmpty(t, s.Machine(2), hosted, engine.Config{}, testbed.NewRegister())
				l := lostDisk{t, s.Machine(1), hosted, cfg, survivor}
				growAndClose(t, l.open(0), survivor)
				test(t, l)
			})
		}
	}
}

// open starts the first node with an empty disk, and a state machine that takes time to open.
func (l lostDisk) open(takes time.Duration) emptyNode {
	sm := slowDatabase{testbed.NewDiskRegister(&testbed.RegisterDisk{}), time.After(takes)}
	return openEmpty(l.t, l.machine, l.hosted, l.cfg, sm)
}

func (l lostDisk) wantRefusal(r *engine.Raft, when string) {
	l.t.Helper()
	err := initializeAlone(l.t, r)
	refused := errors.Is(err, engine.ErrInitialized)
	if l.cfg.NodeID != 0 {
		refused = errors.As(err, new(*engine.IncarnationError))
	}
	if !refused || len(r.Metrics().Membership.Nodes) > 0 {
		l.t.Fatalf("%s: got %v, want a refusal and no membership", when, err)
	}
}

func (n emptyNode) stop(t *testing.T) {
	if err := n.process.Close(); err != nil {
		t.Fatal(err)
	}
}

func (n emptyNode) openGroup(t *testing.T, id engine.GroupID) *engine.Raft {
	r, err := n.host.Open(id, engine.GroupConfig{}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Each start also falls at another point between two dials of the survivor.
func TestNoSecondClusterHoweverLongOpenTakes(t *testing.T) {
	eachLostDisk(t, func(t *testing.T, l lostDisk) {
		for i, ms := range []time.Duration{0, 0, 0, 0, 0, 0, 300, 600, 900, 1100, 2900, 3500, 4500, 10_000, 70_000} {
			<-time.After(10*time.Second + time.Duration(i)*170*time.Millisecond)
			n := l.open(ms * time.Millisecond)
			l.wantRefusal(n.Raft, fmt.Sprint("after an Open of ", ms*time.Millisecond))
			n.stop(t)
		}
	})
}

// A dial counts for only three seconds, so each one must renew the refusal.
func TestNoSecondClusterHoweverLateTheCall(t *testing.T) {
	eachLostDisk(t, func(t *testing.T, l lostDisk) {
		n, began := l.open(0), time.Now()
		for i := range 20 {
			<-time.After(time.Duration(i) * 370 * time.Millisecond)
			if l.hosted {
				l.wantRefusal(n.openGroup(t, engine.GroupID(2+i)), fmt.Sprint("a new group after ", time.Since(began)))
			}
			l.wantRefusal(n.Raft, fmt.Sprint("after ", time.Since(began)))
		}
	})
}

func TestRefusalOutlastsAMissedDialAndThenEnds(t *testing.T) {
	eachLostDisk(t, func(t *testing.T, l lostDisk) {
		n := l.open(0)
		<-time.After(10 * time.Second)
		l.survivor.stop(t)
		<-time.After(1900 * time.Millisecond)
		if l.hosted {
			n.Raft = n.openGroup(t, 2)
		}
		l.wantRefusal(n.Raft, "soon after the last dial")

		ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
		defer cancel()
		err := n.WaitApplied(ctx, 1)
		if !l.hosted && l.cfg.NodeID != 0 {
			// This member has heard the rejection itself, and knows that it gets no entries.
			if !errors.As(err, new(*engine.IncarnationError)) {
				t.Errorf("WaitApplied returns %v, want an IncarnationError", err)
			}
			return
		}
		<-ctx.Done()
		if err := initializeAlone(t, n.Raft); err != nil {
			t.Errorf("three seconds after the last dial: %v", err)
		}
	})
}

func TestHostThatDialedAWrongAddressCreatesGroups(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		s := site.New(t, testbed.Nearby)
		n, other := openUnnamed(t, s.Machine(1), true), openUnnamed(t, s.Machine(2), true)
		if err := errors.Join(
			initializeAlone(t, n.Raft),
			testbed.Err(n.WaitLeader(t.Context())),
			testbed.Err(n.ChangeMembership(t.Context(), engine.AddLearner(engine.Node{ID: 7, Address: other.Addr()}))),
		); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if err := errors.Join(n.Close(), initializeAlone(t, n.openGroup(t, 2))); err != nil {
			t.Error(err)
		}
	})
}
