package targettest

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/node"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec/contract"
)

// Open opens a target.
type Open func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error)

// Form briefly measures a scenario. The safety check must find every write on every replica, and
// the counters must agree with it. logCounts says that those of the log count something.
//
// It checks the totals of the whole run. On a slow machine the measured time holds only parts of a
// few writes, so any of its counters may be zero.
func Form(t *testing.T, open Open, s setting.Scenario, logCounts bool) {
	t.Helper()
	j := measure.Job{Request: measure.Request{Scenario: s, GOGC: measure.GCPercent}, Progress: &measure.Progress{}}
	var before, total target.Counters
	j.Open = func(ctx context.Context, s setting.Scenario, site target.Site) (target.Target, error) {
		opened, err := open(ctx, s, site)
		if err == nil {
			before = opened.Counters() // etcd's log counts for the whole process
		}
		return opened, err
	}
	j.Settled = func(settled target.Target) {
		// A node in another process that answers late counts with what it said before.
		for range 5 {
			if total = settled.Counters().Sub(before); total.Frames > 0 {
				return
			}
		}
	}
	var one *result.Result
	for j.Duration = 0.2; j.Duration < 60; j.Duration *= 4 {
		j.Dir, total = t.TempDir(), target.Counters{}
		var err error
		if one, err = j.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(one.Safety.Reasons) > 0 {
			t.Fatalf("%+v", one.Safety)
		}
		// A busy machine may answer no write or no read in time, or cause an election, during
		// which no leader counts frames.
		if one.Invalid == "" && (one.Errors == 0 || total.Frames > 0) {
			break
		}
	}
	if problem := one.Problem(); problem != "" || len(one.Safety.Applied) != s.Nodes {
		t.Errorf("%s; %+v, want ok on %d replicas", problem, one.Safety, s.Nodes)
	}
	if total.Frames == 0 || total.Entries < total.Frames || (total.WALSyncs > 0) != logCounts || (total.WALBytes > one.Ops*uint64(s.Payload)) != logCounts {
		t.Errorf("%d frames with %d entries, %d bytes, %d syncs for %d writes", total.Frames, total.Entries, total.WALBytes, total.WALSyncs, one.Safety.Acknowledged)
	}
	t.Logf("%.0f put/s, %+v, %.0f puts a frame, %d syncs; %d errors, the first: %s", // a machine that stalls for a second triggers an election
		one.PutPerS, one.Latency, one.EntriesPerFrame, one.WALSyncs, one.Errors, one.FirstError)
}

// PlayNode runs the program's main function if a test has started this binary as a node. Call it
// first in TestMain.
func PlayNode(main func()) {
	if len(os.Args) > 1 && os.Args[1] == node.ChildCommand {
		main()
	}
}

// Deployed is [Form] for a library with a process per node, with remote clients and with embedded
// ones.
func Deployed(t *testing.T, library string, open Open, logCounts bool) {
	t.Helper()
	s := setting.Scenario{
		Target: library, Nodes: 3, Groups: 1, Clients: 8, Inflight: 2, Batch: 1, Payload: 128,
		Store: setting.StoreWAL, Net: setting.NetTCP, Processes: true, Connections: 4,
	}
	Form(t, open, s, logCounts)
	s.Store, s.Connections, s.Embedded = setting.StoreMemory, 0, true
	Form(t, open, s, false)
}

// Forwarding is [Form] for a library that forwards writes, with clients and deadlines at all nodes,
// in this process and in one each.
func Forwarding(t *testing.T, library string, open Open) {
	t.Helper()
	s := setting.Scenario{
		Target: library, Nodes: 3, Groups: 1, Clients: 16, Inflight: 1, Batch: 1, Payload: 128, Store: setting.StoreMemory, Net: setting.NetTCP,
		WriteAt: setting.WriteAtAny, Deadline: setting.Seconds(10 * time.Second),
	}
	Form(t, open, s, false)
	s.Processes, s.Embedded = true, true
	Form(t, open, s, false)
}

// Overload offers a target a hundred times its capacity, with deadlines. Writes must fail to be
// answered, and the safety check must hold once the backlog is applied.
func Overload(t *testing.T, open Open) {
	t.Helper()
	s := setting.Scenario{
		Nodes: 3, Groups: 1, Clients: 4, Inflight: 1, Batch: 1, Payload: 16, Store: setting.StoreMemory, Net: setting.NetInproc,
		Rate: 2000, Capacity: 20, Deadline: setting.Seconds(200 * time.Millisecond), Attempts: 2,
	}
	j := measure.Job{Request: measure.Request{Scenario: s, GOGC: measure.GCPercent}, Target: measure.Target{Open: open}, Progress: &measure.Progress{}}
	for j.Duration = 0.6; j.Duration < 60; j.Duration *= 2 { // on a busy machine, even the first write may be late
		j.Dir = t.TempDir()
		one, err := j.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(one.Safety.Reasons) > 0 {
			t.Fatalf("%+v", one.Safety)
		}
		if o := one.Overload; one.Safety.OK && o.Refused+o.Late > 0 {
			return
		}
		t.Logf("%+v, %+v", one.Overload, one.Safety)
		j.Scenario.Deadline *= 2
	}
	t.Error("no run was overloaded and proven safe")
}

// CloseWithWritesInFlight closes a target while it is written to: each write must get a result or
// an error. isRefusal accepts the library's own errors before that, since a stalled machine
// triggers an election. Each function in beside uses the target until that is closed.
func CloseWithWritesInFlight(t *testing.T, c target.Target, isRefusal func(error) bool, beside ...func()) {
	t.Helper()
	p, err := c.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	first := make(chan struct{})
	var once sync.Once
	for range 4 {
		// Goroutine: proposes until the target is closed; awaited below.
		wg.Go(func() {
			for {
				_, err := p.Propose(context.Background(), nil)
				if errors.Is(err, contract.ErrStopped) {
					return
				}
				if err != nil && !isRefusal(err) && !errors.As(err, new(*contract.UnknownError)) {
					t.Errorf("%v, want ErrStopped", err)
					return
				}
				once.Do(func() { close(first) })
			}
		})
	}
	for _, use := range beside {
		// Goroutine: uses the target while it is closed; awaited below.
		wg.Go(use)
	}
	<-first
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	wg.Wait()
	if _, err := c.Proposer(); !errors.Is(err, load.ErrGone) {
		t.Errorf("after Close: %v, want ErrGone", err)
	}
}
