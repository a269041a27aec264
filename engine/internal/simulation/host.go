package simulation

import (
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	shared "github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/storage"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// host is one process with its directory, over all its lives. Its disk, log, clock and connections
// serve its nodes, one for each group.
//
// Owner: the run.
type host struct {
	s                  *run // the first group, whose faults and shape apply to hosts
	id                 codec.NodeID
	rng                *rand.Rand
	members            []*node
	disk               *disk
	incarnation        codec.Incarnation
	clock              clock
	known              map[codec.NodeID]codec.Incarnation // incarnations of peers as first seen; durable
	closing            closing
	paused             int64         // does nothing until then
	address            string        // its current address
	firstStart         time.Duration // after the beginning of the run
	fromEarlierCluster bool          // has files of an earlier cluster
	taken              bool          // has them because a leader of that cluster found it blank
	ownLog             bool          // its program opens the log, so that it may have the snapshots of another one
	repaired           bool          // its disk was that of another host, which has set its data aside
	repairAttempts     int           // that have failed
	fate               fate          // outside the core of the second ending
	image              *image        // an older copy of its disk
	restored           bool          // from such a copy, perhaps before some of its nodes were added
	toldInAnyGroup     bool          // of the last restore, by a peer

	up, dying, stopping, poisoned bool
	life                          int
	mustRestart                   bool // its log may have failed, so no group is opened again in this life
	storage                       *storage.Storage
	log                           *wal.Log
	moved                         moves                   // by its log in this life
	justReclaimed                 bool                    // the last pump has deleted a segment
	named, heard                  map[codec.NodeID]string // addresses of peers: from the membership, and as last heard
	registry                      *identity.Registry
	network                       *shared.Network
	limits                        *snapshots.Limits
	queueLimits                   *shared.Limits                     // of its nodes' queues in this life; nil if it has only one node
	link                          codec.Link                         // of the network
	met                           map[codec.NodeID]codec.Incarnation // incarnations of peers that it has connected to in this life
}

// moves counts the records that a log rewrote and the files that it released.
type moves struct{ records, segments int }

// addHost adds a host with an empty disk.
func (s *cluster) addHost() *host {
	first, id := s.groups[0], codec.NodeID(len(s.hosts)+1)
	h := &host{
		s: first, id: id, disk: newDisk(first), rng: stream(s.opts.Seed, streamNodes+uint64(id)<<16),
		known: map[codec.NodeID]codec.Incarnation{}, closing: between, address: addressOf(id, 0),
	}
	h.clock.rate = first.faults.clockRate()
	s.hosts = append(s.hosts, h)
	return h
}

func (s *cluster) host(id codec.NodeID) *host {
	if id == 0 || id > codec.NodeID(len(s.hosts)) {
		return nil
	}
	return s.hosts[id-1]
}

// chunks supplies the incarnation of a new directory.
type chunks struct{ r *rand.Rand }

func (c chunks) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(c.r.Uint32())
	}
	return len(p), nil
}

// start opens the log and begins a life, unless the disk or the power fails. If the host runs
// without some of its nodes, it starts those, or restarts the host.
func (h *host) start() {
	if h.up {
		down := func(n *node) bool { return !n.up && !n.gone && !n.keptClosed }
		if !slices.ContainsFunc(h.members, down) || h.rng.IntN(3) > 0 && h.reopen(down) {
			return
		}
		h.stop()
	}
	if h.isGone() {
		return
	}
	h.disk.mem.Kill()
	h.disk.heals()
	d := h.disk
	cfg := h.storageConfig(d.mount())
	h.s.counts[startCount(&cfg.WAL)]++
	if h.s.faults.cutsOpen() || (h.fate.inOpen && h.rng.IntN(2) == 0) {
		d.armCut(h.s.faults.rolls[ClassPowerCut], 16, false)
	}
	d.cutRepair()
	d.overfill()
	d.badRead = h.s.faults.readFails()
	err := storage.Start(&cfg, func(*storage.Repair) error { return h.attempt(cfg) })
	var refused memberError
	h.checkNothingLeft(err)
	switch {
	case errors.Is(err, errRepaired):
		h.joinAgain()
	case errors.As(err, &refused) && d.cut == nil:
		d.cutAt = 0
		if h.members[0].failedToStart(refused.error) {
			h.start()
		}
	case d.cut != nil:
		h.s.tracef("node %d loses power while it opens its log", h.id)
		h.s.faults.count(ClassPowerCut)
		h.s.note(21, uint64(h.id))
		d.mem, h.closing = d.cut, between
		d.interrupted()
		h.startLater()
	case err != nil:
		h.logRefused(err)
	case !h.isLone():
		h.openAll()
	}
	if h.up && h.fate.born != nil {
		h.fate.born()
	}
}

// startCount returns the count for the start of a host whose log writes this way.
func startCount(log *wal.Config) Count {
	switch {
	case log.Backend == wal.BackendTidwall:
		return CountTidwallStarts
	case log.Writes == wal.WritesDirect:
		return CountDirectStarts
	}
	return CountBufferedStarts
}

// clusterID is the name of every simulated cluster.
const clusterID = "simulation"

// isLone reports whether a host stands for a node that was opened by itself, with the only group of
// the run.
func (h *host) isLone() bool { return len(h.s.groups) == 1 }

// storageConfig describes a host's files in its next life.
func (h *host) storageConfig(fs vfs.FS) storage.Config {
	backend, writes := wal.BackendDirect, wal.WritesBuffered
	switch (h.life + 1) % 3 { // all ways of writing must behave the same, and read each other's files
	case 0:
		backend = wal.BackendTidwall
	case 1:
		writes = wal.WritesDirect
	}
	h.disk.direct = writes == wal.WritesDirect
	quiet, shape := slog.New(slog.DiscardHandler), &h.s.shape
	cfg := storage.Config{
		WAL: wal.Config{
			Dir: dataFolder, ClusterID: clusterID, Node: h.id, RecentBytesMax: shape.recentBytes, Backend: backend, Writes: writes, Logger: quiet,
		},
		Simulation:     wal.Simulation{FS: fs, Random: chunks{h.rng}, Manual: true, SegmentBytes: shape.segmentBytes, ReclaimPercent: shape.reclaim},
		SnapshotLogger: slog.New(diskJournal{d: h.disk}),
		NewWaiter:      h.newWaiter,
		Rules:          storage.Rules{TakesSnapshots: true, LogBytesMax: math.MaxInt64},
		Now:            func() time.Time { return time.Unix(0, h.s.now) },
	}
	if h.isLone() {
		cfg.OnlyGroup, cfg.TakesSnapshots, cfg.KeepsOwnState = h.s.id, !h.members[0].witness, h.s.opts.OnDisk
	} else if h.s.faults.on[ClassFill] {
		cfg.LogBytesMax, cfg.KeptBytesMin = 1<<(10+h.s.seed%5), 256
	}
	if h.disk.snapshotDir == snapshotVolume {
		cfg.SnapshotFS, cfg.SnapshotDir = fs, snapshotVolume
	}
	if h.mayRepair() {
		cfg.AwaitLeaders = h.awaitLeaders
	}
	return cfg
}

// memberError is why the member of a lone node has not started.
type memberError struct{ error }

// Unwrap returns the member's error.
func (e memberError) Unwrap() error { return e.error }

// attempt opens the storage once, and for a lone node its member too.
func (h *host) attempt(cfg storage.Config) (err error) {
	h.life++
	if h.disk.cut == nil && h.disk.isRepaired() {
		return errRepaired
	}
	if h.ownLog {
		log, err := wal.OpenSimulation(cfg.WAL, cfg.Simulation)
		if err != nil {
			return err
		}
		cfg.Log, cfg.WAL.Dir, cfg.SnapshotFS, cfg.SnapshotDir = storage.FileLog{Log: log}, "", cfg.Simulation.FS, snapshotFolder
	}
	h.storage, err = storage.Open(cfg)
	switch {
	case h.disk.cut != nil:
		return errDown
	case diskFault(err) && h.closing == sealed:
		// The storage may free space and make another attempt at once. This one may have left a
		// part of its open record behind the seal, as in [host.logRefused].
		h.s.tracef("node %d fails an attempt to open its log: %v", h.id, err)
		h.closing = between
		return err
	case err != nil:
		return err
	case h.disk.damaged && !h.disk.mendable:
		h.s.violate("node %d opens a damaged log", h.id)
	}
	h.disk.cutAt = 0
	h.disk.forgetDamage() // each node checks that nothing is missing
	h.connect()
	if !h.isLone() {
		return nil
	}
	if err := h.members[0].begin(); err != nil {
		h.members[0].life++ // the storage may make another attempt at once
		h.ends(between)
		return memberError{err}
	}
	h.closing = opened
	return nil
}

// logRefused checks that a log that does not open has a reason, and decides whether the host tries
// again.
func (h *host) logRefused(err error) {
	h.disk.cutAt = 0
	switch {
	case h.repairsLater(err):
		h.s.tracef("node %d can't repair itself yet: %v", h.id, err)
		h.closing = between
		h.repairAttempts++
		h.s.after(h.s.shape.timeout, h.start)
	case diskFault(err):
		h.s.note(22, uint64(h.id))
		h.s.tracef("node %d can't open its log: %v", h.id, err)
		h.closing = between
		h.startLater()
	case h.disk.givenUp != nil && !errors.Is(err, errNoLeader):
		h.s.violate("node %d does not finish its repair: %v", h.id, err)
		h.leave()
	case h.fromEarlierCluster:
		h.s.tracef("node %d, which has files of an earlier cluster, does not start: %v", h.id, err)
		h.leave()
	case h.disk.damaged:
		h.s.tracef("node %d stays away: %v", h.id, err)
		h.s.note(25, uint64(h.id))
		h.s.counts[CountRefusals]++
		h.leave()
	default:
		h.s.violate("node %d can't open its log: %v", h.id, err)
	}
}

// connect makes what the nodes of a life share beside the storage.
func (h *host) connect() {
	h.log = h.storage.Log().(storage.FileLog).Log
	h.poisoned, h.mustRestart, h.moved, h.limits = false, false, moves{}, nil
	h.heard, h.named, h.met = map[codec.NodeID]string{}, map[codec.NodeID]string{}, map[codec.NodeID]codec.Incarnation{}
	if !h.isLone() {
		h.queueLimits = shared.NewLimits(intakeBytesMax, h.s.shape.receiveBytes, unappliedBytesMax, forwardBytesMax)
	}
	h.network = shared.NewNetwork(&wire{h: h})
	h.network.Stray = func(p *codec.Packet) { shared.NoteEpochs(h.registry, p) }
	if err := h.network.Start(codec.Link{}); err != nil {
		h.s.violate("node %d: %v", h.id, err)
	}
	h.registry = identity.NewRegistry(h.id, disks{h, h.log, h.life})
	if !h.isLone() {
		shared.RegisterGroups(h.storage.Log(), h.registry)
	}
}

// openAll starts the nodes of a host whose storage is open, some of them later.
// If one can't start, the process ends.
func (h *host) openAll() {
	for _, n := range h.members {
		if !n.gone && !n.opensLate() && !n.beginOnHost() {
			h.end(between)
			h.ends(between)
			h.startLater()
			return
		}
		n.checkRemoval(h.log)
	}
	h.closing = opened
}

// beginOnHost starts a node on an open storage that it shares, and reports whether it has started.
func (n *node) beginOnHost() bool {
	err := n.begin()
	for err != nil && n.failedToStart(err) {
		err = n.begin()
	}
	return err == nil
}

// open starts a new node on a host, which may be running.
func (h *host) open(n *node) {
	if h.up {
		n.beginOnHost()
	} else {
		h.start()
	}
}

func (h *host) startLater() { h.s.after(h.s.faults.downtime(), h.start) }

// isGone reports whether none of a host's nodes ever returns.
func (h *host) isGone() bool {
	return !slices.ContainsFunc(h.members, func(n *node) bool { return !n.gone })
}

// leave ends all nodes of a host for good.
func (h *host) leave() {
	for _, n := range h.members {
		if !n.gone {
			n.leave()
		}
	}
}

// isAlone reports whether no other node runs on its host.
func (n *node) isAlone() bool {
	return !slices.ContainsFunc(n.members, func(o *node) bool { return o != n && o.up })
}

// crash kills a host. With power only the process dies, and its files stay as readers saw them.
// Without power the disk decides, and the cut may happen during a group commit.
func (h *host) crash(r *rand.Rand, power bool) {
	if !h.up {
		return
	}
	h.dying = true
	d := h.disk
	if d.busy && r.IntN(4) > 0 {
		d.armCut(r, 6, power)
		h.log.Pump()
	}
	for _, n := range h.members {
		if n.up {
			n.snaps.cut(r, power)
		}
	}
	switch {
	case d.cut != nil:
		d.mem = d.cut
	case !power:
		d.mem = d.mem.Crash(drawCut(r))
	}
	h.s.tracef("node %d crashes, power %v, in a write %v", h.id, power, d.cut != nil)
	h.end(between)
	h.dying = false
	h.closing = opened
}

// stop closes a host cleanly: all submitted writes become durable and the log is sealed.
func (h *host) stop() {
	if h.up {
		h.seal(h.disk.harmed)
	}
}

// seal closes the storage, unless a lone node's member has, and ends the host. harmed counts the
// lost writes before the close.
func (h *host) seal(harmed int) {
	h.stopping = true
	err := h.storage.Close()
	h.stopping = false
	h.s.tracef("node %d stops: %v", h.id, err)
	how := sealed
	if err != nil {
		how = between
	} else if h.disk.damaged && h.disk.harmed == harmed {
		h.disk.detectable = true // the seal proves everything before it durable
	}
	if how == sealed && h.s.faults.on[ClassSetBack] && !h.s.healing && !h.isImpaired() && h.rng.IntN(2) == 0 {
		h.image = h.imageOf(sealed)
	}
	h.end(how)
}

// end ends the lives of all nodes that run, and with the last one the host's.
func (h *host) end(how closing) {
	for _, n := range h.members {
		if n.up {
			n.end(how)
		}
	}
}

// ends ends a host's life after that of its last node, and ended reports it to the peers.
func (h *host) ends(how closing) {
	h.up, h.closing, h.log = false, how, nil
	h.life++
	h.disk.cutAt, h.disk.cut = 0, nil
}

func (h *host) ended() {
	h.s.net.died(h.id)
	if h.disk.damaged && !h.disk.detectable {
		h.s.tracef("node %d stays away: its disk has lied", h.id)
		h.leave() // a torn tail and a lost one look the same, so a node with a lying disk must not continue
	}
}

// pump lets the log write its pending data after the disk's latency. A group commit happens at one
// instant and is reported later. A power failure in between cuts it before one of its file
// operations.
func (h *host) pump() {
	if h.disk.busy {
		return
	}
	h.disk.busy = true
	life := h.life
	h.s.after(h.disk.latency(h.s.net.disk), func() { h.pumped(life) })
}

func (h *host) pumped(life int) {
	if life != h.life || !h.up {
		return
	}
	if wait := max(h.disk.until, h.paused) - h.s.now; wait > 0 {
		h.s.after(time.Duration(wait), func() { h.pumped(life) })
		return
	}
	h.disk.busy = false
	h.s.note(24, uint64(h.id))
	h.log.Pump()
	h.noteUnreadable()
	h.disk.pumped(h)
	h.s.faults.moved(h)
	for _, n := range h.members {
		if n.up {
			n.s.check.disk(n)
		}
	}
}
