package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	targettest.PlayNode(main)
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

func durable() setting.Scenario {
	return setting.Scenario{
		Target: setting.MillracePebble, Nodes: 3, Groups: 1, Clients: 8, Inflight: 2, Batch: 1, Payload: 128,
		Store: setting.StoreWAL, Net: setting.NetTCP,
	}
}

func TestInOneProcess(t *testing.T) { targettest.Form(t, open, durable(), true) }

func TestProcessPerNode(t *testing.T) {
	s := durable()
	s.Processes, s.Connections = true, 4
	targettest.Form(t, library().Start, s, true)
}

func TestLogInMemoryIsUnsupported(t *testing.T) {
	s := durable()
	s.Store = setting.StoreMemory
	if _, err := open(t.Context(), s, target.Site{Dir: t.TempDir()}); !errors.Is(err, target.ErrUnsupported) {
		t.Errorf("got %v, want %v", err, target.ErrUnsupported)
	}
}

func TestMissingEventIsFound(t *testing.T) {
	s := durable()
	s.Nodes = 1
	c, err := open(t.Context(), s, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c.(*cluster).Nodes[0].machine.Add(engine.LogID{}, time.Time{}, []byte("never stored"))
	if err := c.Close(); err == nil || !strings.Contains(err.Error(), "the database holds") {
		t.Errorf("Close returned %v, want that the database differs", err)
	}
}
