package snapshots

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// chunkTap is the leader's transport. It can cut off a follower, and records or changes the chunks
// of snapshots.
type chunkTap struct {
	engine.Transport
	link codec.Link

	mu     sync.Mutex // the node sends from several goroutines
	away   codec.NodeID
	chunks []codec.Packet
	// change, unless nil, may alter the payload of a chunk. It returns false to lose the chunk.
	change func(payload []byte) bool
}

func (c *chunkTap) Start(link codec.Link) error {
	c.link = link
	return c.Transport.Start(link)
}

func (c *chunkTap) Send(stream codec.Lane, packets []codec.Packet) {
	for _, p := range packets {
		if c.pass(&p) {
			c.Transport.Send(stream, []codec.Packet{p})
		} else {
			c.link.Down(p.Node, stream)
		}
	}
}

func (c *chunkTap) pass(p *codec.Packet) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.Node == c.away {
		return false
	}
	if p.Message.Kind != codec.MessageSnapshot {
		return true
	}
	data := slices.Clone(p.Data.Bytes())
	if c.change != nil && !c.change(data[codec.DataHeaderSize:]) {
		return false
	}
	p.Data = codec.SealData(data)
	c.chunks = append(c.chunks, *p)
	return true
}

func (c *chunkTap) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// tappedCluster has three nodes that keep one snapshot each. Node 1 leads, and node 3 falls behind.
type tappedCluster struct {
	*testbed.Cluster
	t                *testing.T
	leader, follower *engine.Raft
	machines         map[codec.NodeID]*testbed.KeptRegister
	tap              *chunkTap
	log              testbed.LogLines // of the follower
}

const tappedChunkBytes = 1 << 10

func startTapped(t *testing.T) *tappedCluster {
	c := &tappedCluster{t: t}
	network, dir := netio.NewNetwork(), t.TempDir()
	o, machines := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotsKept = 1
		cfg.SnapshotChunkBytes = tappedChunkBytes
		cfg.SnapshotDir = filepath.Join(dir, fmt.Sprint(cfg.NodeID))
		cfg.Log = engine.MemoryLog()
		cfg.Transport = network.Transport(cfg.NodeID, cfg.ClusterID, cfg.Log.Incarnation())
		switch cfg.NodeID {
		case 1:
			c.tap = &chunkTap{Transport: cfg.Transport}
			cfg.Transport = c.tap
		case 3:
			cfg.Logger = slog.New(slog.NewTextHandler(&c.log, nil))
		}
	}})
	c.Cluster = testbed.Start(t, o)
	c.machines = machines
	c.leader, c.follower = c.Nodes[1], c.Nodes[3]
	c.Fill(4)
	c.AwaitApplied()
	return c
}

// fallBehind makes the follower need a new snapshot, whose chunks go through change.
func (c *tappedCluster) fallBehind(change func(payload []byte) bool) {
	c.tap.locked(func() { c.tap.away = 3 })
	c.Propose("missed")
	c.Propose("missed too")
	at := c.Snapshot(1)
	// The last transfer delays the purge until the leader has seen its end.
	testbed.Until(c.t, "the purge", func() bool { return c.leader.Metrics().Snapshots.Purged == at })
	c.tap.locked(func() {
		c.tap.away = 0
		c.tap.chunks = nil
		c.tap.change = change
	})
}

func (c *tappedCluster) transfer() {
	before := c.follower.Metrics().Snapshots.Installed
	c.fallBehind(nil)
	c.AwaitApplied()
	testbed.Until(c.t, "the follower to install the snapshot", func() bool {
		return c.follower.Metrics().Snapshots.Installed > before
	})
}

// transferTwice repeats the chunks of a snapshot whose entries the follower has committed.
func (c *tappedCluster) transferTwice() {
	c.transfer()
	before := c.follower.Metrics().Snapshots.Installed
	var chunks []codec.Packet
	c.tap.locked(func() { chunks = c.tap.chunks })
	c.tap.Transport.Send(codec.LaneSnapshot, chunks)
	synctest.Wait()
	if after := c.follower.Metrics().Snapshots.Installed; after != before || len(chunks) == 0 {
		c.t.Fatalf("%d repeated chunks led to %d installations, want none", len(chunks), after-before)
	}
}

// transferDamaged lets the follower refuse a snapshot.
func (c *tappedCluster) transferDamaged() {
	before := c.log.Count("snapshot refused")
	c.fallBehind(func(payload []byte) bool {
		if len(payload) >= tappedChunkBytes {
			payload[len(payload)/2] ^= 1
		}
		return true
	})
	testbed.Until(c.t, "the refusal", func() bool { return c.log.Count("snapshot refused") > before })
	c.recoverWithNewer()
}

// transferPart lets only one chunk of a snapshot arrive.
func (c *tappedCluster) transferPart() {
	full := 0
	c.fallBehind(func(payload []byte) bool {
		if len(payload) >= tappedChunkBytes {
			full++
		}
		return full < 2
	})
	testbed.Until(c.t, "a part of the snapshot", func() bool {
		m := c.follower.Metrics().Snapshots.Receiving
		return m.Held > 0 && m.Held < m.Bytes
	})
	c.recoverWithNewer()
}

// recoverWithNewer lets chunks pass again, once the leader has a newer snapshot.
func (c *tappedCluster) recoverWithNewer() {
	c.Propose("newer")
	c.Snapshot(1)
	c.tap.locked(func() { c.tap.change = nil })
	c.AwaitApplied()
}

// shortWriter fails once it has taken this many bytes.
type shortWriter int

func (w *shortWriter) Write(b []byte) (int, error) {
	if *w -= shortWriter(len(b)); *w < 0 {
		return 0, errBroken
	}
	return len(b), nil
}

func (c *tappedCluster) want(want, got error) {
	c.t.Helper()
	if !errors.Is(got, want) {
		c.t.Fatalf("got %v, want %v", got, want)
	}
}

func (c *tappedCluster) export() {
	ctx := c.t.Context()
	c.Propose("exported")
	c.want(nil, testbed.Err(c.leader.Export(ctx, filepath.Join(c.t.TempDir(), "export"))))
	c.want(nil, testbed.Err(c.leader.WriteExport(ctx, io.Discard)))
	for _, limit := range []shortWriter{0, 2 * tappedChunkBytes} {
		c.want(errBroken, testbed.Err(c.leader.WriteExport(ctx, &limit)))
	}
}

func (c *tappedCluster) failToTake() {
	sm := c.machines[1]
	setFailure := func(err error) {
		sm.HooksMu.Lock()
		defer sm.HooksMu.Unlock()
		sm.Failing = err
	}
	c.Propose("not saved")
	setFailure(errBroken)
	c.want(errBroken, testbed.Err(c.leader.Trigger().Snapshot(c.t.Context())))
	setFailure(nil)
}

func (c *tappedCluster) restore() {
	state := testbed.ForeignState(c.t, "restored")
	c.want(nil, testbed.Err(c.leader.Restore(c.t.Context(), bytes.NewReader(state))))
	broken := io.MultiReader(bytes.NewReader(state), iotest.ErrReader(errBroken))
	c.want(errBroken, testbed.Err(c.leader.Restore(c.t.Context(), broken)))
}

// wantOnlyNewest gives each node a new snapshot, and waits until that is its only file. A snapshot
// that is still pinned, by a forgotten reader too, would stay.
func (c *tappedCluster) wantOnlyNewest() {
	c.Propose("last")
	c.AwaitApplied()
	for id, cfg := range c.Configs {
		c.Snapshot(id)
		var names []string
		defer func() {
			if len(names) != 1 {
				c.t.Errorf("node %d has the files %q, want only its newest snapshot", id, names)
			}
		}()
		testbed.Until(c.t, "the other files to be deleted", func() bool {
			entries, err := os.ReadDir(filepath.Join(cfg.SnapshotDir, "1"))
			c.want(nil, err)
			names = nil
			for _, entry := range entries {
				names = append(names, entry.Name())
			}
			return len(names) == 1 && strings.HasSuffix(names[0], ".snapshot")
		})
	}
	if sending := c.leader.Metrics().Snapshots.Sending; len(sending) != 0 {
		c.t.Errorf("the leader is still sending: %+v", sending)
	}
}

// TestUsedSnapshotsAreDeleted looks at running nodes, since a restart would drop their pins.
func TestUsedSnapshotsAreDeleted(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*tappedCluster){
		"sent and installed": (*tappedCluster).transfer,
		"not installed":      (*tappedCluster).transferTwice,
		"refused":            (*tappedCluster).transferDamaged,
		"incomplete":         (*tappedCluster).transferPart,
		"exported":           (*tappedCluster).export,
		"not written":        (*tappedCluster).failToTake,
		"restored":           (*tappedCluster).restore,
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := startTapped(t)
			for range 4 {
				use(c)
			}
			c.wantOnlyNewest()
		})
	}
}
