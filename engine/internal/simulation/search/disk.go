package search

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/codec"
)

// diskID is the number of a [disk]. The empty disk has number 0.
type diskID uint32

// disk is all that a node finds when it starts.
type disk struct {
	logFile
	snapshot snapshotFile
	// records are those of package identity, encoded by [encodeRecords].
	records string
}

// logFile is a node's log after some write.
type logFile struct {
	vote codec.Vote
	log  logID
	// base is the encoded [codec.LogBase], "" before the first purge or jump. The node can read
	// only the entries after purged.
	base   string
	purged codec.Index
	commit codec.Index
	// crashed is set if the node has crashed since it wrote its vote.
	crashed bool
}

// snapshotFile is a node's newest snapshot, zero for none. Its state is the entries that it covers.
type snapshotFile struct {
	base  string
	state logID
	past  codec.Past
}

// pendingWrite is a write that is not durable yet: the record of a peer if done is set, else a
// write to the log.
type pendingWrite struct {
	seq    uint64
	result logFile

	peer   codec.NodeID
	record codec.Incarnation
	done   func(error)
}

// storage is the disk of a running node. It implements [replica.Log] and [identity.Log]. Writes
// become durable in their order, and a crash loses all that are pending.
//
// Owner: the [node] it is part of.
type storage struct {
	logs        *logs
	incarnation codec.Incarnation
	// fail reports a write that a real log would refuse.
	fail func(error)

	// durable is the log on disk, and written the log with the pending writes.
	durable, written logFile
	snapshot         snapshotFile
	records          map[codec.NodeID]codec.Incarnation
	pending          []pendingWrite
	flushed          uint64
	// arriving is the state of the snapshot that the core is being offered, 0 for none.
	arriving logID
}

const recordSize = 8 + len(codec.Incarnation{})

func encodeRecords(records map[codec.NodeID]codec.Incarnation) string {
	b := make([]byte, 0, len(records)*recordSize)
	for _, id := range slices.Sorted(maps.Keys(records)) {
		record := records[id]
		b = append(binary.LittleEndian.AppendUint64(b, uint64(id)), record[:]...)
	}
	return string(b)
}

func decodeRecords(text string) map[codec.NodeID]codec.Incarnation {
	records := map[codec.NodeID]codec.Incarnation{}
	for b := range slices.Chunk([]byte(text), recordSize) {
		records[codec.NodeID(binary.LittleEndian.Uint64(b))] = codec.Incarnation(b[8:])
	}
	return records
}

func encodeBase(base *codec.LogBase) string { return string(codec.AppendLogBase(nil, base)) }

// decodeBase returns the zero base for "".
func (s *storage) decodeBase(text string) codec.LogBase {
	if text == "" {
		return codec.LogBase{}
	}
	base, _, err := codec.ReadLogBase([]byte(text))
	s.fail(err)
	return base
}

// open loads a disk, and returns the state from which a member starts.
func (s *storage) open(d *disk) codec.LogState {
	s.durable, s.written = d.logFile, d.logFile
	if d.base == "" && d.purged > 0 {
		// Only the snapshot has the import, and another one may have replaced it.
		s.durable.log, s.durable.purged = d.snapshot.state, s.logs.length(d.snapshot.state)
		s.written = s.durable
	}
	s.snapshot, s.records = d.snapshot, decodeRecords(d.records)
	state := codec.LogState{
		Vote: d.vote, Commit: d.commit, CleanClose: !d.crashed, Base: s.decodeBase(d.base),
		Snapshot: s.decodeBase(d.snapshot.base), Past: d.snapshot.past,
	}
	for _, e := range s.logs.items[d.log][d.purged:] {
		state.Frames = append(state.Frames, e.frame.Meta())
		state.Checksums = append(state.Checksums, e.frame.Checksum())
		if e.membership != nil {
			record := codec.MembershipRecord{ID: e.id, Membership: *e.membership}
			state.Memberships = append(state.Memberships, record)
		}
	}
	return state
}

// contents returns what is durable.
func (s *storage) contents() disk {
	return disk{logFile: s.durable, snapshot: s.snapshot, records: encodeRecords(s.records)}
}

// flush makes the oldest pending writes durable.
func (s *storage) flush(count int) {
	batch := s.pending[:count]
	s.pending = s.pending[count:]
	for i := range batch {
		if w := &batch[i]; w.done != nil {
			s.records[w.peer] = w.record
			w.done(nil)
		} else {
			s.durable, s.flushed = w.result, w.seq
		}
	}
}

// flushOne completes the oldest write to the log with the records before it, or all records if
// there is no such write.
func (s *storage) flushOne() {
	count := 1 + slices.IndexFunc(s.pending, func(w pendingWrite) bool { return w.done == nil })
	if count == 0 {
		count = len(s.pending)
	}
	s.flush(count)
}

func (s *storage) Submit(w *codec.LogWrite) {
	f := &s.written
	if w.HasVote {
		f.vote, f.crashed = w.Vote, false
	}
	if w.HasTruncate {
		f.log = s.logs.upTo(f.log, w.Truncate)
	}
	if w.Jump != nil {
		s.jump(w.Jump)
	}
	if !w.Frame.IsZero() {
		s.fail(s.append(w.Frame))
	}
	if w.Purge != nil {
		f.base, f.purged = encodeBase(w.Purge), w.Purge.ID.Index
	}
	f.commit = max(f.commit, w.Commit)
	s.pending = append(s.pending, pendingWrite{seq: w.Seq, result: *f})
}

// jump replaces the log by a snapshot that has just arrived, or that the node has started with.
func (s *storage) jump(base *codec.LogBase) {
	f := &s.written
	if f.base != "" && base.ID.Index <= f.purged {
		s.fail(fmt.Errorf("its log jumps to %v, but begins after index %d", base.ID, f.purged))
	}
	f.log, f.base, f.purged = s.arriving, encodeBase(base), base.ID.Index
	if s.arriving == 0 {
		f.log = s.snapshot.state
	}
	if s.logs.last(f.log) != base.ID {
		s.fail(fmt.Errorf("its log jumps to %v without such a snapshot", base.ID))
	}
}

func (s *storage) append(frame codec.Frame) (err error) {
	f := &s.written
	if meta := frame.Meta(); meta.Count != 1 || meta.First != s.logs.length(f.log)+1 {
		return fmt.Errorf("it writes entries %d to %d after %v", meta.First, meta.Last(), s.logs.last(f.log))
	}
	f.log, err = s.logs.withFrame(f.log, frame)
	return err
}

func (s *storage) Frame(index codec.Index) (codec.Frame, bool) {
	if index <= s.written.purged || index > s.logs.length(s.written.log) {
		return codec.Frame{}, false
	}
	return s.logs.items[s.written.log][index-1].frame, true
}

func (s *storage) ReadFrame(index codec.Index, done func(codec.Frame, error)) {
	if f, ok := s.Frame(index); ok {
		done(f, nil)
	} else {
		done(f, fmt.Errorf("the log has no entry %d", index))
	}
}

func (s *storage) Progress() (flushed, others uint64) { return s.flushed, 0 }

// Trim and Release do nothing, since all frames stay in memory.
func (s *storage) Trim()               {}
func (s *storage) Release(codec.Index) {}

func (s *storage) Incarnation() codec.Incarnation { return s.incarnation }

func (s *storage) Peers() map[codec.NodeID]codec.Incarnation { return s.records }

func (s *storage) RememberPeer(id codec.NodeID, record codec.Incarnation, done func(error)) {
	s.pending = append(s.pending, pendingWrite{peer: id, record: record, done: done})
}
