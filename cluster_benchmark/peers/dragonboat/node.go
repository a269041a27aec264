package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/cluster_benchmark/peers/events/state"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// answerTimeout is how long the library waits for the result of a write without a deadline.
const answerTimeout = 10 * time.Second

// errDropped means that the library dropped the write before appending it, because there was no
// leader.
var errDropped = errors.New("dropped as nobody leads")

// node is a group's replica on a NodeHost. Its Propose methods are safe for concurrent use.
type node struct {
	*peers.Futures[*dragonboat.RequestState]
	group, replica uint64
	host           *dragonboat.NodeHost
	session        *client.Session // shared, because NoOP sessions have no state
	*peers.Machine
	db *state.DB // nil with a state in memory
}

// startNode starts a host's replica of a group.
func (u setUp) startNode(host *dragonboat.NodeHost, group uint64, cfg peers.NodeConfig) (*node, error) {
	n := &node{group: group, replica: uint64(cfg.ID), host: host, session: host.GetNoOPSession(group), Machine: cfg.Machine}
	members := map[uint64]dragonboat.Target{}
	for id, address := range cfg.Members {
		members[uint64(id)] = address
	}
	settings := replicaConfig(host, group, n.replica)
	var err error
	if u.database {
		err = n.startOnDisk(members, settings, cfg.Dir)
	} else {
		create := func(uint64, uint64) statemachine.IConcurrentStateMachine { return machine{n.Machine} }
		err = host.StartConcurrentReplica(members, false, create, settings)
	}
	if err != nil {
		return nil, err
	}
	n.Futures = peers.NewFutures(n.begin, finish)
	n.FinishUnless = finishUnless
	return n, nil
}

// alone is a NodeHost with one replica. It implements [peers.Standalone].
type alone struct{ *node }

func (u setUp) openAlone(cfg peers.NodeConfig) (peers.Standalone, error) {
	host, err := u.openHost(cfg, setting.Scenario{Groups: 1})
	if err != nil {
		return nil, err
	}
	n, err := u.startNode(host, 1, cfg)
	if err != nil {
		host.Close()
		return nil, err
	}
	return alone{n}, nil
}

func (a alone) Transfer(_ context.Context, to codec.NodeID) error {
	return a.host.RequestLeaderTransfer(a.group, uint64(to))
}

// Written returns nothing: the library has no such counters.
func (alone) Written() (bytes, syncs uint64) { return 0, 0 }

// Done returns nil: the library panics if it can't go on.
func (alone) Done() <-chan struct{} { return nil }

func (a alone) Close() error {
	a.Futures.Close()
	a.host.Close()
	return a.closeDatabase()
}

// Leads implements [peers.Node].
func (n *node) Leads() bool {
	leader, _, known, err := n.host.GetLeaderID(n.group)
	return err == nil && known && leader == n.replica
}

// readTimeout limits a read.
const readTimeout = time.Second

// Read implements [target.Node].
func (n *node) Read(ctx context.Context) (codec.Index, error) {
	limited, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err := n.host.SyncRead(limited, n.group, nil)
	return n.Last(), err
}

// begin passes a write to the library, which copies it.
func (n *node) begin(data []byte, timeout time.Duration) (*dragonboat.RequestState, error) {
	request, err := n.host.Propose(n.session, data, cmp.Or(timeout, answerTimeout))
	if errors.Is(err, dragonboat.ErrSystemBusy) {
		err = contract.ErrBusy // its queue is full
	}
	return request, err
}

// finish waits for a write's result. The library always sends one, at the latest on timeout.
func finish(request *dragonboat.RequestState) (contract.Result, error) {
	return outcome(request, <-request.AppliedC())
}

// finishUnless waits for a write's result or for its caller to leave, as the library's SyncPropose
// does.
func finishUnless(request *dragonboat.RequestState, done <-chan struct{}) (contract.Result, error) {
	select {
	case answer := <-request.AppliedC():
		return outcome(request, answer)
	case <-done:
		return contract.Result{}, peers.ErrLeft
	}
}

// outcome releases a request, and returns what its answer means.
func outcome(request *dragonboat.RequestState, answer dragonboat.RequestResult) (contract.Result, error) {
	request.Release()
	switch {
	case answer.Completed():
		return contract.Result{LogID: peers.LogID(1, answer.GetResult().Value)}, nil
	case answer.Dropped():
		return contract.Result{}, errDropped
	case answer.Timeout():
		return contract.Result{}, &contract.UnknownError{Cause: errors.New("no answer in time")}
	}
	return contract.Result{}, &contract.UnknownError{Cause: errors.New("terminated, rejected or aborted")}
}

// machine is the library's concurrent state machine, which takes entries in batches. It answers
// each write with its index. The library does not tell the term, but the index alone identifies a
// committed entry.
type machine struct{ *peers.Machine }

// Update applies committed entries, all of which are writes.
func (m machine) Update(batch []statemachine.Entry) ([]statemachine.Entry, error) {
	for i := range batch {
		e := &batch[i]
		m.Add(1, e.Index, e.Cmd)
		e.Result.Value = e.Index
	}
	m.Flush()
	return batch, nil
}

// Lookup returns nothing. A completed read already proves that all entries committed before it are
// applied.
func (machine) Lookup(any) (any, error) { return nil, nil }

// PrepareSnapshot allows empty snapshots, which let the library drop old log entries.
func (machine) PrepareSnapshot() (any, error) { return nil, nil }

func (machine) SaveSnapshot(any, io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}

// RecoverFromSnapshot always fails.
func (machine) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return peers.ErrNoState
}

func (machine) Close() error { return nil }
