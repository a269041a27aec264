package snapshots

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// hollow is a state on disk that stores only its last entry. Its snapshots are padded with zeros.
type hollow struct {
	last      atomic.Pointer[engine.LogID]
	padding   int
	estimate  func() int64
	applyTime time.Duration
}

func (p *hollow) Apply(entries []engine.Entry, _ []engine.Result) error {
	time.Sleep(p.applyTime)
	last := entries[len(entries)-1].ID
	p.last.Store(&last)
	return nil
}

func (p *hollow) Applied() (engine.LogID, error) { return *p.last.Load(), nil }
func (p *hollow) Sync() (engine.LogID, error)    { return p.Applied() }
func (p *hollow) EstimateStateBytes() int64      { return p.estimate() }

type hollowSource struct{ *bytes.Reader }

func (hollowSource) Close() error { return nil }

func (p *hollow) Snapshot() (engine.SnapshotSource, error) {
	data := make([]byte, binary.Size(engine.LogID{})+p.padding)
	_, err := binary.Encode(data, binary.LittleEndian, p.last.Load())
	return hollowSource{bytes.NewReader(data)}, err
}

func (p *hollow) Restore(r io.Reader) error {
	var last engine.LogID
	if err := binary.Read(r, binary.LittleEndian, &last); err != nil {
		return err
	}
	p.last.Store(&last)
	return testbed.Err(io.Copy(io.Discard, r))
}

// The default estimate of a [large] cluster is as much as stateWrites of its writes.
const (
	largeWriteBytes = 16 << 10
	stateWrites     = 64
)

// large is a cluster of three nodes or hosts with [hollow] states. Set its options, then call
// start.
type large struct {
	adjust    func(*engine.Config)
	padding   int // of the last group
	estimate  func() int64
	applyTime time.Duration // of each call
	// groups is 0 for lone nodes.
	groups int
	host   engine.HostConfig

	*site.Site
	t       *testing.T
	states  map[engine.NodeID][]*hollow
	members map[engine.NodeID][]*engine.Raft
}

func (c large) start(t *testing.T) *large {
	c.t, c.Site = t, site.New(t, testbed.Nearby)
	c.states, c.members = map[engine.NodeID][]*hollow{}, map[engine.NodeID][]*engine.Raft{}
	c.Adjust = c.adjust
	if c.adjust == nil {
		c.Adjust = testbed.KeepOnlyForMembers
	}
	if c.estimate == nil {
		c.estimate = func() int64 { return stateWrites * largeWriteBytes }
	}
	for id := engine.NodeID(1); id <= 3; id++ {
		c.open(id)
	}
	for g := range c.members[1] {
		c.Form(c.members[1][g], c.members[2][g], c.members[3][g])
	}
	return &c
}

func (c *large) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *large) open(id engine.NodeID) {
	for len(c.states[id]) < max(1, c.groups) {
		state := &hollow{estimate: c.estimate, applyTime: c.applyTime}
		if len(c.states[id])+1 >= c.groups {
			state.padding = c.padding
		}
		state.last.Store(&engine.LogID{})
		c.states[id] = append(c.states[id], state)
	}
	m := c.Machine(id)
	switch {
	case m.Config().Witness:
		c.members[id] = []*engine.Raft{m.Open(nil)}
	case c.groups == 0:
		c.members[id] = []*engine.Raft{m.Open(c.states[id][0])}
	default:
		host := m.OpenHost(c.host)
		for g, state := range c.states[id] {
			r, err := host.Open(engine.GroupID(g+1), engine.GroupConfig{}, state)
			c.must(err)
			c.members[id] = append(c.members[id], r)
		}
	}
}

func (c *large) close(id engine.NodeID) {
	c.must(c.Machine(id).Close())
	delete(c.members, id)
	time.Sleep(5 * time.Second) // for a new leader
}

// write makes writes to each group through a node.
func (c *large) write(at engine.NodeID, writes int) {
	c.t.Helper()
	for range writes {
		for _, r := range c.members[at] {
			c.must(testbed.Err(r.Submit(c.t.Context(), engine.Proposal{Data: make([]byte, largeWriteBytes), Forward: true})))
		}
	}
	time.Sleep(time.Second) // until all have applied them
}

// snapshot makes all running members take a snapshot, and purge their logs.
func (c *large) snapshot() {
	c.t.Helper()
	for _, members := range c.members {
		for _, r := range members {
			c.must(testbed.Err(r.Trigger().Snapshot(c.t.Context())))
		}
	}
}

// rejoin opens a node, waits until it has caught up, and returns how many snapshots that took.
func (c *large) rejoin(id engine.NodeID) (installed uint64) {
	c.t.Helper()
	c.open(id)
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Minute)
	defer cancel()
	for _, r := range c.members[id] {
		c.must(testbed.Err(r.EnsureLinearizable(ctx)))
		installed += r.Metrics().Snapshots.Installed
	}
	return installed
}
