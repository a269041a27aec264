package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/leaks"
)

func TestMain(m *testing.M) {
	targettest.PlayNode(main)
	quieten()
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// opens returns the function that opens targets with a log engine.
func opens(l logEngine) targettest.Open {
	return func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		return open(ctx, setUp{log: l}, s, site)
	}
}

// short lists the scenarios that run with -short.
var short = []string{"tan, memory, empty puts", "tan, durable, over TCP", "pebble, durable, over TCP", "more than the queue takes"}

// TestForms briefly runs each scenario. The safety check must find every write on every replica.
func TestForms(t *testing.T) {
	for name, s := range map[string]setting.Scenario{
		"tan, memory, empty puts":    {Clients: 256, Inflight: 1, Batch: 1, Payload: 0, Store: setting.StoreMemory, Net: setting.NetInproc},
		"tan, memory, windows":       {Clients: 8, Inflight: 32, Batch: 1, Payload: 128, Store: setting.StoreMemory, Net: setting.NetInproc},
		"tan, memory over TCP":       {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreMemory, Net: setting.NetTCP},
		"tan, durable, over TCP":     {Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: setting.StoreWAL, Net: setting.NetTCP},
		"tan, durable, empty puts":   {Clients: 16, Inflight: 1, Batch: 16, Payload: 0, Store: setting.StoreWAL, Net: setting.NetTCP},
		"tan, durable, large puts":   {Clients: 4, Inflight: 1, Batch: 1, Payload: 2 << 20, Store: setting.StoreWAL, Net: setting.NetTCP},
		"pebble, memory, empty puts": {Clients: 256, Inflight: 1, Batch: 1, Payload: 0, Store: setting.StoreMemory, Net: setting.NetInproc},
		"pebble, durable, over TCP":  {Clients: 256, Inflight: 1, Batch: 1, Payload: 128, Store: setting.StoreWAL, Net: setting.NetTCP},
		"pebble, durable in process": {Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreWAL, Net: setting.NetInproc},
		"more than the queue takes":  {Clients: 4500, Inflight: 1, Batch: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc},
		"one call that exceeds it":   {Clients: 2, Inflight: 1, Batch: 5000, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc},
		"a window that exceeds it":   {Clients: 2, Inflight: 5000, Batch: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc},
	} {
		s.Nodes = 3
		l := tanLog
		if strings.HasPrefix(name, string(pebbleLog)) {
			l = pebbleLog
		}
		t.Run(name, func(t *testing.T) {
			if testing.Short() && !slices.Contains(short, name) {
				t.Skip("one of many forms")
			}
			targettest.Form(t, opens(l), s, false)
		})
	}
}

// TestGroups checks several groups on the same nodes, which take turns in leading them.
func TestGroups(t *testing.T) {
	for _, l := range []logEngine{tanLog, pebbleLog} {
		s := setting.Scenario{Nodes: 3, Groups: 5, Clients: 64, Inflight: 1, Batch: 1, Payload: 64, Store: setting.StoreWAL, Net: setting.NetTCP}
		targettest.Form(t, opens(l), s, false)
	}
}

// TestFiles checks that the log is in the given directory with store wal, and that store memory
// writes no log there.
func TestFiles(t *testing.T) {
	for _, l := range []logEngine{tanLog, pebbleLog} {
		for store, want := range map[string]bool{setting.StoreWAL: true, setting.StoreMemory: false} {
			dir := t.TempDir()
			c, err := open(t.Context(), setUp{log: l}, setting.Scenario{Nodes: 3, Clients: 1, Store: store, Net: setting.NetInproc}, target.Site{Dir: dir})
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			logs := 0
			err = filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
				if strings.HasSuffix(path, ".log") {
					logs++
				}
				return err
			})
			if err != nil || (logs >= 3) != want {
				t.Errorf("%s, store %s: %d logs, %v", l, store, logs, err)
			}
		}
	}
}

// TestCloseAnswersWhatWaits closes the cluster with writes in flight: each must get a result or an
// error.
func TestCloseAnswersWhatWaits(t *testing.T) {
	c, err := open(t.Context(), setUp{log: tanLog}, setting.Scenario{Nodes: 3, Clients: 4, Store: setting.StoreMemory, Net: setting.NetTCP}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	p, err := c.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	isDropped := func(err error) bool { return errors.Is(err, errDropped) }
	targettest.CloseWithWritesInFlight(t, c, isDropped, func() {
		for {
			err := p.ProposeAsync(nil, func(_ contract.Result, err error) {
				if err != nil && !errors.As(err, new(*contract.UnknownError)) && !isDropped(err) {
					t.Errorf("%v, want an unknown fate or that it was dropped", err)
				}
			})
			if errors.Is(err, contract.ErrStopped) {
				return
			}
			if err != nil && !errors.Is(err, contract.ErrBusy) {
				t.Error(err)
			}
		}
	})
}

// TestWhatCouldNotHappen checks that writes that certainly failed are distinguished from those that
// may still be committed.
func TestWhatCouldNotHappen(t *testing.T) {
	opened, err := open(t.Context(), setUp{log: tanLog}, setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	leader, err := c.Leader()
	if err != nil {
		t.Fatal(err)
	}
	var unknown *contract.UnknownError
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := leader.Propose(ended, []byte("x")); !errors.Is(err, context.Canceled) || errors.As(err, &unknown) {
		t.Errorf("a context that has ended: %v", err)
	}
	// A leader without followers can't commit. Closing it leaves the write's outcome unknown,
	// unless it stepped down first and dropped the write.
	for _, n := range c.Nodes {
		if n != leader {
			if err := n.host.StopShard(c.group); err != nil {
				t.Fatal(err)
			}
		}
	}
	answer := make(chan error, 1)
	if err := leader.ProposeAsync([]byte("x"), func(_ contract.Result, err error) { answer <- err }); err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	if err := <-answer; !errors.As(err, &unknown) && !errors.Is(err, errDropped) {
		t.Errorf("a leader without followers: %v, want an unknown fate", err)
	}
	if _, err := leader.Propose(t.Context(), []byte("x")); !errors.Is(err, contract.ErrStopped) || errors.As(err, &unknown) {
		t.Errorf("after Close: %v, want ErrStopped", err)
	}
}

// put writes datas and retries on failure, since a machine that stalls for a second triggers an
// election.
func put(t *testing.T, c *cluster, datas [][]byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := target.Await(ctx, func() error {
		leader, err := c.Leader()
		if err != nil {
			return err
		}
		_, err = leader.ProposeBatch(ctx, datas)
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// TestLogIsCut checks that empty snapshots let the library drop entries, which bounds memory.
func TestLogIsCut(t *testing.T) {
	for _, l := range []logEngine{tanLog, pebbleLog} {
		opened, err := open(t.Context(), setUp{log: l}, setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		c := opened.(*cluster)
		put(t, c, make([][]byte, 1000))
		if err := c.Settle(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			option := dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionOverhead: 50}
			if _, err := n.host.SyncRequestSnapshot(ctx, c.group, option); err != nil {
				t.Fatal(err)
			}
			err := target.Await(ctx, func() error {
				reader, err := n.host.GetLogReader(c.group)
				if err != nil {
					return err
				}
				if first, _ := reader.GetRange(); first < 900 {
					return errors.New("the log is not cut")
				}
				return nil
			})
			if err != nil {
				t.Errorf("%s: %v", l, err)
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestLogIsCutByItself writes enough entries for the library to compact the log as configured.
func TestLogIsCutByItself(t *testing.T) {
	opened, err := open(t.Context(), setUp{log: tanLog}, setting.Scenario{Nodes: 3, Clients: 1, Store: setting.StoreMemory, Net: setting.NetInproc}, target.Site{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := opened.(*cluster)
	puts := make([][]byte, 1024)
	for n := 0; n < logsKept+2*snapshotAfter; n += len(puts) {
		put(t, c, puts)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for _, n := range c.Nodes {
		reader, err := n.host.GetLogReader(c.group)
		if err != nil {
			t.Fatal(err)
		}
		err = target.Await(ctx, func() error {
			if first, last := reader.GetRange(); first < 1000 {
				return fmt.Errorf("the log still has entries %d to %d", first, last)
			}
			return nil
		})
		if err != nil {
			t.Errorf("node %d: %v", n.replica, err)
		}
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

func TestOverload(t *testing.T) {
	targettest.Overload(t, func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		return open(ctx, setUp{log: tanLog}, s, site)
	})
}

func TestProcessPerNode(t *testing.T) {
	l := with(tanLog)
	targettest.Deployed(t, l.Name, l.Start, false)
}

func TestWritesAtAnyNode(t *testing.T) {
	l := with(tanLog)
	targettest.Forwarding(t, l.Name, l.Start)
}
