package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/codec"
	lifecycle "github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Starts with a log and snapshots that don't belong together. They run on copies of the volumes, in
// a node of their own that the other checks don't know. The operator then mounts the right volumes.

// claimPrefix begins the name of the file that says to which log the snapshots belong.
const claimPrefix = snapshotVolume + "/LOG-"

var errConnects = errors.New("the node connects to its peers")

// startWithWrongVolume kills a node and starts it with a wrong volume, and reports whether it did.
// Only a snapshot whose membership contradicts the log can reveal that, and a claim is missing if
// the disk failed while it was written.
func (f *faults) startWithWrongVolume(r *rand.Rand, n *node) bool {
	named, usable := n.namedInSnapshot(n.id)
	if f.s.opts.OnDisk || !usable || named.Incarnation != n.incarnation {
		return false
	}
	data, owner, what := vfs.NewMem(), n, "without the volume of its log"
	if r.IntN(2) == 0 && n.disk.isFlawless() {
		what = "with the log of another disk"
		if err := n.writeOtherLog(data, r); err != nil {
			f.s.violate("another log can't be written: %v", err)
		}
	}
	for _, o := range f.s.nodes {
		if named, usable := o.namedInSnapshot(n.id); usable && named.ID == 0 && o.disk.isFlawless() && n.isLone() && r.IntN(2) == 0 {
			data, owner, what = n.disk.mem.Crash(vfstest.KeepAll()), o, "with the snapshots of another node"
		}
	}
	f.s.tracef("node %d starts %s", n.id, what)
	copied := owner.disk.mem.Crash(vfstest.KeepAll())
	n.crash(r, true)
	for range 2 { // the first start may leave something that deceives the second
		n.expectRefusal(r, data, copied, owner.snaps.rotten, what)
	}
	n.startLater()
	return true
}

// namedInSnapshot returns a member as a running node's newest snapshot has it, or zero. usable is
// false unless that snapshot is intact, on a volume of its own, and was taken by the cluster.
func (n *node) namedInSnapshot(id codec.NodeID) (named codec.Node, usable bool) {
	if !n.up || n.witness || n.lost() || n.snapshotDamaged || n.disk.snapshotDir != snapshotVolume {
		return named, false
	}
	info, ok := n.snaps.Store().Newest()
	named, _ = info.Base.Membership.Membership.Node(id)
	return named, ok && !origin.IsLeaderless(info.Base.ID) && !n.snaps.rotten[info.Base.ID]
}

// isFlawless reports whether no operation has failed in this life.
func (d *disk) isFlawless() bool { return d.fault.Injected() == 0 && d.refused == 0 }

// writeOtherLog writes a log with a node's id and vote, but another incarnation.
func (n *node) writeOtherLog(mem *vfs.Mem, r *rand.Rand) error {
	log, err := wal.OpenSimulation(wal.Config{Dir: dataFolder, ClusterID: clusterID, Node: n.id},
		wal.Simulation{FS: mem, Random: chunks{r}, Manual: true, SegmentBytes: n.host.s.shape.segmentBytes})
	if err != nil {
		return err
	}
	g, _, err := log.Group(n.s.id, func(uint64, error) {})
	if err == nil {
		g.Submit(&codec.LogWrite{Seq: 1, HasVote: true, Vote: n.ghost.mem.vote})
	}
	return errors.Join(err, log.Close())
}

// expectRefusal starts a node on two volumes. It checks that the start is refused, and leaves both
// as they were, except that it may create an empty log where there was none, and set rotten
// snapshots aside.
func (n *node) expectRefusal(r *rand.Rand, data, snapshots *vfs.Mem, rotten map[codec.LogID]bool, what string) {
	h := &host{s: n.host.s, id: n.id, rng: r, disk: newDisk(n.host.s), clock: n.clock, stopping: true}
	h.disk.mem, h.disk.busy = data, true // so that no event is scheduled for its log
	stray := newNode(n.s, h, false)
	h.members = []*node{stray}
	cfg := h.storageConfig(data)
	cfg.SnapshotFS = snapshots
	if r.IntN(2) == 0 {
		cfg.AwaitLeaders = func([]codec.GroupID) error { return errNoLeader }
	}
	// Any start deletes the surplus snapshots that were still being read when the last life ended.
	kept := slices.Sorted(maps.Keys(takeInventory(snapshots, func(name string) bool {
		return path.Dir(name) == stray.snaps.folder() && isInUse(name)
	})))
	kept = kept[max(len(kept)-snapshotsKept, 0):]
	for id := range rotten {
		prefix := fmt.Sprintf("%020d-", id.Index)
		kept = slices.DeleteFunc(kept, func(name string) bool { return strings.HasPrefix(path.Base(name), prefix) })
	}
	ofSnapshots := func(name string) bool { return slices.Contains(kept, name) || strings.HasPrefix(name, claimPrefix) }
	ofLog := func(name string) bool { return name == identityFile }
	hadSnapshots, hadLog := takeInventory(snapshots, ofSnapshots), takeInventory(data, ofLog)

	err := storage.Start(&cfg, func(*storage.Repair) error { return stray.attemptStray(cfg) })
	n.s.tracef("node %d is refused: %v", n.id, err)
	hasSnapshots := takeInventory(snapshots, ofSnapshots)
	changed := append(hadSnapshots.missingFrom(hasSnapshots), hasSnapshots.missingFrom(hadSnapshots)...)
	changed = append(changed, hadLog.missingFrom(takeInventory(data, ofLog))...)
	switch {
	case errors.Is(err, errConnects):
		n.s.violate("node %d starts %s, and connects to its peers", n.id, what)
	case len(changed) > 0:
		n.s.violate("node %d is refused %s, but has changed %v", n.id, what, changed)
	}
}

// attemptStray is [host.attempt] for a node with a wrong volume. It always fails.
func (n *node) attemptStray(cfg storage.Config) (err error) {
	if n.storage, err = storage.Open(cfg); err != nil {
		return err
	}
	n.host.connect()
	n.transport = n.network.Group(n.s.id)
	err = n.current.Start(n.config(), strayDriver{&driver{n: n, life: n.life, hostLife: n.host.life}})
	n.life++
	if !n.isLone() { // a lone node's storage ends with its member
		err = errors.Join(err, n.storage.Close())
	}
	return err
}

// strayDriver takes the steps of a start without the checks of a [driver], until the node would
// connect.
type strayDriver struct{ *driver }

// Starting implements [lifecycle.Driver].
func (d strayDriver) Starting(step lifecycle.StartStep, _ *lifecycle.Found) error {
	if n := d.n; step == lifecycle.MakeMember {
		n.tap, n.snaps.Group = tap{n, n.current.GroupLog.(*wal.Group)}, n.current.Snapshots
	}
	return nil
}

// Flushed implements [lifecycle.Driver].
func (strayDriver) Flushed(uint64, error) {}

// Connect implements [lifecycle.Driver].
func (strayDriver) Connect() error { return errConnects }
