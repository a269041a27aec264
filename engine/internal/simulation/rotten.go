package simulation

import (
	"bytes"
	"path"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// rotUnderHealthyLeader damages an entry on the disk of a healthy cluster's leader while a follower
// still needs it. The leader must go on, bring the follower up to date, and get rid of the damaged
// file, so that it can restart.
func (s *run) rotUnderHealthyLeader() {
	if !s.faults.on[ClassRot] || s.over() {
		return
	}
	s.await("equal logs before an entry rots", s.settled)
	if s.over() {
		return
	}
	l := s.leader()
	behind := s.dispensableFollower(l)
	if behind == nil || l.isImpaired() || l.snapshotDamaged {
		return
	}
	behind.stop()
	l.snaps.healed = false
	flipped, damaged := s.rotEvictedFrame(l)
	behind.start()
	s.await("equal logs after an entry rotted", s.settled)
	switch {
	case len(flipped) == 0 || s.over():
		return
	case !l.snaps.healed: // a snapshot or another leader has filled the follower, so nobody has read the entry
		l.disk.flip(l.disk.copiesOf(damaged)) // the log may have rewritten or moved it
		return
	}
	s.await("a log without its damaged file", func() bool {
		l.pump() // a real log reclaims space by itself
		return !slices.ContainsFunc(flipped, l.disk.has)
	})
	s.counts[CountHealed]++
	l.stop()
	l.start()
	s.await("equal logs after a damaged log was healed", s.settled)
}

// noteUnreadable records the nodes whose entries the log has found damaged.
func (h *host) noteUnreadable() {
	if !h.disk.flipped {
		return
	}
	for _, d := range h.log.Damage() {
		h.s.groups[d.Group-1].node(h.id).snaps.healed = true
	}
}

// dispensableFollower returns an ordinary member without which all groups on its host can commit,
// or nil.
func (s *run) dispensableFollower(l *node) *node {
	for _, n := range s.nodes {
		if n != l && s.member(n) && !n.witness && !n.isImpaired() && !n.disk.busy && n.maySpare() {
			return n
		}
	}
	return nil
}

// maySpare reports whether all groups keep their quorums without a host.
func (h *host) maySpare() bool {
	return !slices.ContainsFunc(h.members, func(n *node) bool { return !n.gone && !n.s.survives(n.s.check.newest(), n) })
}

// rotEvictedFrame writes until a new frame has left the leader's memory, and flips one of its bits
// on the disk.
func (s *run) rotEvictedFrame(l *node) (flipped []place, damaged []byte) {
	leadership, index := l.status.Vote, l.status.LastLog.Index+1
	var frame codec.Frame
	for range freshWrites {
		s.workload.submit(l, s.workload.add(op{}))
		s.within(s.shape.timeout/4, func() bool {
			if frame.IsZero() && l.up && l.status.LastLog.Index >= index {
				frame, _ = l.tap.Frame(index)
			}
			return false
		})
	}
	if s.failure != nil || !l.up || l.status.Vote != leadership || l.appliedTo() < frame.Meta().Last() {
		return nil, nil
	}
	_, inMemory := l.tap.Frame(index)
	if frame.IsZero() || inMemory || l.status.Purged.Index >= index {
		return nil, nil
	}
	flipped = l.disk.copiesOf(frame.Bytes())
	if len(flipped) > 1 { // the log is moving the frame, and finds no damage in a copy that it never reads
		return nil, nil
	}
	l.disk.flip(flipped)
	damaged = bytes.Clone(frame.Bytes())
	damaged[len(damaged)-1] ^= 1
	return flipped, damaged
}

// copiesOf returns the last byte of each copy of a frame in the log's segments.
func (d *disk) copiesOf(frame []byte) (ends []place) {
	names, _ := d.mem.ReadDir(segmentFolder)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) }) {
		file := path.Join(segmentFolder, name)
		content, _ := vfs.ReadFile(d.mem, file, nil)
		if at := bytes.LastIndex(content, frame); at >= 0 {
			ends = append(ends, place{file, int64(at + len(frame) - 1)})
		}
	}
	return ends
}

// flip flips a bit at each place whose file exists. A second call repairs them.
func (d *disk) flip(places []place) {
	for _, p := range places {
		if vfstest.Flip(d.mem, p.name, p.size, 1) == nil {
			d.flipped = true
			d.s.tracef("a bit of %s flips at offset %d", p.name, p.size)
		}
	}
}

func (d *disk) has(p place) bool {
	_, err := d.mem.Stat(p.name)
	return err == nil
}
