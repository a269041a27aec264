package replica

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestInboxTakesALargePacketBehindSmallOnes: only a full inbox drops packets, so one above the
// limit gets through on a node that always has a few heartbeats waiting.
func TestInboxTakesALargePacketBehindSmallOnes(t *testing.T) {
	const bytesMax = 1000
	heartbeat, large := codec.Packet{}, codec.Packet{Data: codec.SealData(make([]byte, 10*bytesMax))}
	var m Inbox
	bytes := 0
	if dropped := m.Deliver([]codec.Packet{heartbeat, large, heartbeat, heartbeat}, &bytes, bytesMax); dropped != 2 || len(m.Packets) != 2 {
		t.Errorf("took %d packets and dropped %d, want the two up to the limit and none after it", len(m.Packets), dropped)
	}
	if dropped := m.Deliver([]codec.Packet{heartbeat}, &bytes, bytesMax); dropped != 1 {
		t.Error("full mail took another packet")
	}
}

func TestMemberFreesTheBuffersOfABurst(t *testing.T) {
	const burst = 10_000
	m := Inbox{Packets: make([]codec.Packet, burst)}
	m.Reset()
	g, leader, _ := led(t, 3)
	leader.out.Now = slices.Grow(leader.out.Now, burst)
	g.pass(leader.cfg.ElectionTimeoutMin)
	if kept := cap(m.Packets) + cap(leader.out.Now); kept >= burst {
		t.Errorf("the member keeps room for %d packets", kept)
	}
}
