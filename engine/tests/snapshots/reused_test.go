package snapshots

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// usedSerial is the first command of a session, which has taken effect.
type usedSerial struct {
	session engine.SessionID
	result  engine.Result
}

func useSerial(t *testing.T, r *engine.Raft) usedSerial {
	t.Helper()
	s := testbed.OpenSession(t, r)
	result, err := r.Submit(t.Context(), engine.Proposal{Data: []byte("first"), Session: s})
	if err != nil {
		t.Fatal(err)
	}
	return usedSerial{s.ID(), result}
}

// reuse sends data under the used serial through each kind of call, and passes on the outcomes.
func (u usedSerial) reuse(t *testing.T, r *engine.Raft, data string, check func(string, engine.Result, error)) {
	t.Helper()
	ctx := t.Context()
	result, err := r.ProposeOnce(ctx, u.session, 1, []byte(data))
	check("ProposeOnce", result, err)

	outdated := engine.SessionState{ID: u.session, Next: 1}
	s := testbed.Resume(t, r, outdated, engine.Forwarding())
	result, err = s.Do(ctx, []byte(data))
	check("Do", result, err)
	if open := s.State().Open; len(open) > 0 {
		t.Errorf("commands %v stay open", open)
	}

	s = testbed.Resume(t, r, outdated, engine.Forwarding())
	done := make(chan struct{})
	err = r.SubmitAsync(ctx, engine.Proposal{Data: []byte(data), Session: s}, func(result engine.Result, err error) {
		check("SubmitAsync", result, err)
		close(done)
	})
	if err != nil {
		t.Fatal(err)
	}
	<-done
}

// wantFirstResult checks that data counts as a retry.
func (u usedSerial) wantFirstResult(t *testing.T, r *engine.Raft, data string) {
	t.Helper()
	u.reuse(t, r, data, func(call string, result engine.Result, err error) {
		if err != nil || result.LogID != u.result.LogID || !bytes.Equal(result.Data, u.result.Data) {
			t.Errorf("%s of %q on node %d: %v and %v, want %v", call, data, r.NodeID(), result, err, u.result)
		}
	})
}

// wantToldApart checks that other data gets an error, and a retry doesn't.
func (u usedSerial) wantToldApart(t *testing.T, r *engine.Raft) {
	t.Helper()
	u.wantFirstResult(t, r, "first")
	u.reuse(t, r, "other", func(call string, _ engine.Result, err error) {
		e, is := err.(*engine.SerialReusedError)
		if !is || e.LogID != u.result.LogID || !bytes.Equal(e.Result, u.result.Data) || e.ResultLost {
			t.Errorf("%s on node %d: %#v, want a SerialReusedError with %v", call, r.NodeID(), err, u.result)
		}
		// "Done" would lose another command, and "not done" would make a retry pay twice.
		if engine.FateOf(err) != engine.FateUnknown {
			t.Errorf("%s: the outcome is %v, want unknown", call, engine.FateOf(err))
		}
	})
}

// restartFromSnapshots restarts all nodes with purged logs.
func restartFromSnapshots(c *testbed.Cluster, ids ...codec.NodeID) {
	c.AwaitApplied()
	c.Purge(ids...)
	for _, id := range ids {
		c.Close(id)
	}
	for _, id := range ids {
		c.Open(id)
	}
	c.Leader()
}

// The command is the first write of a new cluster.
func TestReusedSerialIsRefused(t *testing.T) {
	o := testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.ManualSnapshots}
	inMemory, _ := testbed.Kept(o)
	onDisk, _ := testbed.OnDisks(o)
	for name, o := range map[string]testbed.Options{"in memory": inMemory, "on disk": onDisk} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := testbed.Start(t, o)
			used := useSerial(t, c.Leader())
			for range 2 {
				for _, r := range c.Nodes {
					used.wantToldApart(t, r)
				}
				restartFromSnapshots(c, 1, 2, 3)
			}
			c.Once(1)
		})
	}
}

// verbose returns results above the size of any other refusal, and overwrites its commands.
type verbose struct{}

func (verbose) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		results[i].Data = []byte(strings.Repeat(string(e.Data), codec.RefusalTextMax))
		clear(e.Data)
	}
	return nil
}

func TestReusedSerialThroughAWitness(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.WithWitness(testbed.Options{Nodes: 3, TCP: true,
			Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) { return verbose{}, &testbed.Register{} }}))
		used := useSerial(t, c.Leader())
		for _, r := range c.Nodes {
			used.wantToldApart(t, r)
		}
	})
}

func exportedSessions(t *testing.T, r *engine.Raft) []byte {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "export")
	if _, err := r.Export(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	export, err := engine.OpenExport(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer export.Close()
	return export.Sessions()
}
