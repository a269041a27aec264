package main

import (
	"crypto/tls"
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
	tls       *tls.Config // nil on loopback
}

// listenAdmin must run before [engine.Open], since the collector adds its hooks to config.
func listenAdmin(address string, config *engine.Config) (*adminServer, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	a := new(adminServer)
	if !resolved.IP.IsLoopback() {
		if config.TLS == nil {
			return nil, errors.New("anyone who reads its traffic would see the token and the backups; " +
				"want a loopback address, such as 127.0.0.1:8301, or TLS (-cert, -key and -ca)")
		}
		if a.tls, err = admin.TLS(*config); err != nil {
			return nil, err
		}
	}
	if a.listener, err = net.ListenTCP("tcp", resolved); err != nil {
		return nil, err
	}
	a.collector = metrics.NewCollector(config)
	return a, nil
}

func (a *adminServer) start(node *engine.Raft) (stop func() error) {
	a.collector.Attach(node)
	registry := prometheus.NewRegistry()
	registry.MustRegister(a.collector)
	all := prometheus.Gatherers{registry, prometheus.DefaultGatherer} // the latter describes the process
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", admin.Guard(promhttp.HandlerFor(all, promhttp.HandlerOpts{})))
	mux.Handle("/millrace/", admin.New(node, admin.Config{}))
	listener := a.listener
	if a.tls != nil {
		listener = tls.NewListener(listener, a.tls)
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: handshakeTimeout}
	// Goroutine: serves operators; stop ends it.
	go server.Serve(listener)
	return server.Close
}
