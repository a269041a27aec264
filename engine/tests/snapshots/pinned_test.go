package snapshots

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// pinnedCluster has the files of three nodes that 0.19 kept at protocol level 5. The program in
// testdata/pinned wrote them.
type pinnedCluster struct {
	*nodes
	name string
	keep engine.LogKeep
	// old is a command that was written below level 6. Only node 3 has it in a snapshot.
	old usedSerial
}

func unpackPinned(t *testing.T) *pinnedCluster {
	c := &pinnedCluster{nodes: newNodes(t, unpackFile(t, "testdata/pinned-4215188d.tar.gz")), name: "pinned"}
	text, err := os.ReadFile(filepath.Join(c.dir, "session.json"))
	c.must(err)
	var used struct {
		Session engine.SessionID
		engine.Result
	}
	c.must(json.Unmarshal(text, &used))
	c.old = usedSerial{used.Session, used.Result}
	return c
}

func (c *pinnedCluster) config(id engine.NodeID) engine.Config {
	return engine.Config{
		NodeID: id, ClusterID: c.name, Dir: filepath.Join(c.dir, fmt.Sprint(id)), Keep: c.keep,
		Transport: &lateTransport{net: c.net, id: id, cluster: c.name},
	}
}

func (c *pinnedCluster) open(ids ...engine.NodeID) {
	c.t.Helper()
	for _, id := range ids {
		c.journals[id] = &journal{}
		r, err := engine.Open(c.config(id), c.journals[id])
		c.must(err)
		c.rafts[id] = r
	}
}

// snapshotAndClose ends all nodes, so that their next start restores a snapshot.
func (c *pinnedCluster) snapshotAndClose() {
	c.applied()
	for _, r := range c.rafts {
		_, err := r.Trigger().Snapshot(c.ctx)
		c.must(err)
	}
	for id, r := range c.rafts {
		c.must(r.Close())
		delete(c.rafts, id)
	}
}

// TestPinnedClusterOpens: it keeps its state and its sessions. Its first new command has a digest,
// although a member is still down.
func TestPinnedClusterOpens(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := unpackPinned(t)
		c.open(1, 3)
		fresh := useSerial(t, c.leader())
		c.old.wantFirstResult(t, c.leader(), "first")
		c.snapshotAndClose()

		c.open(1, 2, 3)
		c.applied()
		for id, r := range c.rafts {
			if got, want := c.journals[id].text(), "first\nsecond\nfirst"; got != want {
				t.Errorf("node %d has the state %q, want %q", id, got, want)
			}
			if m := r.Membership(); m.Level != 6 || m.Nodes[1].Data != "node 2" {
				t.Errorf("node %d has the membership %+v, want level 6 and the members' data", id, m)
			}
			c.old.wantFirstResult(t, r, "first")
			fresh.wantToldApart(t, r)
		}
	})
}

// TestReusedSerialAfterRecover: a recovered cluster keeps its digests. A node that replays its log
// must arrive at the sessions of the old snapshot, which lack the digests from before level 6.
func TestReusedSerialAfterRecover(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		old := unpackPinned(t)
		old.open(1, 2)
		used := useSerial(t, old.leader())
		old.snapshotAndClose()

		c := &pinnedCluster{nodes: newNodes(t, t.TempDir()), name: "recovered", keep: engine.LogKeep{Entries: 1000}}
		c.must(engine.Recover(c.config(1), engine.StoppedNode{Dir: old.config(1).Dir}, "one"))
		c.open(1, 2)
		_, err := c.rafts[1].WaitLeader(c.ctx)
		c.must(err)
		_, err = c.rafts[1].ChangeMembership(c.ctx, engine.AddVoter(engine.Node{ID: 2, Address: "two"}))
		c.must(err)
		used.wantToldApart(t, c.rafts[2])
		if installed := c.rafts[2].Metrics().Snapshots.Installed; installed > 0 {
			t.Fatal("the new node has not replayed the log")
		}
		if a, b := exportedSessions(t, c.rafts[1]), exportedSessions(t, c.rafts[2]); !bytes.Equal(a, b) {
			t.Errorf("the nodes have different sessions:\n%x\n%x", a, b)
		}
	})
}

// TestNewClusterFromAPinnedOne: every version writes the same first membership for an export, in
// which the old members' data needs no level. The first command then has a digest.
func TestNewClusterFromAPinnedOne(t *testing.T) {
	m := engine.NewMembership(engine.Node{ID: 1, Address: "one"})
	for name, x := range map[string]struct {
		create func(cfg engine.Config, old string) error
		level  engine.Level
		state  string
	}{
		"Recover": {func(cfg engine.Config, old string) error {
			return engine.Recover(cfg, engine.StoppedNode{Dir: filepath.Join(old, "1")}, "one")
		}, 2, "first\nsecond\nfirst"},
		"Import": {func(cfg engine.Config, old string) error {
			return engine.Import(cfg, filepath.Join(old, "export"), m)
		}, 2, "first\nfirst"},
		"ImportWithoutTime": {func(cfg engine.Config, old string) error {
			return engine.ImportWithoutTime(cfg, filepath.Join(old, "export"), m)
		}, 1, "first\nfirst"},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := &pinnedCluster{nodes: newNodes(t, t.TempDir()), name: "second"}
			c.must(x.create(c.config(1), unpackPinned(t).dir))
			data, err := engine.StoppedNode{Dir: c.config(1).Dir}.Examine()
			if got := data.Membership.RequiredLevel(); err != nil || got != x.level {
				t.Errorf("level %d and error %v, want level %d", got, err, x.level)
			}

			c.open(1)
			used := useSerial(t, c.leader())
			c.snapshotAndClose()
			c.open(1)
			used.wantToldApart(t, c.leader())
			if got := c.journals[1].text(); got != x.state {
				t.Errorf("the state is %q, want %q", got, x.state)
			}
		})
	}
}
