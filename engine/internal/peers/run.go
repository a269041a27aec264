package peers

import (
	"encoding/binary"

	"github.com/millrace/millrace/codec"
)

// Run is the newest known run of a node's process on its data directory, and how far it had got (rule 7). Term and Index never decrease on
// one disk. (The log ID of the last entry may, if a leader that was elected without this node sends entries of older ones.)
type Run struct {
	Number uint32      // grows by one with each run; 0: unknown
	Draw   uint16      // random, since two runs from the same copy have the same Number
	Term   codec.Term  // of its vote
	Index  codec.Index // it held all committed entries up to this one
	// Since, if not 0, is the number of the first run since the group was last removed from the node. It is not saved.
	Since uint32
	// Previous has a byte for each of the last runs, the newest lowest; 0 for an unknown one.
	Previous uint64
}

// previousMask keeps as many runs as fit into a message.
const previousMask = 1<<48 - 1

// mark returns the byte in Previous by which a node recognizes a run of its own.
func (r *Run) mark() uint64 { return uint64(byte(r.Draw) | 1) }

// same reports whether two states are of one run.
func (r *Run) same(o *Run) bool { return r.Number == o.Number && r.Draw == o.Draw }

// next returns the node's next run.
func (r *Run) next(draw uint16) Run {
	now := Run{Number: r.Number + 1, Draw: draw}
	if r.Number > 0 {
		now.Previous = (r.Previous<<8 | r.mark()) & previousMask
	}
	return now
}

// RolledBack reports whether a node in the state now has an older copy of its disk than r.
func (r *Run) RolledBack(now *Run) bool {
	if r.beforeRemoval(now) {
		return false
	}
	if now.Number == r.Number {
		return now.Draw != r.Draw || now.Index < r.Index
	}
	later := now.Number - r.Number // wraps around if it is older
	if mark := now.Previous >> (8 * (uint64(later) - 1)) & 0xff; mark != 0 && mark != r.mark() {
		return true // the known run is none of its own
	}
	return now.Number < r.Number || now.Term < r.Term || now.Index < r.Index
}

// beforeRemoval reports whether the group was removed from the node, which is in the state now, after r. It has lost its log
// since, and kept its vote.
func (r *Run) beforeRemoval(now *Run) bool { return r.Number < now.Since }

// Run returns the newest known run of a node, which may be this one.
func (b *Book) Run(id codec.NodeID) Run {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.run(id)
}

// run returns the newest known run on a node's current data directory. mu must be held.
func (b *Book) run(id codec.NodeID) Run {
	run, progress := b.read(id, noteRun), b.read(id, noteProgress)
	disk := b.disk(id)
	if run == nil || disk.IsZero() || run[2] != 0 && run[2] != diskMark(disk) {
		return Run{}
	}
	r := Run{Number: uint32(run[0]), Draw: uint16(run[1]), Previous: run[3]}
	if progress != nil {
		r.Term, r.Index = codec.Term(progress[0]), codec.Index(progress[1])
	}
	return r
}

// diskMark tells in a record of the first group to which data directory of a node it belongs.
func diskMark(disk codec.Incarnation) uint64 { return uint64(binary.LittleEndian.Uint16(disk[:])) }

// SaveRun records the newest run of a node, which may be this one. done is called once that is durable, on any goroutine: two runs
// must not share a number.
func (b *Book) SaveRun(id codec.NodeID, run Run, done func(error)) {
	b.mu.Lock()
	old, disk := b.run(id), b.disk(id)
	b.mu.Unlock()
	if run.Since = 0; run == old || disk.IsZero() {
		return
	}
	b.write(id, noteProgress, ignored, uint64(run.Term), uint64(run.Index))
	b.write(id, noteRun, done, uint64(run.Number), uint64(run.Draw), diskMark(disk), run.Previous)
}
