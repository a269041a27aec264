package node

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/health"
	"github.com/millrace/millrace/engine/metrics"
)

// newRefusals returns the counter of rejected clients.
func newRefusals() prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name: "millrace_benchmark_refused_clients_total", Help: "Clients of the benchmark suite that were not let in.",
	})
}

// pages returns the HTTP handler for a node's metrics and health probes.
func pages(collector *metrics.Collector, node *engine.Raft, refusals prometheus.Counter) http.Handler {
	collector.Attach(node)
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector, refusals, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.Handle("GET /readyz", health.Ready(node))
	mux.Handle("GET /livez", health.Alive(node))
	return mux
}
