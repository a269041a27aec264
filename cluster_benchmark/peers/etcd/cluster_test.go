package main

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	targettest.PlayNode(main)
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// TestForms briefly runs each scenario. The safety check must find every write on every replica.
func TestForms(t *testing.T) {
	for name, s := range map[string]setting.Scenario{
		"memory, empty puts":  {Clients: 256, Inflight: 1, Batch: 1, Payload: 0, Store: setting.StoreMemory, Net: setting.NetInproc},
		"memory, windows":     {Clients: 8, Inflight: 32, Batch: 1, Payload: 128, Store: setting.StoreMemory, Net: setting.NetInproc},
		"durable, over TCP":   {Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: setting.StoreWAL, Net: setting.NetTCP},
		"durable, empty puts": {Clients: 16, Inflight: 1, Batch: 16, Payload: 0, Store: setting.StoreWAL, Net: setting.NetTCP},
		"durable, large puts": {Clients: 4, Inflight: 1, Batch: 1, Payload: 2 << 20, Store: setting.StoreWAL, Net: setting.NetTCP},
		"memory over TCP":     {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreMemory, Net: setting.NetTCP},
		"durable, in process": {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreWAL, Net: setting.NetInproc},
		"reads by index":      {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreWAL, Net: setting.NetTCP, ReadRatio: 0.5, Read: setting.ReadLinearizable},
		"reads by lease":      {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreMemory, Net: setting.NetInproc, ReadRatio: 0.9, Read: setting.ReadLease},
	} {
		s.Nodes = 3
		t.Run(name, func(t *testing.T) {
			targettest.Form(t, open, s, s.Store == setting.StoreWAL)
		})
	}
}

// TestCloseAnswersWhatWaits closes the cluster with writes and reads in flight: each must get a
// result or an error.
func TestCloseAnswersWhatWaits(t *testing.T) {
	c, err := open(t.Context(), setting.Scenario{Nodes: 3, Clients: 4, Store: setting.StoreMemory, Net: setting.NetTCP}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	r, err := c.(load.ReadSource).Reader(0)
	if err != nil {
		t.Fatal(err)
	}
	targettest.CloseWithWritesInFlight(t, c, func(err error) bool { return errors.Is(err, errNotLeading) }, func() {
		err := error(nil)
		for err == nil || errors.Is(err, errNotLeading) {
			_, err = r.Read(context.Background())
		}
		if !errors.Is(err, contract.ErrStopped) {
			t.Errorf("read: %v, want ErrStopped", err)
		}
	})
}

// TestLeaderFails stops the leader: another node must take over and accept writes, and the
// remaining replicas must agree.
func TestLeaderFails(t *testing.T) {
	opened, err := open(t.Context(), setting.Scenario{Nodes: 3, Clients: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	book := safety.NewBook(0, 16)
	data := make([]byte, 16)
	put := func() {
		p, err := c.Proposer()
		if err != nil {
			t.Fatal(err)
		}
		serial := book.Issue(data)
		r, err := p.Propose(t.Context(), data)
		if err != nil {
			t.Fatal(err)
		}
		book.Acknowledge(serial, r.LogID)
	}
	put()
	old, err := c.Leader()
	if err != nil {
		t.Fatal(err)
	}
	if err := old.close(); err != nil {
		t.Fatal(err)
	}
	if err := target.Await(t.Context(), func() error { _, err := c.Leader(); return err }); err != nil {
		t.Fatal(err)
	}
	put()
	if now, _ := c.Leader(); now == old {
		t.Error("a closed node leads")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := c.Settle(ctx); err == nil {
		t.Error("the closed node has applied everything")
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	var left []*safety.Machine
	for i, m := range c.Replicas() {
		if c.Nodes[i] != old {
			left = append(left, m)
		}
	}
	if v := safety.Check([]*safety.Book{&book}, left, nil); !v.OK || v.Acknowledged != 2 {
		t.Errorf("%+v, want 2 puts, ok", v)
	}
}

// TestWALFails checks that a write is not acknowledged if its sync fails, and that Close returns
// the cause.
func TestWALFails(t *testing.T) { synctest.Test(t, testWALFails) }

func testWALFails(t *testing.T) {
	opened, err := open(t.Context(), setting.Scenario{Nodes: 1, Clients: 1, Store: setting.StoreWAL, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	p, err := c.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Propose(t.Context(), []byte("answered")); err != nil {
		t.Fatal(err)
	}
	// The commit index may be saved after the answer. The next write must be the first to find the
	// file closed.
	synctest.Wait()
	if err := c.Nodes[0].log.wal.Close(); err != nil {
		t.Fatal(err)
	}
	var unknown *contract.UnknownError
	if _, err := p.Propose(t.Context(), []byte("x")); !errors.As(err, &unknown) || !errors.Is(err, os.ErrClosed) {
		t.Errorf("propose: %v, want an unknown fate because of a closed file", err)
	}
	if _, err := p.Propose(t.Context(), []byte("x")); !errors.Is(err, os.ErrClosed) {
		t.Errorf("propose again: %v, want that the file is closed", err)
	}
	if err := c.Close(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("close: %v, want that the file is closed", err)
	}
}

func TestOverload(t *testing.T) {
	targettest.Overload(t, open)
}

func TestProcessPerNode(t *testing.T) {
	l := library()
	targettest.Deployed(t, l.Name, l.Start, true)
}

func TestWritesAtAnyNode(t *testing.T) {
	l := library()
	targettest.Forwarding(t, l.Name, l.Start)
}
