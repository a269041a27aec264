package simulation

import (
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Nodes that repair themselves. engine/internal/storage decides that and moves the files. The
// simulator answers whether the groups have leaders, interrupts the repair, and passes the emptied
// disk on to a host with a new id.

var (
	errNoLeader = errors.New("a group has no leader")
	errRepaired = errors.New("the directory is empty after a repair, and needs a new id")
)

// inventory has a hash of the contents of files, by path.
type inventory map[string]uint64

// walk calls visit for each file below a folder, in a fixed order.
func walk(mem *vfs.Mem, folder string, visit func(name string, size int64)) {
	names, _ := mem.ReadDir(folder) // a missing folder has no files
	for _, name := range names {
		name = path.Join(folder, name)
		if info, _ := mem.Stat(name); info.Dir {
			walk(mem, name, visit)
		} else {
			visit(name, info.Size)
		}
	}
}

// takeInventory returns the files of a disk that match.
func takeInventory(mem *vfs.Mem, match func(name string) bool) inventory {
	found := inventory{}
	walk(mem, ".", func(name string, _ int64) {
		if match(name) {
			b, _ := vfs.ReadFile(mem, name, nil) // faults are injected above mem
			found[name] = hashBytes(b)
		}
	})
	return found
}

// holdsData reports whether a file is a segment or a complete snapshot.
func holdsData(name string) bool {
	return isSegment(path.Base(name)) || path.Ext(name) == ".snapshot"
}

// isSetAside reports whether a file has data, and is in the folder of a repair.
func isSetAside(name string) bool { return strings.Contains(name, "/damaged-") && holdsData(name) }

// isInUse reports whether a file has data, and is where a node looks for it.
func isInUse(name string) bool { return holdsData(name) && !isSetAside(name) }

// missingFrom returns the files for which there is none with the same name and contents, in
// whichever folder.
func (v inventory) missingFrom(other inventory) (missing []string) {
	type file struct {
		base string
		hash uint64
	}
	have := map[file]bool{}
	for name, hash := range other {
		have[file{path.Base(name), hash}] = true
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if !have[file{path.Base(name), v[name]}] {
			missing = append(missing, name)
		}
	}
	return missing
}

// mayRepair reports whether a host is set up to repair itself. One that has not run yet may have an
// imported state without a log.
func (h *host) mayRepair() bool {
	return h.s.faults.on[ClassRepair] && !h.fromEarlierCluster && !h.incarnation.IsZero()
}

// rotForRepair damages a log and restarts its node at once, since other damage is found too rarely.
// The repair is counted when it is finished.
func (f *faults) rotForRepair(r *rand.Rand, n *node) {
	if n.up && !f.s.opts.OnDisk && n.mayLoseDisk() && n.disk.rot(r) {
		f.restartToDetect(r, n)
	}
}

// awaitLeaders implements [storage.Config].AwaitLeaders, and checks that the host has a reason to
// ask.
func (h *host) awaitLeaders(groups []codec.GroupID) error {
	d := h.disk
	if d.cut != nil {
		return errDown
	}
	if !d.damaged && !(h.isLone() && h.members[0].snapshotDamaged) {
		h.s.violate("node %d is about to give up a log that is intact", h.id)
	}
	for _, n := range h.members {
		if !n.gone && !n.ghost.disk.last().IsZero() && !slices.Contains(groups, n.s.id) {
			h.s.violate("node %d is about to give up its entries of group %d, but asks only groups %v", h.id, n.s.id, groups)
		}
	}
	for _, id := range groups {
		if h.s.groups[id-1].leader() == nil {
			return errNoLeader
		}
	}
	h.s.tracef("node %d may set its data aside", h.id)
	if d.givenUp == nil {
		d.givenUp = takeInventory(d.mem, isInUse)
		// A power cut may still change the files that a killed process has not synced.
		durable := takeInventory(d.mem.Crash(vfstest.LoseAll()), isInUse)
		maps.DeleteFunc(d.givenUp, func(name string, hash uint64) bool { return durable[name] != hash })
	}
	d.cutRepair()
	if f := &h.s.faults; f.on[ClassFill] && !h.s.healing && f.rolls[ClassFill].IntN(2) == 0 {
		d.fill(f.rolls[ClassFill], h.s.now+int64(time.Second))
	}
	return nil
}

// repairOps is about the number of file operations of a repair, beside one for each file that it
// moves.
const repairOps = 60

// cutRepair may make the process die, or the power fail, during a repair that was allowed.
func (d *disk) cutRepair() {
	r := d.s.faults.rolls[ClassRepair]
	if d.givenUp == nil || r.IntN(4) == 0 {
		return
	}
	kept := r.IntN(4) == 0
	d.armCut(r, repairOps+len(d.givenUp), kept)
	if !kept && r.IntN(2) == 0 {
		d.cutHow.KeepName = 0 // see [disk.interrupted]
	}
}

// interrupted records a cut during a start. If it decides about each name by itself, it can lose
// both names of a file that was moved to another folder, which no journaling file system does.
func (d *disk) interrupted() {
	if d.givenUp == nil {
		return
	}
	d.s.counts[CountRepairCuts]++
	if keep := d.cutHow.KeepName; keep > 0 && keep < 1 {
		for _, name := range d.givenUp.missingFrom(takeInventory(d.mem, holdsData)) {
			delete(d.givenUp, name)
		}
	}
}

// repairAttemptsMax is how often a host tries to repair itself while a group has no leader.
const repairAttemptsMax = 8

// repairsLater reports whether a host whose start has failed tries to repair itself again. A read
// that fails can hide the marker.
func (h *host) repairsLater(err error) bool {
	if errors.Is(err, errNoLeader) {
		return h.repairAttempts < repairAttemptsMax
	}
	return h.disk.givenUp != nil && h.disk.fault.Injected() > 0
}

// isRepaired reports whether a repair has left a directory without an identity.
func (d *disk) isRepaired() bool { return d.givenUp != nil && !d.has(place{name: identityFile}) }

// joinAgain checks the result of a repair, and lets the host's groups join under a new id, on the
// same disk.
func (h *host) joinAgain() {
	d, f := h.disk, &h.s.faults
	h.s.note(27, uint64(h.id))
	f.count(ClassRepair)
	if left := takeInventory(d.mem, isInUse); len(left) > 0 {
		h.s.violate("the repair of node %d leaves %v to the new node", h.id, slices.Sorted(maps.Keys(left)))
	}
	if lost := d.givenUp.missingFrom(takeInventory(d.mem, isSetAside)); len(lost) > 0 {
		h.s.violate("the repair of node %d has destroyed %v", h.id, lost)
	}
	former := slices.DeleteFunc(slices.Clone(h.members), func(n *node) bool { return n.gone })
	h.leave()
	if len(h.s.hosts) >= nodesMax {
		return
	}
	next := h.s.addHost()
	h.s.tracef("node %d is repaired, and goes on as node %d", h.id, next.id)
	next.repaired = true
	next.disk.mem, next.disk.filled, next.disk.capacity = d.mem, d.filled, d.capacity
	for _, n := range former {
		a, r := &n.s.admin, n.s.faults.rolls[ClassRepair]
		a.fresh = slices.Insert(a.fresh, 0, n.s.joinAt(next, false))
		h.s.after(exponential(r, h.s.shape.timeout), func() { a.change(ClassLearner, r, attemptsMax) })
	}
	next.start()
}

// repairHealthyFollower damages the log of a follower in a healthy cluster. Once it has repaired
// itself, it must join and catch up, also if its disk then fills up.
func (s *run) repairHealthyFollower() {
	if !s.faults.on[ClassRepair] || s.opts.OnDisk || s.reverts() || len(s.hosts) >= nodesMax {
		return
	}
	s.await("equal logs before a repair", s.settled)
	if s.over() {
		return
	}
	r, n, hosts := s.faults.rolls[ClassRepair], s.dispensableFollower(s.leader()), len(s.hosts)
	if n == nil || !n.disk.rot(r) {
		return
	}
	n.crash(r, true)
	n.start()
	s.await("an end of the repair", func() bool { return n.gone || n.up })
	if len(s.hosts) == hosts {
		return // some damage is refused without a repair, as is a second one within a day
	}
	next := s.hosts[hosts]
	for _, o := range next.members {
		o.s.addRepaired(o)
	}
	next.disk.filled, next.disk.capacity = math.MaxInt64, next.disk.used()-int64(logUniform(r, 1, 128<<10))
	for i := 0; i < freshWrites && next.up && s.leader() != nil; i++ {
		s.workload.submit(s.leader(), s.workload.add(op{}))
		s.within(s.shape.timeout/8, func() bool { return !next.up })
	}
	next.disk.filled = 0
	for _, g := range s.groups {
		g.await("equal logs after a repair", g.settled)
		g.finally()
	}
}

// addRepaired adds a repaired node to a healthy group, as a learner.
func (s *run) addRepaired(n *node) {
	for range attemptsMax {
		s.await("equal logs before a repaired node joins", s.settled)
		if s.over() || s.member(n) {
			return
		}
		l, answered := s.leader(), false
		want := s.check.seen[l.id].member.Clone()
		insert(&want, codec.Node{ID: n.id, Address: n.address})
		s.admin.put(l, consensus.Input{Kind: consensus.InputChange, Membership: &want}, func(bool, error) { answered = true })
		s.await("an answer to a repaired node", func() bool { return answered })
	}
	s.violate("node %d can't join after its repair", n.id)
}

// rejoined counts the nodes that became members after a repair.
func (s *run) rejoined() (count int) {
	for _, n := range s.nodes {
		if n.repaired && s.check.everMember(n.id) {
			count++
		}
	}
	return count
}
