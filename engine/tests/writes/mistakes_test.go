package writes

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// answering is a state machine that answers each command by a function.
type answering func(command []byte) []byte

func (a answering) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		results[i].Data = a(e.Data)
	}
	return nil
}

func TestWaitForAWriteInvitesNoSecondOne(t *testing.T) {
	t.Parallel()
	node := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, err := range map[string]error{
		"WaitApplied":      node.WaitApplied(ctx, 100),
		"AppliedAtLeast":   testbed.Err(node.Wait(ctx, engine.AppliedAtLeast(100))),
		"CommittedAtLeast": testbed.Err(node.Wait(ctx, engine.All(engine.Established(), engine.CommittedAtLeast(100)))),
	} {
		if engine.FateOf(err) != engine.FateUnknown || !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v is %v", name, err, engine.FateOf(err))
		}
	}
	if _, err := node.Wait(ctx, engine.LeaderIs(2)); engine.ClassOf(err) != engine.ClassContext {
		t.Errorf("another condition: %v has the class %v", err, engine.ClassOf(err))
	}
}

func TestApplyThatCallsItsNodeIsReported(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(context.Context, *engine.Raft) error{
		"Propose": func(ctx context.Context, r *engine.Raft) error { return testbed.Err(r.Propose(ctx, nil)) },
		"a pool": func(ctx context.Context, r *engine.Raft) error {
			return testbed.Err(engine.NewSessionPool(r).Do(ctx, nil))
		},
		"a read": func(ctx context.Context, r *engine.Raft) error { return testbed.Err(r.EnsureLinearizable(ctx)) },
		"a wait": func(ctx context.Context, r *engine.Raft) error { return r.WaitApplied(ctx, 1000) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var log testbed.LogLines
			var self atomic.Pointer[engine.Raft]
			calling := answering(func(command []byte) []byte {
				if len(command) > 0 {
					_ = call(ctx, self.Load())
				}
				return nil
			})
			logs := func(cfg *engine.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) }
			node, neighbor := testbed.OpenAlone(t, calling, logs), testbed.OpenAlone(t, calling, logs)
			self.Store(node)
			for _, r := range []*engine.Raft{neighbor, node} {
				if err := r.SubmitAsync(t.Context(), engine.Proposal{Data: []byte("call")}, func(engine.Result, error) {}); err != nil {
					t.Fatal(err)
				}
			}
			testbed.Until(t, "Alive to fail", func() bool { return node.Alive(t.Context()) != nil && log.Count("calls its own node") > 0 })
			if err := node.Alive(t.Context()); !strings.Contains(err.Error(), "another goroutine") {
				t.Errorf("Alive returns %v", err)
			}
			if err := neighbor.Alive(t.Context()); err != nil {
				t.Errorf("a node that waits for another one: %v", err)
			}
			cancel()
			testbed.Until(t, "Alive to succeed again", func() bool { return node.Alive(t.Context()) == nil })
		})
	}
}

// TestSharedResultIsCopiedForEachCallerInTurn is not parallel, since it measures the heap.
func TestSharedResultIsCopiedForEachCallerInTurn(t *testing.T) {
	const commands = 1024
	document := bytes.Repeat([]byte("d"), 256<<10)
	node := testbed.OpenAlone(t, answering(func([]byte) []byte { return document }), func(*engine.Config) {})
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before, peak := heap(), 0
	var answered sync.WaitGroup
	for i := range commands {
		answered.Add(1)
		err := node.SubmitAsync(t.Context(), engine.Proposal{Data: []byte("get")}, func(r engine.Result, err error) {
			defer answered.Done()
			if err != nil || !bytes.Equal(r.Data, document) {
				t.Errorf("command %d gets %.10q, %v", i, r.Data, err)
			}
			clear(r.Data)
			if i%128 == 0 {
				peak = max(peak, heap()-before)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if answered.Wait(); peak > commands*len(document)/8 {
		t.Errorf("the results took %d MiB", peak>>20)
	}
}

func TestSmallResultKeepsLittleMemory(t *testing.T) {
	t.Parallel()
	node := testbed.OpenAlone(t, answering(func([]byte) []byte { return []byte("8 bytes.") }), func(*engine.Config) {})
	results, err := node.ProposeBatch(t.Context(), make([][]byte, 256))
	if err != nil {
		t.Fatal(err)
	}
	kept, neighbor := results[0].Data, weak.Make(&results[32].Data[0])
	clear(results)
	testbed.Until(t, "a result 256 bytes further on to be freed", func() bool {
		runtime.GC()
		return neighbor.Value() == nil
	})
	runtime.KeepAlive(kept)
}

func TestReadLogOfANodeInNoCluster(t *testing.T) {
	t.Parallel()
	node, err := engine.Open(testbed.PlaceAlone(t, engine.Config{NodeID: 1, ClusterID: "sole", Dir: t.TempDir(), Listen: "127.0.0.1:0"}), testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if entries, err := testbed.ReadAll(ctx, node, 1, node.Metrics().Commit); len(entries) > 0 || !errors.Is(err, engine.ErrNoState) {
		t.Errorf("got %d entries and %v, want ErrNoState", len(entries), err)
	}
}
