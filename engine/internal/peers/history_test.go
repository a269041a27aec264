package peers

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// TestDigestAfterRestart: a member computes the same digests at startup as while it wrote the log,
// even if the start is purged and a snapshot has its digest.
func TestDigestAfterRestart(t *testing.T) {
	t.Parallel()
	frames, sums := []codec.FrameMeta{{Leader: codec.LeaderID{}, First: 1, Count: 1, Kind: codec.EntryMembership}}, []uint32{7}
	for i := range codec.Index(9) {
		frames = append(frames, codec.FrameMeta{Leader: codec.LeaderID{Term: 1, Node: 2}, First: 2 + 3*i, Count: 3, Kind: codec.EntryNormal})
		sums = append(sums, uint32(100+i))
	}
	core := func(state codec.LogState) *consensus.Core {
		c, err := consensus.New(consensus.Config{Node: 1, Group: 1, ElectionTimeoutMin: 2, ElectionTimeoutMax: 3, HeartbeatInterval: 1, WindowBytesMax: 1, WindowFramesMax: 1}, state, 0)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	whole := history{core: core(codec.LogState{})}
	whole.reset(codec.LogID{}, codec.Past{})
	for i := range frames {
		whole.add(&frames[i], sums[i])
	}
	digest := func(h *history, at codec.Index) codec.Past {
		m, ok := h.find(at)
		if !ok || h.origin == 0 {
			return codec.Past{}
		}
		return codec.Past{Origin: h.origin, Digest: h.offset + m.sum}
	}
	for begins := 1; begins < len(frames); begins++ {
		for named := begins; named < len(frames); named++ {
			id := frames[named].LastID()
			h := newHistory(core(codec.LogState{}), false, &codec.LogState{
				Base: codec.LogBase{ID: frames[begins-1].LastID()}, Frames: frames[begins:], Checksums: sums[begins:],
				Snapshot: codec.LogBase{ID: id}, Past: digest(&whole, id.Index),
			})
			for i := begins; i < len(frames); i++ {
				at := frames[i].Last()
				if got, want := digest(&h, at), digest(&whole, at); got != want || got.Origin == 0 {
					t.Fatalf("started after frame %d, with the digest of frame %d: entry %d has %+v, want %+v", begins, named, at, got, want)
				}
			}
		}
	}
	whole.add(&codec.FrameMeta{Leader: codec.LeaderID{Term: 1, Node: 2}, First: 29, Count: 1}, 0)
	if got := digest(&whole, 29); got != (codec.Past{}) {
		t.Errorf("behind a frame without a checksum it is %+v, want unknown", got)
	}
}

// TestLogBeginsWithOwnSnapshot: a log that is replaced by the node's own snapshot goes on with the
// digest saved there.
func TestLogBeginsWithOwnSnapshot(t *testing.T) {
	id, saved := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 2}, Index: 29}, codec.Past{Origin: fromBeginning, Digest: 7}
	h := history{snapshot: id, snapshotSum: saved}
	if h.reset(id, codec.Past{}); h.origin != saved.Origin || h.offset != saved.Digest {
		t.Errorf("digest %d from %d, want %+v", h.offset, h.origin, saved)
	}
}

// emptyHistory returns the history of a member without a log.
func emptyHistory(t *testing.T) history {
	cfg := consensus.Config{Node: 1, Group: 1, ElectionTimeoutMin: 2, ElectionTimeoutMax: 3, HeartbeatInterval: 1, WindowBytesMax: 1, WindowFramesMax: 1}
	core, err := consensus.New(cfg, codec.LogState{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return newHistory(core, false, &codec.LogState{})
}

// TestOnlyAPartOfAReceivedFrameLosesTheDigests: a leader may write its own frame in the step in
// which it refuses that of a deposed one.
func TestOnlyAPartOfAReceivedFrameLosesTheDigests(t *testing.T) {
	t.Parallel()
	seal := func(leader codec.LeaderID, data string) codec.Frame {
		meta := codec.FrameMeta{Group: 1, Leader: leader, First: 1, Count: 1, Kind: codec.EntryNormal}
		f, err := codec.SealFrame(codec.AppendEntry(make([]byte, codec.FrameHeaderSize), []byte(data)), meta, codec.CompressionNone)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	own, deposed := codec.LeaderID{Term: 3, Node: 1}, codec.LeaderID{Term: 2, Node: 2}
	for sender, want := range map[codec.LeaderID]bool{deposed: true, own: false} {
		h, written := emptyHistory(t), seal(own, "a")
		meta := written.Meta()
		if h.wrote(&codec.LogWrite{Frame: written}, &meta, seal(sender, "longer")); h.hasDigests() != want {
			t.Errorf("beside a frame of %v, the log has digests: %v, want %v", sender, h.hasDigests(), want)
		}
	}
}

// TestInventedDigestsAreNotCompared: a leader loses its digests twice. A follower that still has the
// first would take an equal log for a diverged one.
func TestInventedDigestsAreNotCompared(t *testing.T) {
	t.Parallel()
	table := Table{history: emptyHistory(t)}
	table.core = table.history.core
	invent := func(last codec.Index) uint64 {
		table.history.reset(codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 1}, Index: last}, codec.Past{})
		table.inventDigest()
		return table.history.origin
	}
	if first, second := invent(403), invent(448); first == second {
		t.Errorf("both have the origin %d", first)
	}
}
