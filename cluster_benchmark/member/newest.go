//go:build !released

package member

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// prepare sets the clock and plants the bug.
func (n *Node) prepare() error {
	c := &n.cfg
	if c.Drift != 0 {
		c.Clock = drifting(float64(c.Drift)/1e6, func() bool {
			if c.Groups > 1 {
				return c.NodeID%2 == 0
			}
			m := n.member(1)
			return m != nil && m.leads()
		})
	}
	return c.plant()
}

// drifting returns a clock that is fast or slow by a fraction of the true rate.
func drifting(part float64, slow func() bool) func() time.Duration {
	var mu sync.Mutex // the engine reads the clock from any goroutine
	asked, shows := time.Now(), time.Duration(0)
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		now, rate := time.Now(), 1+part
		if slow() {
			rate = 1 - part
		}
		shows, asked = shows+time.Duration(rate*float64(now.Sub(asked))), now
		return shows
	}
}

// host is a node with several groups.
type host struct{ *engine.Host }

func openHost(cfg *Config) (*host, error) {
	h, err := engine.OpenHost(engine.HostConfig{Config: cfg.Config})
	if err != nil {
		return nil, err
	}
	return &host{h}, nil
}

func (h *host) join(id codec.GroupID, m *machine) (*engine.Raft, error) {
	return h.Open(id, engine.GroupConfig{}, m)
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

// once applies a command of a session once, however often it is sent.
func (m *replica) once(ctx context.Context, session engine.SessionID, serial uint64, data []byte) (engine.Result, error) {
	return m.raft.ProposeOnce(ctx, session, serial, data)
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

func (m *replica) clusterLevel() uint64 { return uint64(m.raft.Metrics().Levels.Cluster) }

func classOf(err error) engine.Class { return engine.ClassOf(err) }
