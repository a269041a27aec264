package admin

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/trust"
)

// TLS returns the configuration for an [http.Server] that admits only the nodes, clients and
// operators of the node's cluster, by the certificates in [engine.Config].TLS:
//
//	web := &http.Server{Handler: mux}
//	web.TLSConfig, err = admin.TLS(cfg) // cfg as for engine.Open
//	...
//	err = web.ServeTLS(listener, "", "")
//
// The server uses the same certificates as the nodes; docs/security.md explains how to create them,
// also for clients. Like the node, it uses renewed files for new connections. The node logs any
// problem with them. Without cfg.TLS, TLS returns an error.
func TLS(cfg engine.Config) (*tls.Config, error) {
	if cfg.TLS == nil {
		return nil, &engine.ConfigError{Field: "TLS", Value: "nil", Want: "the certificates of the node"}
	}
	node := cmp.Or(cfg.NodeID, 1) // a node that generates its ID has a certificate for any node
	own, err := trust.Open(sourceOf(*cfg.TLS), cfg.ClusterID, node, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("setting TLS: %w", err)
	}
	f := &fresh{own: own, looked: time.Now()}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			f.look()
			now := own.Server(trust.Anyone)
			if now.GetConfigForClient == nil {
				return now, nil
			}
			chosen, err := now.GetConfigForClient(hello) // crypto/tls asks only the first configuration
			return cmp.Or(chosen, now), err
		},
	}, nil
}

// ClientTLS returns the client configuration for a server that uses [TLS], given the files of a
// client, operator or node of the cluster:
//
//	files, err := admin.ClientTLS(engine.TLS{Certificate: "client.pem", Key: "client.key", Authorities: "authorities.pem"})
//	...
//	client := &http.Client{Transport: &http.Transport{TLSClientConfig: files}}
//
// Errors name the field of files, the file, the problem and what is expected.
func ClientTLS(files engine.TLS) (*tls.Config, error) {
	own, err := trust.OpenOwner(sourceOf(files), slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return own.Client(), nil
}

func sourceOf(files engine.TLS) trust.Source {
	return trust.Source{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities, Config: files.Config}
}

// The files are read again at most every lookInterval, when a client connects. A disk that hangs
// delays it by lookMax.
const (
	lookInterval = 2 * time.Second
	lookMax      = time.Second
)

// fresh keeps certificates up to date.
type fresh struct {
	own *trust.Credentials

	mu      sync.Mutex // connections come on goroutines of their own
	looking chan struct{}
	looked  time.Time
}

// look reads changed files.
func (f *fresh) look() {
	f.mu.Lock()
	if f.looking == nil && time.Since(f.looked) >= lookInterval {
		done := make(chan struct{})
		f.looking = done
		// Goroutine: reloads changed certificates, one at a time; ends when the disk answers.
		go func() {
			f.own.Look()
			f.mu.Lock()
			f.looking, f.looked = nil, time.Now()
			f.mu.Unlock()
			close(done)
		}()
	}
	looking := f.looking
	f.mu.Unlock()
	if looking == nil {
		return
	}
	timer := time.NewTimer(lookMax)
	defer timer.Stop()
	select {
	case <-looking:
	case <-timer.C:
	}
}
