package wal

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// checkCatalog compares the writer's catalog with one that is rebuilt from the files, and with the
// groups' live records. No writes may be pending.
func checkCatalog(w *world) error {
	s, err := scanLog(w.mem.Crash(vfstest.KeepAll()), w.cfg.Dir, w.log.fingerprint, nil)
	if err != nil {
		return err
	}
	if err := sameCatalog(w.log.catalog, s.catalog); err != nil {
		return fmt.Errorf("the log's book differs from that of its files: %w", err)
	}
	return countLive(w.log.catalog)
}

func sameCatalog(a, c *catalog) error {
	if a.last != c.last || a.bytes != c.bytes || a.live != c.live || a.sealed != c.sealed {
		return fmt.Errorf("record %d, %d bytes, %d live, sealed %v; %d, %d, %d, %v", a.last, a.bytes, a.live, a.sealed, c.last, c.bytes,
			c.live, c.sealed)
	}
	if !maps.Equal(a.peers, c.peers) {
		return fmt.Errorf("peers %v and %v", a.peers, c.peers)
	}
	holds := func(c *catalog) map[codec.GroupID]bool { // open groups can be empty
		out := map[codec.GroupID]bool{}
		for id, g := range c.groups {
			out[id] = g.removedAt.seq != 0 || g.written()
		}
		maps.DeleteFunc(out, func(_ codec.GroupID, holds bool) bool { return !holds })
		return out
	}
	if x, y := holds(a), holds(c); !maps.Equal(x, y) {
		return fmt.Errorf("groups %v and %v", x, y)
	}
	for id := range holds(a) {
		if err := sameGroup(a.groups[id], c.groups[id]); err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
	}
	if len(a.segments) != len(c.segments) {
		return fmt.Errorf("%d and %d segments", len(a.segments), len(c.segments))
	}
	for i, s := range a.segments {
		if err := sameSegment(s, c.segments[i]); err != nil {
			return fmt.Errorf("segment %s: %w", s.name, err)
		}
	}
	empty := func(_ codec.GroupID, held bounds) bool { return held == bounds{} }
	x, y := maps.Clone(a.start), maps.Clone(c.start)
	maps.DeleteFunc(x, empty)
	if maps.DeleteFunc(y, empty); !maps.Equal(x, y) {
		return fmt.Errorf("beginnings %v and %v", x, y)
	}
	return nil
}

func sameGroup(a, b *groupInfo) error {
	switch {
	case a.vote != b.vote || a.voteAt != b.voteAt || a.crashed != b.crashed:
		return fmt.Errorf("vote %v at %v, crashed %v; %v, %v, %v", a.vote, a.voteAt, a.crashed, b.vote, b.voteAt, b.crashed)
	case a.commit != b.commit || a.commitAt != b.commitAt:
		return fmt.Errorf("commit %v at %v; %v, %v", a.commit, a.commitAt, b.commit, b.commitAt)
	case a.removed != b.removed || a.removedAt != b.removedAt:
		return fmt.Errorf("removal %v at %v; %v, %v", a.removed, a.removedAt, b.removed, b.removedAt)
	case a.baseAt != b.baseAt || !bytes.Equal(appendBase(nil, 0, &a.base), appendBase(nil, 0, &b.base)):
		return fmt.Errorf("base %v at %v; %v, %v", a.base.ID, a.baseAt, b.base.ID, b.baseAt)
	case a.index.base != a.base.ID || b.index.base != b.base.ID:
		return fmt.Errorf("base %v and index after %v; %v, %v", a.base.ID, a.index.base, b.base.ID, b.index.base)
	}
	if !slices.EqualFunc(refs(&a.index), refs(&b.index), func(x, y frameRef) bool {
		return x.at == y.at && x.meta.First == y.meta.First && x.meta.LastID() == y.meta.LastID() && x.meta.Kind == y.meta.Kind
	}) {
		return fmt.Errorf("frames %v and %v", refs(&a.index), refs(&b.index))
	}
	if !slices.EqualFunc(a.memberships, b.memberships, func(x, y codec.MembershipRecord) bool { return x.ID == y.ID }) {
		return fmt.Errorf("memberships %v and %v", a.memberships, b.memberships)
	}
	return nil
}

func refs(x *index) []frameRef {
	all := make([]frameRef, x.frames.Len())
	for i := range all {
		all[i] = x.ref(i)
	}
	return all
}

func sameSegment(a, b *segmentInfo) error {
	if a.segment != b.segment || a.last != b.last || a.crc != b.crc || a.bytes != b.bytes || a.live != b.live {
		return fmt.Errorf("%+v and %+v", *a, *b)
	}
	if !slices.Equal(a.ends, b.ends) {
		return fmt.Errorf("ends %v and %v", a.ends, b.ends)
	}
	return nil
}

// countLive checks the number of live bytes against the content of the groups.
func countLive(c *catalog) error {
	live := map[uint64]int64{}
	count := func(at location) {
		if at.seq != 0 {
			live[c.segmentOf(at.seq).first] += int64(at.bytes)
		}
	}
	for _, p := range c.peers {
		count(p.at)
	}
	for _, g := range c.groups {
		count(g.removedAt)
		count(g.voteAt)
		count(g.baseAt)
		count(g.commitAt)
		frames := int64(0)
		for _, ref := range refs(&g.index) {
			count(ref.at)
			frames += int64(ref.at.bytes)
		}
		if g.index.bytes != frames {
			return fmt.Errorf("group %d has frames of %d bytes, counted %d", g.id, g.index.bytes, frames)
		}
	}
	var all, bytes int64
	for _, s := range c.segments {
		if s.live != live[s.first] || s.live > s.bytes || s.live < 0 {
			return fmt.Errorf("segment %s has %d live bytes of %d, counted %d", s.name, s.live, s.bytes, live[s.first])
		}
		all, bytes = all+s.live, bytes+s.bytes
	}
	if c.live != all || c.bytes != bytes {
		return fmt.Errorf("%d live bytes of %d, counted %d of %d", c.live, c.bytes, all, bytes)
	}
	return nil
}

// A mark can be decoded again; changed data can't. The format is fixed, and a mark without removals
// has version 1.
func TestMarkRoundTrip(t *testing.T) {
	t.Parallel()
	const head = "cdab0000" + "04030201" + "4600000000000000" + "6300000000000000" + "02000000"
	f := mark{last: 70, crc: 0x01020304, durable: 99, groups: []markGroup{
		{id: 3, bounds: bounds{base: 7, last: 9}}, {id: ^codec.GroupID(0), voted: true}}}
	markRoundTrip(t, f, "4d4c524601000000"+head+
		"0300000000000000"+"0700000000000000"+"0900000000000000"+"00"+
		"ffffffffffffffff"+"0000000000000000"+"0000000000000000"+"01"+"6cb88fc3")
	f.groups[0].removed = codec.Removal{Vote: codec.Vote{Leader: codec.LeaderID{Term: 4, Node: 5}, Committed: true}, Lives: 2}
	markRoundTrip(t, f, "4d4c524602000000"+head+
		"0300000000000000"+"0700000000000000"+"0900000000000000"+"00"+"0400000000000000"+"0500000000000000"+"01"+"02000000"+
		"ffffffffffffffff"+"0000000000000000"+"0000000000000000"+"01"+"0000000000000000"+"0000000000000000"+"00"+"00000000"+"eca9e3c6")
}

func markRoundTrip(t *testing.T, f mark, golden string) {
	t.Helper()
	b := f.append(nil, 0xABCD)
	if got := fmt.Sprintf("%x", b); got != golden {
		t.Errorf("mark %s, want %s", got, golden)
	}
	got, err := parseMark(b, 0xABCD)
	if err != nil || fmt.Sprint(*got) != fmt.Sprint(f) {
		t.Fatalf("%+v, %v", got, err)
	}
	if _, err := parseMark(b, 1); err == nil {
		t.Error("mark of another log")
	}
	for i := range 8 * len(b) {
		b[i/8] ^= 1 << (i % 8)
		if _, err := parseMark(b, 0xABCD); err == nil {
			t.Errorf("bit %d flipped", i)
		}
		b[i/8] ^= 1 << (i % 8)
	}
	for i := range b {
		if _, err := parseMark(b[:i], 0xABCD); err == nil {
			t.Errorf("cut at %d", i)
		}
	}
}

// readState reads a group's log through the reader.
func readState(l *Log, g *Group, s *codec.LogState) (*groupState, error) {
	now := &groupState{vote: s.Vote, base: s.Base}
	if s.Removed != nil {
		now.removed = *s.Removed
	}
	for _, m := range s.Frames {
		var f codec.Frame
		var err error
		g.ReadFrame(m.First, func(got codec.Frame, e error) { f, err = got, e })
		l.reader.serve()
		if err == nil && f.Meta() != m {
			err = fmt.Errorf("group %d: frame %+v, reported %+v", g.id, f.Meta(), m)
		}
		if err == nil {
			now.entries, err = f.AppendEntries(now.entries)
		}
		if err != nil {
			return nil, err
		}
	}
	var members []codec.MembershipRecord
	for _, e := range now.entries {
		if e.Kind == codec.EntryMembership {
			m, _, err := codec.ReadMembership(e.Data)
			if err != nil {
				return nil, err
			}
			members = append(members, codec.MembershipRecord{ID: e.ID, Membership: m})
		}
	}
	if !reflect.DeepEqual(s.Memberships, members) && len(s.Memberships)+len(members) > 0 {
		return nil, fmt.Errorf("group %d: reported %d memberships, holds %d: %v and %v", g.id, len(s.Memberships), len(members), s.Memberships, members)
	}
	return now, nil
}

// After reclamation, memberships can be out of order, because moved records follow newer ones.
// Purges must remove the older ones, truncations the newer ones.
func TestMovedMembershipsAreForgotten(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		add  func(b *batch, h *header)
		want []codec.Index
	}{
		"nothing": {nil, []codec.Index{10, 16}},
		"purge": {func(b *batch, h *header) {
			base := appendBase(nil, 1, &codec.LogBase{ID: codec.LogID{Leader: codec.LeaderID{Term: 1}, Index: 15}})
			h.kind = kindPurge
			b.add(h, base, codec.Checksum(base))
		}, []codec.Index{16}},
		"truncation": {func(b *batch, h *header) {
			to := appendIndex(nil, 1, 12)
			h.kind = kindTruncate
			b.add(h, to, codec.Checksum(to))
		}, []codec.Index{10}},
		"truncation of all": {func(b *batch, h *header) {
			to := appendIndex(nil, 1, 0)
			h.kind = kindTruncate
			b.add(h, to, codec.Checksum(to))
		}, nil},
	} {
		bk := newCatalog()
		bk.expectMoved(&mark{last: 100, durable: 200, groups: []markGroup{{id: 1, bounds: bounds{base: 0, last: 10}}}})
		bk.begin(segment{first: 101})
		var b batch
		h := header{seq: 100}
		frame := func(k kind, kindOf codec.EntryKind, first codec.Index, data ...[]byte) {
			f := makeFrame(t, 1, codec.LeaderID{Term: 1}, first, kindOf, data...)
			h.kind, h.seq = k, h.seq+1
			b.add(&h, f.Bytes(), f.Checksum())
		}
		m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 7, Address: "a:1"})
		member := codec.AppendMembership(nil, &m)
		frame(kindFrame, codec.EntryNormal, 11, make([][]byte, 5)...)
		frame(kindFrame, codec.EntryMembership, 16, member)
		frame(kindMovedFrame, codec.EntryNormal, 1, make([][]byte, 9)...)
		frame(kindMovedFrame, codec.EntryMembership, 10, member)
		if c.add != nil {
			h.seq++
			c.add(&b, &h)
		}
		for _, s := range b.records {
			r, err := readRecord(b.bytes[s.start:s.end], 0)
			if err == nil {
				err = bk.replay(&r)
			}
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if err := bk.finish(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []codec.Index
		for _, m := range bk.group(1).state(true).Memberships {
			got = append(got, m.ID.Index)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: memberships at %v, want %v", name, got, c.want)
		}
	}
}
