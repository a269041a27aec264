package simulation

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Paths on a node's disk, as package wal names them.
const (
	dataFolder    = "data"
	segmentFolder = "data/wal"
	identityFile  = "data/IDENTITY"
	lockFile      = "data/LOCK"
)

// disk is one node's disk: files in memory, with pending faults and power cuts.
//
// Owner: the run.
type disk struct {
	s     *run
	mem   *vfs.Mem
	fault *vfstest.Fault
	busy  bool  // the log is writing
	until int64 // hangs until then
	full  int64 // is full until then
	// slow is the least time that a group commit takes.
	slow time.Duration
	// Until filled, the files can't grow beyond capacity. refused counts the operations that failed
	// for that in this life.
	filled, capacity int64
	refused          int
	// snapshotDir is the folder of all groups' snapshots.
	snapshotDir string
	// givenUp has the files that a repair must set aside. It is nil unless one was allowed.
	givenUp inventory
	// unreadable has the files of which a read has failed in this life.
	unreadable []string
	// eio makes the next sync fail, short truncates the next write, badRead makes the next read
	// fail, lose drops the next write, and stray sends it elsewhere.
	eio, short, badRead, lose, stray bool
	ops                              int
	name                             string // file of the current operation
	cutAt                            int    // power fails before this operation; 0 for none
	cutHow                           vfstest.Crash
	cut                              *vfs.Mem // the files that remain after it

	// damaged says that the disk lacks data that was written and synced. detectable says that later
	// data is durable, so that opening the log reveals the damage. harmed counts lost and stray
	// writes, seenHarm those before the newest group commit, and batches the group commits.
	damaged, detectable bool
	harmed, seenHarm    int
	flipped             bool // an entry was damaged that a healthy leader must get rid of
	harmedFiles         map[string]bool
	batches             int64
	// direct says that the log writes whole pages in this life. It then writes its last page again
	// from memory, which mends damage there; mendable says that the damage struck in such a life.
	direct, mendable bool
	// end is the end of the log after the newest group commit of this life, proven that after the
	// one before. Every record before proven is followed by one that proves it durable.
	end, proven place
}

type place struct {
	name string
	size int64
}

func newDisk(s *run) *disk {
	d := &disk{s: s, mem: vfs.NewMem(), snapshotDir: snapshotFolder, harmedFiles: map[string]bool{}}
	if s.faults.on[ClassVolume] {
		d.snapshotDir = snapshotVolume
	}
	return d
}

// heals clears the damage if the log has released the damaged file.
func (d *disk) heals() {
	if d.givenUp != nil {
		return // the file may only have been moved
	}
	for name := range d.harmedFiles {
		if _, err := d.mem.Stat(name); err == nil {
			return
		}
	}
	if d.damaged {
		d.s.tracef("the damaged file no longer exists")
	}
	d.forgetDamage()
}

func (d *disk) forgetDamage() {
	d.damaged, d.detectable, d.mendable = false, false, false
	d.givenUp = nil
	clear(d.harmedFiles)
}

// mount returns the file system for one life of the node.
func (d *disk) mount() vfs.FS {
	f := vfstest.NewFault(d.mem)
	f.Before(d.before)
	// A failed sync could leave rot mended only in the page cache, and nobody could tell whether
	// the log is damaged.
	syncFails := d.fails(&d.eio, ClassSyncError)
	f.InjectIf(vfstest.OpSync, func() bool { return !(d.damaged && d.mendable) && syncFails() }, vfstest.Drop, syscall.EIO)
	f.InjectIf(vfstest.OpSyncDir, d.fails(&d.eio, ClassSyncError), vfstest.Fail, syscall.EIO)
	f.InjectIf(vfstest.OpWrite, d.fails(&d.short, ClassShortWrite), vfstest.Short, syscall.EIO)
	readFails := d.fails(&d.badRead, ClassReadError)
	d.unreadable = nil
	f.InjectIf(vfstest.OpRead, func() bool {
		fails := readFails()
		if fails {
			d.unreadable = append(d.unreadable, d.name)
		}
		return fails
	}, vfstest.Fail, syscall.EIO)
	f.InjectIf(vfstest.OpWrite, d.harms(&d.lose, ClassLostWrite), vfstest.Ignore, nil)
	f.InjectIf(vfstest.OpWrite, d.harms(&d.stray, ClassStrayWrite), vfstest.Stray, nil)
	if d.s.trial != nil { // a log works without its reserve, which takes long to write
		f.InjectIf(vfstest.OpCreate, func() bool { return strings.HasPrefix(d.name, segmentFolder+"/reserve") }, vfstest.Fail, syscall.ENOSPC)
	}
	full := func() bool {
		if d.s.now >= d.full {
			return false
		}
		d.s.faults.count(ClassNoSpace)
		return true
	}
	f.InjectIf(vfstest.OpWrite, full, vfstest.Short, syscall.ENOSPC)
	f.InjectIf(vfstest.OpCreate, full, vfstest.Fail, syscall.ENOSPC)
	d.fault, d.busy, d.ops, d.cutAt, d.cut = f, false, 0, 0, nil
	d.eio, d.short, d.badRead, d.lose, d.stray = false, false, false, false, false
	d.end, d.proven, d.batches, d.refused = place{}, place{}, 0, 0
	return limited{f, d}
}

// failedToRead reports whether an error names a snapshot of which a read has failed.
func (d *disk) failedToRead(err error) bool {
	return slices.ContainsFunc(d.unreadable, func(file string) bool {
		name, isSnapshot := strings.CutSuffix(path.Base(file), ".snapshot")
		return isSnapshot && strings.Contains(err.Error(), name)
	})
}

// fails returns a condition that is true once each time armed is set.
func (d *disk) fails(armed *bool, c Class) func() bool {
	return func() bool {
		if !*armed {
			return false
		}
		*armed = false
		d.s.faults.count(c)
		return true
	}
}

// unharmed are prefixes of files in which a lost write does not damage the log. Snapshots have
// their own class of damage. The contents of spare and reserve files are never read, and the note
// of recent durability is optional.
var unharmed = []string{snapshotFolder, snapshotVolume, "data/wal/spare", "data/wal/reserve", "data/wal/opening", "data/DURABLE"}

// harms is fails for faults that silently damage the log.
func (d *disk) harms(armed *bool, c Class) func() bool {
	fails := d.fails(armed, c)
	return func() bool {
		if slices.ContainsFunc(unharmed, func(start string) bool { return strings.HasPrefix(d.name, start) }) || !fails() {
			return false
		}
		d.harmed++
		d.damaged, d.detectable, d.mendable = true, false, d.direct
		d.harmedFiles[d.name] = true
		return true
	}
}

func (d *disk) before(op vfstest.Op, name string) {
	d.name = name
	if op == vfstest.OpRemove {
		d.checkRemove(name)
	}
	if d.ops++; d.ops == d.cutAt {
		d.cut = d.mem.Crash(d.cutHow)
	}
}

// armCut makes the power fail before one of the next operations. With kept only the process dies,
// and its files stay as readers saw them.
func (d *disk) armCut(r *rand.Rand, within int, kept bool) {
	d.cutAt, d.cutHow = d.ops+1+r.IntN(within), drawCut(r)
	if kept {
		d.cutHow.KeepBlock, d.cutHow.KeepName, d.cutHow.TornBlock = 1, 1, 0
	}
}

// drawCut decides what a power cut does to unsynced data: all lost, all kept, or each block and
// name individually, some torn, zeroed or garbage.
func drawCut(r *rand.Rand) vfstest.Crash {
	c := vfstest.Crash{Seed: r.Uint64(), KeepName: 0.5}
	switch p := r.Float64(); {
	case p < 0.4:
	case p < 0.6:
		c.KeepBlock, c.KeepName = 1, 1
	case p < 0.85:
		c.KeepBlock, c.TornBlock = r.Float64(), r.Float64()/2
	default:
		c.KeepBlock, c.TornBlock, c.Garbage = r.Float64(), r.Float64(), 0.5
	}
	return c
}

func (d *disk) latency(r *rand.Rand) time.Duration {
	return max(exponential(r, d.s.shape.flush), time.Duration(d.until-d.s.now), d.slow, 1)
}

// pumped records a group commit, if the disk may be damaged later.
func (d *disk) pumped(h *host) {
	f := &d.s.faults
	rots := f.on[ClassRot] || f.on[ClassRepair]
	if !rots && !f.on[ClassLostWrite] && !f.on[ClassStrayWrite] || h.poisoned {
		return
	}
	stats := h.log.Stats()
	if stats.Batches == d.batches {
		return
	}
	d.batches = stats.Batches
	d.detectable = d.detectable || d.damaged && d.seenHarm == d.harmed
	d.seenHarm = d.harmed
	if rots {
		d.proven, d.end = d.end, d.logEnd(stats.LiveBytes+stats.DeadBytes)
	}
}

// logEnd returns the end of the newest segment, given the total size of all records. Old file
// contents follow after it; the other segments contain only records.
func (d *disk) logEnd(bytes int64) place {
	names, err := d.mem.ReadDir(segmentFolder)
	if err != nil {
		return place{}
	}
	end := place{}
	for _, n := range names {
		if !isSegment(n) {
			continue
		}
		bytes -= end.size
		end.name = path.Join(segmentFolder, n)
		if info, err := d.mem.Stat(end.name); err == nil {
			end.size = info.Size
		}
	}
	return place{end.name, bytes}
}

func isSegment(name string) bool { return len(name) == 20 }

// rot flips a bit in data that is proven durable, and reports whether there was any.
func (d *disk) rot(r *rand.Rand) bool {
	if d.proven.size == 0 {
		return false
	}
	names, err := d.mem.ReadDir(segmentFolder)
	if err != nil {
		return false
	}
	where := []place{{identityFile, 0}}
	for _, name := range names {
		p := place{name: path.Join(segmentFolder, name)}
		if info, err := d.mem.Stat(p.name); err == nil && isSegment(name) && p.name < d.proven.name {
			p.size = info.Size
			where = append(where, p)
		}
	}
	where = append(where, d.proven, d.proven)
	p := where[r.IntN(len(where))]
	if info, err := d.mem.Stat(p.name); err == nil && p.size == 0 {
		p.size = info.Size
	}
	if p.size == 0 {
		return false
	}
	offset := r.Int64N(p.size)
	d.s.tracef("a bit of %s flips at offset %d of %d", p.name, offset, p.size)
	d.damaged, d.detectable, d.mendable = true, true, d.direct && p.name == d.end.name
	d.harmedFiles[p.name] = true
	return vfstest.Flip(d.mem, p.name, offset, 1<<r.IntN(8)) == nil
}
