package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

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
	cluster   string
	tls       *tls.Config // nil on loopback
}

// listenAdmin must run before [engine.Open], since the collector adds its hooks to config.
func listenAdmin(address string, config *engine.Config) (*adminServer, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	a := &adminServer{cluster: config.ClusterID}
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
	// With TLS, onlyNodes admits operators. On loopback, the handler wants MILLRACE_TOKEN.
	routes, listener := admin.New(node, admin.Config{AlreadyAuthenticated: a.tls != nil}), a.listener
	if a.tls != nil {
		routes, listener = a.onlyNodes(routes), tls.NewListener(listener, a.tls)
	}
	mux.Handle("/millrace/", routes)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: handshakeTimeout}
	// Goroutine: serves operators; stop ends it.
	go server.Serve(listener)
	return server.Close
}

// onlyNodes refuses requests without the certificate of a node. [admin.TLS] also admits the
// cluster's clients, but a program that may move money must not replace the data or the members.
func (a *adminServer) onlyNodes(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The handshake has required a certificate, and verified it.
		if !slices.ContainsFunc(r.TLS.PeerCertificates[0].URIs, a.namesNode) {
			refusal := fmt.Sprintf("the certificate is a client's, want that of a node of cluster %q", a.cluster)
			http.Error(w, refusal, http.StatusForbidden)
			return
		}
		routes.ServeHTTP(w, r)
	})
}

// namesNode reports whether a URI is spiffe://DOMAIN/millrace/CLUSTER/peer, with or without an ID.
func (a *adminServer) namesNode(uri *url.URL) bool {
	path := strings.Split(uri.EscapedPath(), "/") // the first part is empty
	if uri.Scheme != "spiffe" || len(path) < 4 || path[1] != "millrace" || path[3] != "peer" {
		return false
	}
	cluster, err := url.PathUnescape(path[2])
	return err == nil && cluster == a.cluster
}
