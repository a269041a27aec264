package hosts

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// openSoleHost returns a host that is the only voter of a group for each state machine.
func openSoleHost(t *testing.T, log engine.Log, sms ...engine.StateMachine) (*engine.Host, []*engine.Raft) {
	t.Helper()
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "sole", Log: log, Transport: netio.NewNetwork().Transport(1, "sole", log.Incarnation()),
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() }) // a test that cares has seen its error
	var groups []*engine.Raft
	for i, sm := range sms {
		r, err := host.Open(engine.GroupID(i+1), engine.GroupConfig{}, sm)
		if err == nil {
			err = r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1}))
		}
		if err == nil {
			_, err = r.WaitLeader(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		groups = append(groups, r)
	}
	return host, groups
}

// A call that fails to wake its group would still complete at the next heartbeat. Here it would
// take time, which nothing else does.
func TestEveryCallWakesItsGroup(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		_, groups := openSoleHost(t, testbed.OpenFileLog(t, engine.Config{NodeID: 1, ClusterID: "sole", Dir: t.TempDir()}),
			testbed.NewRegister())
		lone := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
		for kind, r := range map[string]*engine.Raft{"on a host": groups[0], "alone": lone} {
			for name, call := range map[string]func() error{
				"Propose":   func() error { return testbed.Err(r.Propose(t.Context(), nil)) },
				"Barrier":   func() error { return testbed.Err(r.Barrier(t.Context())) },
				"ReadIndex": func() error { return testbed.Err(r.ReadIndex(t.Context())) },
				"a read during a round": func() error {
					read := make(chan error, 1)
					if err := r.Inspect(t.Context(), func(*engine.View) {
						go func() { read <- testbed.Err(r.EnsureLinearizable(t.Context())) }()
						synctest.Wait()
					}); err != nil {
						return err
					}
					return <-read
				},
			} {
				synctest.Sleep(3 * time.Second) // the group comes to rest
				began := time.Now()
				if err := call(); err != nil || time.Since(began) > 0 {
					t.Errorf("%s %s: %v after %v, want success at once", name, kind, err, time.Since(began))
				}
			}
		}
	})
}

// hookedLog is a log whose Close also calls a function.
type hookedLog struct {
	engine.Log
	closing func() error
}

func (l hookedLog) Close() error { return errors.Join(l.closing(), l.Log.Close()) }

// A host completes the accepted writes of all groups, then closes its log, and returns the error of
// that.
func TestHostClosesItsLogLast(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		answers, broken := make(chan error, 2), errors.New("broken")
		log := hookedLog{engine.MemoryLog(), func() error {
			if len(answers) != cap(answers) {
				t.Errorf("the log is closed after %d of %d answers", len(answers), cap(answers))
			}
			return broken
		}}
		slow := func(engine.Entry) error { time.Sleep(time.Second); return nil }
		host, groups := openSoleHost(t, log, &testbed.Blob{Applying: slow}, &testbed.Blob{Applying: slow})
		for _, r := range groups {
			if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(_ engine.Result, err error) { answers <- err }); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if err := host.Close(); !errors.Is(err, broken) {
				t.Errorf("Close: %v, want the log's error", err)
			}
		}
		if err := errors.Join(<-answers, <-answers); err != nil {
			t.Errorf("an accepted write: %v", err)
		}
	})
}
