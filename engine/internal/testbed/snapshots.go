package testbed

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Kept gives each node a [KeptRegister]. The map has those of the running nodes.
func Kept(o Options) (Options, map[codec.NodeID]*KeptRegister) {
	machines := map[codec.NodeID]*KeptRegister{}
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *Register) {
		sm, register := KeptMachine(id)
		machines[id] = sm.(*KeptRegister)
		return sm, register
	}
	return o, machines
}

// ManualSnapshots makes a node take snapshots only when told to, and keep no entries behind them.
func ManualSnapshots(cfg *engine.Config) {
	cfg.Snapshot = engine.SnapshotPolicy{Bytes: -1}
	cfg.Keep = engine.LogKeep{Entries: -1}
}

// Still is [ManualSnapshots] with [LongTimeouts].
func Still(cfg *engine.Config) {
	ManualSnapshots(cfg)
	LongTimeouts(cfg)
}

// Snapshot makes a node take a snapshot and purge its log. It first waits until committed entries
// are durable here, too, since only those are purged.
func (c *Cluster) Snapshot(id codec.NodeID) codec.LogID {
	c.T.Helper()
	if _, err := c.Nodes[id].Wait(c.T.Context(), engine.FlushedAtLeast(c.Nodes[id].Metrics().Last.Index)); err != nil {
		c.T.Fatal(err)
	}
	at, err := c.Nodes[id].Trigger().Snapshot(c.T.Context())
	if err != nil {
		c.T.Fatalf("snapshot of node %d: %v", id, err)
	}
	return at
}

// KeptMachine is for [Options].Machine.
func KeptMachine(codec.NodeID) (engine.StateMachine, *Register) {
	sm := &KeptRegister{Register: Register{Changed: make(chan struct{})}}
	return sm, &sm.Register
}

// Fill proposes n entries of a thousand bytes.
func (c *Cluster) Fill(n int) {
	c.T.Helper()
	for i := range n {
		c.Propose(fmt.Sprint(i, strings.Repeat(".", 1000)))
	}
}

// Purge makes nodes take a snapshot and purge their logs.
func (c *Cluster) Purge(ids ...codec.NodeID) (at codec.LogID) {
	c.T.Helper()
	for _, id := range ids {
		at = c.Snapshot(id)
		if purged := c.Nodes[id].Metrics().Snapshots.Purged; purged != at {
			c.T.Fatalf("node %d purged up to %v, want %v", id, purged, at)
		}
	}
	return at
}

// LeaveBehind closes a follower, proposes n entries of a thousand bytes, and makes the leader purge
// them: the follower will need a snapshot.
func (c *Cluster) LeaveBehind(n int) (leader, away codec.NodeID) {
	c.T.Helper()
	leader = c.Leader().NodeID()
	away = c.Others(leader)[0]
	c.Close(away)
	c.Fill(n)
	c.Purge(leader)
	return leader, away
}

// SnapshotFiles returns the paths of a node's snapshots, oldest first.
func (c *Cluster) SnapshotFiles(id codec.NodeID) (paths []string) {
	c.T.Helper()
	dir := filepath.Join(c.Configs[id].Dir, "snapshot", "1")
	if c.Net != nil || c.Cables != nil {
		dir = filepath.Join(c.Configs[id].Dir, "snapshots", "1")
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		c.T.Fatal(err)
	}
	for _, n := range names {
		if strings.HasSuffix(n.Name(), ".snapshot") {
			paths = append(paths, filepath.Join(dir, n.Name()))
		}
	}
	return paths
}

// Damage flips a bit in the middle of a file.
func Damage(t testing.TB, path string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// ForeignState returns the state of another cluster's register with these entries.
func ForeignState(t testing.TB, datas ...string) []byte {
	t.Helper()
	s := RegisterState{Datas: datas}
	for i := range datas {
		s.IDs = append(s.IDs, codec.LogID{Leader: codec.LeaderID{Term: 99, Node: 9}, Index: codec.Index(1000 + i)})
		s.Hashes = append(s.Hashes, uint32(i))
	}
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(&s); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// States waits until all nodes have applied the leader's entries, and returns their states.
func (c *Cluster) States() map[codec.NodeID][]string {
	c.T.Helper()
	last := c.Leader().Metrics().Last.Index
	states := map[codec.NodeID][]string{}
	for id, n := range c.Nodes {
		Until(c.T, fmt.Sprintf("node %d to apply entry %d", id, last), func() bool { return n.Metrics().Applied >= last })
		sm := c.Machines[id]
		sm.Mu.Lock()
		states[id] = slices.Clone(sm.Datas)
		sm.Mu.Unlock()
	}
	return states
}

// WantStates fails unless every node has this state.
func (c *Cluster) WantStates(want ...string) {
	c.T.Helper()
	for id, got := range c.States() {
		if !slices.Equal(got, want) {
			c.T.Fatalf("node %d holds %d entries, %.100q, want %d, %.100q", id, len(got), got, len(want), want)
		}
	}
}

// OnDisks gives each node's state machine a disk that outlives the node.
func OnDisks(o Options) (Options, map[codec.NodeID]*RegisterDisk) {
	disks := map[codec.NodeID]*RegisterDisk{}
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *Register) {
		if disks[id] == nil {
			disks[id] = &RegisterDisk{}
		}
		sm := NewDiskRegister(disks[id])
		return sm, &sm.Register
	}
	return o, disks
}
