package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/trust"
)

// With certificates, peers and clients authenticate each other, in different roles: package trust
// defines what certificates must name.

// openTrust loads a node's certificate files for its client port. The engine loads them separately
// for the peer port.
func openTrust(cfg *Config) (*trust.Credentials, error) {
	c, err := trust.Open(trust.Source{Certificate: cfg.Certificate, Key: cfg.Key, Authorities: cfg.Authorities}, cfg.Cluster, cfg.Node, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, configf("certificate", cfg.Certificate, "files that this node can use: %v", err)
	}
	return c, nil
}

// identify reads a client's certificate, key and authorities from one file; nil for "".
func identify(file string) (*trust.Credentials, error) {
	if file == "" {
		return nil, nil
	}
	c, err := trust.Open(trust.Source{Certificate: file, Key: file, Authorities: file}, "", 0, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, &setting.ValueError{Setting: setting.IdentityName, Value: file, Want: fmt.Sprintf("a client's certificate, its key and the authorities in one PEM file: %v", err)}
	}
	return c, nil
}

// newTrust creates an authority for one run, and a certificate for its clients.
func newTrust() (*trust.Authority, *trust.Credentials, error) {
	signs, err := trust.NewAuthority("this run")
	if err != nil {
		return nil, nil, err
	}
	own, err := signs.Issue(clusterName, 0)
	if err != nil {
		return nil, nil, err
	}
	c, err := trust.Open(trust.Source{Config: own.Config(signs)}, clusterName, 0, slog.New(slog.DiscardHandler))
	return signs, c, err
}

// certify creates a certificate for a new node and sets it in its configuration.
func certify(cfg *Config, signs *trust.Authority, dir string) error {
	own, err := signs.Issue(cfg.Cluster, cfg.Node)
	if err != nil {
		return err
	}
	files, err := own.Write(dir, fmt.Sprintf("node-%d-tls", cfg.Node), signs)
	cfg.Certificate, cfg.Key, cfg.Authorities = files.Certificate, files.Key, files.Authorities
	return err
}

// refused returns a function that counts rejected clients and logs why, once per minute at most.
func refused(log *slog.Logger, count prometheus.Counter) func(remote net.Addr, err error) {
	often := rate.Sometimes{Interval: time.Minute}
	return func(remote net.Addr, err error) {
		// Ignore connections that just close, such as health probes, which send nothing.
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
			count.Inc()
			often.Do(func() {
				log.Warn("client refused", "remote", remote.String(), "error", brief.Error(trust.Explain(err)))
			})
		}
	}
}

// whyNot adds the likely causes to an error from the handshake with a node's client port.
func whyNot(address string, err error) error {
	op := (*net.OpError)(nil)
	if errors.As(err, &op) && op.Op == "dial" || errors.Is(err, codec.ErrVersion) || errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("%s does not serve this client, want a node's port for clients, not that for peers, and --identity if and only if the node has certificates: %w", address, err)
}
