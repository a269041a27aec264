package simulation

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/millrace/millrace/codec"
	shared "github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/wal"
)

// host is one process with its directory, over all its lives. Its disk, log, clock and connections serve its nodes, one
// for each group.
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
	image              *image        // an older copy of its disk

	up, dying, stopping, poisoned bool
	life                          int
	log                           *wal.Log
	moved                         moves                   // by its log in this life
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

// start opens the log and begins a life, unless the disk or the power fails. If the host runs without some of its nodes, it
// starts those, or restarts the host.
func (h *host) start() {
	if h.up {
		down := func(n *node) bool { return !n.up && !n.gone }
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
	d, cut := h.disk, false
	fs := d.mount()
	if h.s.faults.cutsOpen() {
		cut = true
		d.armCut(h.s.faults.rolls[ClassPowerCut], 16, false)
	}
	d.badRead = h.s.faults.readFails()
	h.life++
	h.limits = nil
	for _, n := range h.members {
		if n.gone {
			continue
		}
		n.life++
		if err := n.openSnapshots(fs); err != nil {
			if !diskFault(err) {
				n.s.violate("node %d can't open its snapshots: %v", n.id, err)
			}
			n.s.note(27, uint64(n.id))
			n.s.tracef("node %d can't open its snapshots: %v", n.id, err)
			h.startLater()
			return
		}
	}
	backend, writes := wal.BackendDirect, wal.WritesBuffered
	switch h.life % 3 { // all ways of writing must behave the same, and read each other's files
	case 0:
		backend = wal.BackendTidwall
	case 1:
		writes = wal.WritesDirect
	}
	d.direct = writes == wal.WritesDirect
	log, err := wal.OpenSimulation(wal.Config{
		Dir: "data", ClusterID: "simulation", Node: h.id, RecentBytesMax: h.s.shape.recentBytes, Backend: backend, Writes: writes,
	}, wal.Simulation{
		FS: fs, Random: chunks{h.rng}, Manual: true, SegmentBytes: h.s.shape.segmentBytes, ReclaimPercent: h.s.shape.reclaim,
	})
	if cut && d.cut != nil {
		h.s.tracef("node %d loses power while it opens its log", h.id)
		h.s.faults.count(ClassPowerCut)
		h.s.note(21, uint64(h.id))
		d.mem, h.closing = d.cut, between
		h.startLater()
		return
	}
	d.cutAt = 0
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EIO):
		h.s.note(22, uint64(h.id))
		h.s.tracef("node %d can't open its log: %v", h.id, err)
		h.closing = between
		h.startLater()
	case h.fromEarlierCluster && err != nil:
		h.s.tracef("node %d, which has files of an earlier cluster, does not start: %v", h.id, err)
		h.leave()
	case h.disk.damaged && err != nil:
		h.s.tracef("node %d stays away: %v", h.id, err)
		h.s.note(25, uint64(h.id))
		h.s.refusals++
		h.leave()
	case err != nil:
		h.s.violate("node %d can't open its log: %v", h.id, err)
	case h.disk.damaged && !h.disk.mendable:
		h.s.violate("node %d opens a damaged log", h.id)
	default:
		h.disk.forgetDamage() // begin checks that nothing is missing
		h.begin(log)
	}
}

// begin starts all nodes. If one can't start, the process ends.
func (h *host) begin(log *wal.Log) {
	h.log, h.poisoned, h.moved = log, false, moves{}
	h.heard, h.named, h.met = map[codec.NodeID]string{}, map[codec.NodeID]string{}, map[codec.NodeID]codec.Incarnation{}
	if len(h.s.groups) > 1 {
		h.queueLimits = shared.NewLimits(intakeBytesMax, h.s.shape.receiveBytes, unappliedBytesMax, forwardBytesMax)
	}
	log.OnFullDisk(func() bool { return h.spaceOrder().ForLog() })
	log.OnDamage(h.heal)
	h.network = shared.NewNetwork(&wire{h: h})
	if err := h.network.Start(codec.Link{}); err != nil {
		h.s.violate("node %d: %v", h.id, err)
	}
	h.registry = identity.NewRegistry(h.id, disks{h, log, h.life})
	for _, n := range h.members {
		if !n.gone && !n.begin(log) {
			h.end(opened)
			return
		}
		n.checkRemoval(log)
	}
	h.closing = opened
}

// spaceOrder returns what gives way on a full disk. The kept log does not, since nothing can wait here.
func (h *host) spaceOrder() *space.Order {
	none := func() bool { return false }
	o := &space.Order{
		Log: space.Place{FS: h.disk.fault, Dir: segmentFolder}, Snapshots: space.Place{FS: h.disk.fault, Dir: snapshotFolder},
		FreeSpares: none, PurgeKept: none, Logger: slog.New(slog.DiscardHandler),
	}
	for _, n := range h.members {
		if n.up && n.snaps.Group != nil {
			o.Groups = append(o.Groups, n.snaps.Group)
		}
	}
	return o
}

// FreeSpares frees space for a snapshot.
func (h *host) FreeSpares() bool { return h.spaceOrder().ForSnapshot() }

// heal makes a group purge an entry that the log can't read.
func (h *host) heal(group codec.GroupID, upTo codec.Index, cause error) {
	for _, n := range h.members {
		if k := &n.snaps; n.up && n.s.id == group && !h.dying && !h.stopping {
			k.healed = true
			k.rounds = append(k.rounds, func() { k.Heal(upTo, cause) })
			n.wake()
		}
	}
}

// open starts a new node on a host, which may be running.
func (h *host) open(n *node) {
	if !h.up {
		h.start()
		return
	}
	n.life++
	if err := n.openSnapshots(h.disk.fault); err != nil {
		if !diskFault(err) {
			n.s.violate("node %d can't open its snapshots: %v", n.id, err)
		}
		h.startLater()
		return
	}
	n.begin(h.log)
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

// crash kills a host. With power only the process dies, and its files stay as readers saw them. Without power the disk
// decides, and the cut may happen during a group commit.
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
	if !h.up {
		return
	}
	h.stopping = true
	harmed := h.disk.harmed
	err := h.log.Close()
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

// pump lets the log write its pending data after the disk's latency. A group commit happens at one instant and is
// reported later. A power failure in between cuts it before one of its file operations.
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
	h.disk.pumped(h)
	h.s.faults.moved(h)
	for _, n := range h.members {
		if n.up {
			n.s.check.disk(n)
		}
	}
}
