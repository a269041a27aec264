package tracing_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/tracing"
)

// sink is a state machine without state.
type sink struct{}

func (sink) Apply([]engine.Entry, []engine.Result) error { return nil }

// Trace a write. This exporter keeps the spans in memory; a program passes one that sends them,
// such as that of package otlptracehttp, and nothing else changes.
func ExampleObserver() {
	ctx := context.Background()
	exporter := tracetest.NewInMemoryExporter()
	provider := trace.NewTracerProvider(trace.WithBatcher(exporter))
	defer provider.Shutdown(ctx)
	if err := write(ctx, provider); err != nil {
		fmt.Println(err)
	}
	if err := provider.ForceFlush(ctx); err != nil {
		fmt.Println(err)
	}
	var names []string
	for _, span := range exporter.GetSpans() {
		names = append(names, span.Name)
	}
	slices.Sort(names)
	fmt.Println(strings.Join(names, "\n"))
	// Output:
	// millrace.answer
	// millrace.apply
	// millrace.intake
	// millrace.propose
	// millrace.quorum
	// millrace.wal_sync
	// millrace.wal_write
	// order
}

// write starts a node and writes to it, in a span.
func write(ctx context.Context, provider *trace.TracerProvider) error {
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cfg := engine.Config{NodeID: 1, ClusterID: "orders", Dir: dir, Listen: "127.0.0.1:0"}
	cfg.Observers = append(cfg.Observers, tracing.Observer(provider))
	node, err := engine.Open(cfg, sink{})
	if err != nil {
		return err
	}
	defer node.Close()
	if err := node.Initialize(ctx, engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		return err
	}
	if _, err := node.WaitLeader(ctx); err != nil {
		return err
	}
	ctx, span := provider.Tracer("shop").Start(ctx, "order")
	defer span.End()
	_, err = node.Propose(ctx, []byte("cup"))
	return err
}
