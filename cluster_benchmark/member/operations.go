package member

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// operations has the function for each kind of request.
var operations = [256]func(m *replica, ctx context.Context, r *request) ([]byte, error){
	kindAppend: (*replica).append, kindRead: (*replica).read, kindSpread: (*replica).spread, kindLeave: (*replica).leave,
	kindSyncs: (*replica).syncs,
	kindOpen: func(m *replica, ctx context.Context, _ *request) ([]byte, error) {
		session, err := m.raft.OpenSession(ctx, engine.Forwarding())
		if err != nil {
			return nil, err
		}
		return number(uint64(session.ID())), nil
	},
	kindState: func(m *replica, _ context.Context, _ *request) ([]byte, error) {
		var state bytes.Buffer
		_, err := m.machine.capture().WriteTo(&state)
		return state.Bytes(), err
	},
	KindStatus: func(m *replica, _ context.Context, _ *request) ([]byte, error) {
		return StatusOf(m.raft).Bytes()
	},
	KindInitialize: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		return nil, m.raft.Initialize(ctx, r.nodes)
	},
	kindTransfer: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		return nil, m.raft.TransferLeadership(ctx, codec.NodeID(r.Node))
	},
	kindAdd: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		_, err := m.raft.ChangeMembership(ctx, engine.AddVoter(r.nodes.Nodes[0]))
		return nil, err
	},
	kindRemove: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		_, err := m.raft.ChangeMembership(ctx, engine.Remove(codec.NodeID(r.Node)))
		return nil, err
	},
	kindSnapshot: func(m *replica, ctx context.Context, _ *request) ([]byte, error) {
		id, err := m.raft.Trigger().Snapshot(ctx)
		return number(uint64(id.Index)), err
	},
	kindExport: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		id, err := m.raft.Export(ctx, r.dir)
		return number(uint64(id.Index)), err
	},
	kindLeader: func(m *replica, ctx context.Context, _ *request) ([]byte, error) {
		leader, err := m.raft.WaitLeader(ctx)
		return number(uint64(leader.ID)), err
	},
	kindLevel: func(m *replica, _ context.Context, _ *request) ([]byte, error) {
		return number(uint64(m.raft.Metrics().Levels.Cluster)), nil
	},
	kindMemberData: func(m *replica, _ context.Context, _ *request) (data []byte, _ error) {
		for _, n := range m.raft.Membership().Nodes {
			data = fmt.Appendf(data, "%d=%s ", n.ID, n.Data)
		}
		return bytes.TrimSpace(data), nil
	},
	kindSettle: func(m *replica, ctx context.Context, r *request) ([]byte, error) {
		_, err := m.raft.Wait(ctx, engine.AppliedAtLeast(codec.Index(r.Value)))
		return nil, err
	},
}

// earlyBy is how long [FaultAcknowledgeEarly] keeps an answered write only in memory. Without that
// time, a kill would have to come within microseconds, which it never does on a busy machine.
const earlyBy = 50 * time.Millisecond

func (m *replica) append(ctx context.Context, r *request) ([]byte, error) {
	data, way := command(r.Value), r.Way
	if m.cfg.Compression != codec.CompressionNone {
		data = append(data, padding...)
	}
	switch {
	case m.cfg.Fault == FaultForgetSession && way == WriteInSession:
		way = WriteForwarded
	case m.cfg.Fault == FaultAcknowledgeEarly && way != WriteInSession && m.leads():
		// Goroutine: proposes the write, or fails to if the node has closed; ends at once.
		time.AfterFunc(earlyBy, func() {
			_ = m.raft.SubmitAsync(context.Background(), engine.Proposal{Data: data}, func(engine.Result, error) {})
		})
		return nil, &engine.AppliedError{}
	}
	var result engine.Result
	var err error
	switch way {
	case WriteOnLeader:
		result, err = m.raft.Propose(ctx, data)
	case WriteForwarded:
		result, err = m.raft.Submit(ctx, engine.Proposal{Data: data, Forward: true})
	case WriteInSession:
		result, err = m.raft.ProposeOnce(ctx, engine.SessionID(r.Session), r.Serial, data)
	default:
		err = &engine.ArgumentError{Call: "an append", Value: way, Want: "a way to write"}
	}
	return result.Data, err
}

// read returns the length of the list.
func (m *replica) read(ctx context.Context, r *request) ([]byte, error) {
	length := m.machine.length
	if m.cfg.Fault == FaultReadWithoutQuorum || m.cfg.Fault == FaultReadAsLeader && m.leads() {
		return number(length()), nil
	}
	var err error
	switch r.Way {
	case ReadOnLeader:
		if !m.leads() {
			leader, _ := m.raft.Leader()
			return nil, &engine.NotLeaderError{Node: m.raft.NodeID(), Leader: leader}
		}
		_, err = m.raft.EnsureLinearizable(ctx)
	case ReadOnFollower:
		_, err = m.raft.EnsureLinearizable(ctx)
	case ReadStale:
		_, err = m.raft.ReadStale(ctx, StaleMax)
	case ReadByLease:
		var got uint64
		err = m.raft.LeaseRead(ctx, func() error {
			got = length()
			return nil
		})
		return number(got), err
	default:
		err = &engine.ArgumentError{Call: "a read", Value: r.Way, Want: "a way to read"}
	}
	if err != nil {
		return nil, err
	}
	return number(length()), nil
}

// leads reports whether the node considers itself the leader.
func (m *replica) leads() bool {
	leader, _ := m.raft.Leader()
	return leader.ID == m.raft.NodeID()
}

// spread transfers leaderships; a node with one group has none to spread.
func (m *replica) spread(ctx context.Context, _ *request) ([]byte, error) {
	if m.host == nil {
		return nil, nil
	}
	_, err := m.host.SpreadLeaders(ctx)
	return nil, err
}

// leave deletes this member and opens a new one.
func (m *replica) leave(ctx context.Context, _ *request) ([]byte, error) {
	if m.host == nil {
		return nil, &engine.ArgumentError{Call: "leaving a group", Value: "the only one", Want: "one of several"}
	}
	m.leaving.Store(true)
	err := m.host.Remove(ctx, m.raft.Group())
	if err == nil {
		err = m.join(m.raft.Group())
	}
	if err != nil {
		m.leaving.Store(false)
		select {
		case <-m.raft.Done(): // the old member has closed, and no new one has opened
			m.end()
		default:
		}
	}
	return nil, err
}

// syncs answers [Client.Syncs]. All groups of a node share one log, so any member can answer.
func (m *replica) syncs(context.Context, *request) ([]byte, error) {
	m.reported.Lock()
	defer m.reported.Unlock()
	var s Syncs
	if log := m.raft.Metrics().WAL; log != nil {
		all, ring := log.Syncs-m.reported.syncs, log.RingSyncs-m.reported.ring
		m.reported.syncs, m.reported.ring = log.Syncs, log.RingSyncs
		if log.DirectWrites {
			s.Direct, s.DirectRing = all, ring
		} else {
			s.Buffered, s.BufferedRing = all, ring
		}
	}
	return binary.Append(nil, binary.LittleEndian, s)
}
