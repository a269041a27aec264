package main

import (
	"errors"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
	"github.com/millrace/millrace/engine/metrics"
)

// adminServer serves the engine's metrics, and the routes of the millrace command.
type adminServer struct {
	listener  net.Listener
	collector *metrics.Collector
}

// listenAdmin must run before [engine.Open], since the collector adds its hooks to config.
func listenAdmin(address string, config *engine.Config) (*adminServer, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if !resolved.IP.IsLoopback() {
		return nil, errors.New("anyone who reaches it could read and replace all data; want a loopback address, such as 127.0.0.1:8301")
	}
	listener, err := net.ListenTCP("tcp", resolved)
	if err != nil {
		return nil, err
	}
	return &adminServer{listener: listener, collector: metrics.NewCollector(config)}, nil
}

func (a *adminServer) start(node *engine.Raft) (stop func() error) {
	a.collector.Attach(node)
	registry := prometheus.NewRegistry()
	registry.MustRegister(a.collector)
	all := prometheus.Gatherers{registry, prometheus.DefaultGatherer} // the latter describes the process
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", admin.Guard(promhttp.HandlerFor(all, promhttp.HandlerOpts{})))
	mux.Handle("/millrace/", admin.New(node, admin.Config{}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: handshakeTimeout}
	// Goroutine: serves operators; stop ends it.
	go server.Serve(a.listener)
	return server.Close
}
