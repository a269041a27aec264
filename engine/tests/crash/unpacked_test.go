package crash

import (
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestStrangersMembershipIsNotUnpacked: a node that is no member sends 300 appends of a few
// kilobytes, each with a compressed membership of 60 MiB. Unpacking them would keep a leader busy
// for longer than its followers wait.
func TestStrangersMembershipIsNotUnpacked(t *testing.T) {
	t.Parallel()
	r := mathrand.New(mathrand.NewPCG(newSeed(t), 0))
	l := newLayout(t, r)
	s, _, err := openNodes(&l, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(errors.Join(err, s.close()))
	}
	defer func() {
		if err := s.close(); err != nil {
			t.Error(err)
		}
	}()
	leader, err := s[0].Load().WaitLeader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	node := s[leader.ID-1].Load()
	before := node.Metrics().Malformed

	frame := compressedMembership(t, 60<<20)
	m := codec.Message{Kind: codec.MessageAppend, Group: group, Vote: codec.Vote{Leader: codec.LeaderID{Node: 90, Term: 1}, Committed: true}}
	one := append(codec.AppendMessage(nil, &m, len(frame)), frame...)
	var all []byte
	for range 300 {
		all = append(all, one...)
	}
	v := stranger{name: "sends memberships", hello: hello(90, leader.ID, clusterID, codec.LaneAppend), verdict: codec.HandshakeAccepted, sends: all}
	if err := v.visit(l.Addresses[leader.ID-1]); err != nil {
		t.Error(err)
	}
	if given := node.Metrics().Malformed - before; given != 0 {
		t.Errorf("the leader's loop was given %d messages that can't be read", given)
	}
}

// compressedMembership returns a frame that no encoder produces: a compressed frame with a
// membership instead of a command.
func compressedMembership(t *testing.T, size int) []byte {
	t.Helper()
	body := codec.AppendEntry(make([]byte, codec.FrameHeaderSize, codec.FrameHeaderSize+size+8), make([]byte, size))
	f, err := codec.SealFrame(body, codec.FrameMeta{Group: group, First: 1, Count: 1, Kind: codec.EntryNormal}, codec.CompressionZstd)
	if err != nil {
		t.Fatal(err)
	}
	b := f.Bytes()
	b[1] = byte(codec.EntryMembership)
	sum := codec.UpdateChecksum(codec.Checksum(b[:48]), b[codec.FrameHeaderSize:])
	b[48], b[49], b[50], b[51] = byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24)
	return b
}
