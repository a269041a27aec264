package writes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// TestInitializeWhoseCallerLeaves: it may still take effect, and does here.
func TestInitializeWhoseCallerLeaves(t *testing.T) {
	testbed.Watched(t, testInitializeWhoseCallerLeaves)
}

func testInitializeWhoseCallerLeaves(t *testing.T) {
	log := &testbed.StallingLog{Log: engine.MemoryLog(), Stalled: true}
	r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	must(t, r.Initialize(ended, m), "context.Canceled", engine.FateNotDone)
	soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	must(t, r.Initialize(soon, m), "UnknownError", engine.FateUnknown)
	log.Stall(false)
	if _, err := r.Wait(t.Context(), engine.Established()); err != nil {
		t.Fatal(err)
	}
	must(t, r.Initialize(t.Context(), m), "ErrInitialized", engine.FateNotDone)
}

// TestWhatANodeThatFailsHadNotTaken: proposals that had not reached the log certainly had no
// effect; the others may have.
func TestWhatANodeThatFailsHadNotTaken(t *testing.T) {
	testbed.Watched(t, testWhatANodeThatFailsHadNotTaken)
}

func testWhatANodeThatFailsHadNotTaken(t *testing.T) {
	log := &testbed.StallingLog{Log: engine.MemoryLog()}
	sm := &testbed.KeptRegister{Register: testbed.Register{Changed: make(chan struct{})}}
	r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.Log, cfg.Transport = log, netio.NewNetwork().Transport(1, "test", log.Incarnation())
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax, cfg.HeartbeatInterval = 20*time.Millisecond, 30*time.Millisecond, 5*time.Millisecond
		cfg.Keep = engine.LogKeep{}
	})
	for n := range 3 {
		if _, err := r.Propose(t.Context(), fmt.Append(nil, n)); err != nil {
			t.Fatal(err)
		}
	}
	at, err := r.Trigger().Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	log.Stall(true)
	purged := make(chan error, 1)
	go func() { purged <- r.Trigger().Purge(t.Context(), at.Index) }()
	synctest.Wait() // the purge waits for the disk
	answered, lost := make(chan error, 1), errors.New("the disk is lost")
	if err := r.Inspect(t.Context(), func(*engine.View) { // the node takes proposals after this
		if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("late")}, func(_ engine.Result, err error) { answered <- err }); err != nil {
			t.Error(err)
		}
		log.Report(0, lost)
	}); err != nil {
		t.Fatal(err)
	}
	err = <-answered
	must(t, err, "ErrStopped", engine.FateNotDone)
	if !errors.Is(err, lost) {
		t.Errorf("%v, want the cause in it", err)
	}
	must(t, <-purged, "UnknownError", engine.FateUnknown)
	if err := r.Close(); err != lost {
		t.Errorf("Close returns %v, want %v", err, lost)
	}
}

// TestCallsDuringAHandover wait for the end of the transfer, and then name the next leader.
func TestCallsDuringAHandover(t *testing.T) { testbed.Watched(t, testCallsDuringAHandover) }

func testCallsDuringAHandover(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.NoElections})
	c.Propose("x")
	c.AwaitApplied()
	leader := c.Leader()
	others := c.Others(leader.NodeID())
	c.AwaitAcks(leader)
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others[:1]) // the target does not hear that it is to campaign
	ended := make(chan error, 4)
	go func() { ended <- leader.TransferLeadership(t.Context(), others[0]) }()
	if _, err := leader.Wait(t.Context(), engine.When("the handover", func(m engine.Metrics) bool { return m.Blocked })); err != nil {
		t.Fatal(err)
	}
	calls := map[string]func() error{
		"Barrier": func() error { return testbed.Err(leader.Barrier(t.Context())) },
		"Propose": func() error { return testbed.Err(leader.Propose(t.Context(), []byte("late"))) },
	}
	_, err := leader.ChangeMembership(t.Context(), engine.AddLearner(codec.Node{ID: 9}))
	must(t, err, "ErrTransferInProgress", engine.FateNotDone)
	for name, call := range calls {
		go func() {
			err := call()
			var next *engine.NotLeaderError
			if !errors.As(err, &next) || next.Leader.ID != others[0] {
				err = fmt.Errorf("%s: %w, want the next leader's name", name, err)
			} else {
				err = nil
			}
			ended <- err
		}()
	}
	synctest.Wait() // all wait
	c.Cables.Heal()
	for range 1 + len(calls) {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	c.WantStates("x")
}

// TestWaitForALearnerEndsWithTheLeadership: only a leader knows the progress of others.
func TestWaitForALearnerEndsWithTheLeadership(t *testing.T) {
	testbed.Watched(t, testWaitForALearnerEndsWithTheLeadership)
}

func testWaitForALearnerEndsWithTheLeadership(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := c.Leader()
	if _, err := leader.ChangeMembership(t.Context(), engine.AddLearner(codec.Node{ID: 9, Address: "nowhere"})); err != nil {
		t.Fatal(err)
	}
	c.AwaitApplied()
	ended := make(chan error, 1)
	go func() { ended <- leader.WaitCaughtUp(t.Context(), c.Others(leader.NodeID())[0], 9) }()
	synctest.Wait() // it waits
	if err := leader.TransferLeadership(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	must(t, <-ended, "NotLeaderError", engine.FateNotDone)
}

// TestLeaseThatRunsOutWhileItIsRead: the result is discarded, and read again.
func TestLeaseThatRunsOutWhileItIsRead(t *testing.T) {
	testbed.Watched(t, testLeaseThatRunsOutWhileItIsRead)
}

func testLeaseThatRunsOutWhileItIsRead(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = 200*time.Millisecond, 400*time.Millisecond
		cfg.LeaseReads = true
	}})
	c.Propose("old")
	c.AwaitApplied()
	leader := c.Leader()
	cut := []codec.NodeID{leader.NodeID()}
	testbed.AwaitLease(t, leader)
	var seen []string
	err := leader.LeaseRead(t.Context(), func() error {
		if len(seen) == 0 { // the others take another leader, and go on
			c.Cables.Part(cut, c.Others(cut...))
			next := c.LeaderAmong(c.Others(cut...))
			if _, err := next.Propose(t.Context(), []byte("new")); err != nil {
				t.Error(err)
			}
			testbed.Until(t, "the lease to be over", func() bool {
				m := leader.Metrics()
				return m.Role != engine.RoleLeader || m.QuorumAge > 200*time.Millisecond
			})
		}
		seen = append(seen, fmt.Sprint(c.Machines[leader.NodeID()].Len()))
		c.Cables.Heal()
		return nil
	})
	if got := strings.Join(seen, " "); err != nil || got != "1 2" {
		t.Errorf("it has read %s entries, %v; want 1, which does not count, and then 2", got, err)
	}
}
