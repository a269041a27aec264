package tracing

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

// BenchmarkPropose writes one entry at a time to a node without a disk or peers, which is where a
// cost would show most.
func BenchmarkPropose(b *testing.B) {
	observers := []func(string, engine.NodeID) engine.Observer{Observer(trace.NewTracerProvider())} // which has no exporter
	for _, v := range []struct {
		name      string
		observers []func(string, engine.NodeID) engine.Observer
		sampler   trace.Sampler
	}{
		{"tracing=off", nil, trace.NeverSample()},
		{"tracing=on/sampled=false", observers, trace.NeverSample()},
		{"tracing=on/sampled=true", observers, trace.AlwaysSample()},
	} {
		b.Run(v.name, func(b *testing.B) {
			log := engine.MemoryLog()
			node, err := engine.Open(engine.Config{
				NodeID: 1, ClusterID: "one", Log: log, Transport: netio.NewNetwork().Transport(1, "one", log.Incarnation()), Observers: v.observers,
			}, sink{})
			if err != nil {
				b.Fatal(err)
			}
			defer node.Close()
			if err := node.Initialize(b.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
				b.Fatal(err)
			}
			if _, err := node.WaitLeader(b.Context()); err != nil {
				b.Fatal(err)
			}
			ctx, span := trace.NewTracerProvider(trace.WithSampler(v.sampler)).Tracer("test").Start(context.Background(), "caller")
			defer span.End()
			data := make([]byte, 128)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := node.Propose(ctx, data); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
