package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metrics"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Library settings that differ from the defaults.
const (
	appendEntriesMax = 1024
	logsKept         = 262_144 // behind a snapshot; a node that lags further cannot catch up
	snapshotAfter    = 131_072
	snapshotEvery    = 2 * time.Second
	// cacheEntries is the number of newest entries served from memory instead of the WAL. It covers
	// several of the largest appends.
	cacheEntries = 16_384
)

// Transport settings.
const (
	callTimeout   = 10 * time.Second // per read or write, over TCP
	inprocTimeout = 2 * time.Second  // per call
	pooled        = 3
)

// node is a raft node. Its Propose methods are safe for concurrent use.
type node struct {
	*peers.Futures[raft.ApplyFuture]
	raft *raft.Raft
	*peers.Machine
	logs   raft.LogStore
	stable raft.StableStore
	trans  raft.Transport
	counts *metrics.AtomicCollector // of the WAL
	db     *state.DB                // nil with a state in memory
	shut   []func() error           // run in order after raft shuts down
}

func serverID(id codec.NodeID) raft.ServerID { return raft.ServerID(fmt.Sprintf("node-%d", id)) }

// openNode starts a node whose state is in memory.
func openNode(cfg peers.NodeConfig) (*node, error) {
	return startNode(cfg, config(serverID(cfg.ID)), machine{cfg.Machine}, raft.NewDiscardSnapshotStore())
}

// startNode starts a node. All nodes bootstrap with the same membership. The program ends after an
// error.
func startNode(cfg peers.NodeConfig, settings *raft.Config, fsm raft.BatchingFSM, snapshots raft.SnapshotStore) (*node, error) {
	n := &node{Machine: cfg.Machine, counts: metrics.NewAtomicCollector(wal.MetricDefinitions)}
	if err := errors.Join(n.listen(cfg), n.openLog(cfg.Dir)); err != nil {
		return nil, err
	}
	var members raft.Configuration
	for _, id := range slices.Sorted(maps.Keys(cfg.Members)) {
		members.Servers = append(members.Servers, raft.Server{ID: serverID(id), Address: raft.ServerAddress(cfg.Members[id])})
	}
	if err := raft.BootstrapCluster(settings, n.logs, n.stable, snapshots, n.trans, members); err != nil {
		return nil, err
	}
	var err error
	if n.raft, err = raft.NewRaft(settings, fsm, n.logs, n.stable, snapshots, n.trans); err != nil {
		return nil, err
	}
	n.Futures = peers.NewFutures(n.apply, finish)
	return n, nil
}

func config(id raft.ServerID) *raft.Config {
	cfg := raft.DefaultConfig()
	cfg.LocalID = id
	cfg.Logger = hclog.NewNullLogger()
	cfg.BatchApplyCh = true
	cfg.MaxAppendEntries = appendEntriesMax
	cfg.TrailingLogs, cfg.SnapshotThreshold, cfg.SnapshotInterval = logsKept, snapshotAfter, snapshotEvery
	cfg.NoLegacyTelemetry = true
	return cfg
}

// listen opens the node's transport.
func (n *node) listen(cfg peers.NodeConfig) error {
	if cfg.Listen == "" {
		_, trans := raft.NewInmemTransportWithTimeout(raft.ServerAddress(cfg.Members[cfg.ID]), inprocTimeout)
		n.trans, n.shut = trans, append(n.shut, trans.Close)
		return nil
	}
	advertised, err := net.ResolveTCPAddr("tcp", cfg.Members[cfg.ID])
	if err != nil {
		return err
	}
	trans, err := raft.NewTCPTransportWithConfig(cfg.Listen, advertised, &raft.NetworkTransportConfig{
		Logger: hclog.NewNullLogger(), MaxPool: pooled, Timeout: callTimeout,
	})
	if err != nil {
		return err
	}
	n.trans = trans
	n.shut = append(n.shut, func() error { err := trans.Close(); trans.CloseStreams(); return err })
	return nil
}

// openLog opens the node's stores, in memory if dir is "".
func (n *node) openLog(dir string) error {
	if dir == "" {
		store := raft.NewInmemStore()
		n.logs, n.stable = store, store
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	log, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()), wal.WithMetricsCollector(n.counts))
	if err != nil {
		return err
	}
	n.stable, n.shut = log, append(n.shut, log.Close)
	n.logs, err = raft.NewLogCache(cacheEntries, log)
	return err
}

// Written implements [peers.Standalone]. Each append is one sync.
func (n *node) Written() (bytes, syncs uint64) {
	counted := n.counts.Summary().Counters
	return counted["log_entry_bytes_written"], counted["log_appends"]
}

// Transfer implements [peers.Standalone].
func (n *node) Transfer(_ context.Context, to codec.NodeID) error {
	for _, server := range n.raft.GetConfiguration().Configuration().Servers {
		if server.ID == serverID(to) {
			return n.raft.LeadershipTransferToServer(server.ID, server.Address).Error()
		}
	}
	return fmt.Errorf("node %d is no member", to)
}

// Done implements [peers.Standalone]. The library panics if it can't go on.
func (n *node) Done() <-chan struct{} { return nil }

// Close answers all pending writes and stops the node. A leader without a majority soon steps down
// and answers its callers.
func (n *node) Close() error {
	n.Futures.Close()
	return n.stop()
}

func (n *node) stop() error {
	errs := []error{n.raft.Shutdown().Error()}
	for _, shut := range n.shut {
		errs = append(errs, shut())
	}
	return errors.Join(errs...)
}

// Leads implements [peers.Node].
func (n *node) Leads() bool { return n.raft.State() == raft.Leader }

// Read implements [target.Node]. The library has no reads; its barrier is committed after
// everything before it.
func (n *node) Read(context.Context) (codec.Index, error) {
	err := n.raft.Barrier(callTimeout).Error()
	return n.Last(), err
}

// apply passes a write to the library, which retains its input, while the caller reuses data. The
// timeout limits the wait for room in the library's queue.
func (n *node) apply(data []byte, timeout time.Duration) (raft.ApplyFuture, error) {
	future := n.raft.Apply(bytes.Clone(data), timeout)
	// A future that is no pointer only carries an error. The library offers no other way to see
	// that without blocking, and a caller whose deadline has just passed must learn that its write
	// was refused.
	if timeout > 0 && reflect.TypeOf(future).Kind() != reflect.Pointer {
		return nil, future.Error()
	}
	return future, nil
}

// finish waits for a write's result.
func finish(future raft.ApplyFuture) (contract.Result, error) {
	switch err := future.Error(); {
	case err == nil:
		return contract.Result{LogID: peers.LogID(future.Response().(uint64), future.Index())}, nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return contract.Result{}, err // refused before it was appended
	default:
		return contract.Result{}, &contract.UnknownError{Cause: err}
	}
}

// machine is the library's BatchingFSM. It answers each command with the command's term.
type machine struct{ *peers.Machine }

// ApplyBatch applies committed entries. The batch may include membership changes, which it skips.
func (m machine) ApplyBatch(logs []*raft.Log) []any {
	terms := make([]any, len(logs))
	term, answer := uint64(0), any(nil)
	for i, l := range logs {
		if l.Term != term || answer == nil {
			term, answer = l.Term, l.Term // box each term only once
		}
		terms[i] = answer
		if l.Type == raft.LogCommand {
			m.Add(l.Term, l.Index, l.Data)
		}
	}
	m.Flush()
	return terms
}

// Apply implements [raft.FSM]. The library calls ApplyBatch instead.
func (m machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot returns an empty snapshot, which lets the library drop old log entries.
func (m machine) Snapshot() (raft.FSMSnapshot, error) { return empty{}, nil }

// Restore always fails.
func (m machine) Restore(io.ReadCloser) error { return peers.ErrNoState }

type empty struct{}

func (empty) Persist(sink raft.SnapshotSink) error { return sink.Close() }

func (empty) Release() {}
