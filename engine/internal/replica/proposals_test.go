package replica

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// Compression must not leave less room for proposals.
func TestCompressedProposalCountsOnce(t *testing.T) {
	g, leader, _ := led(t, 3)
	leader.cfg.Compression = codec.CompressionS2
	a := &answers{}
	if err := leader.proposed.ProposeAsync(make([]byte, 4096), a.Answer); err != nil {
		t.Fatal(err)
	}
	leader.round()
	f := leader.proposals.open[0].frame
	if want := codec.FrameHeaderSize + f.BodySize() + pipeline.EntryOverhead; leader.proposals.bytes != want {
		t.Errorf("%d bytes are counted, want %d", leader.proposals.bytes, want)
	}
	g.until("an answer", func() bool { return len(a.errs) == 1 })
	if a.errs[0] != nil || leader.proposals.bytes != 0 {
		t.Errorf("answered %v, and %d bytes remain", a.errs[0], leader.proposals.bytes)
	}
}

const burstWrites, burstSize = 24, 256 << 10

// compressingLeader returns a leader whose admission window takes a whole burst.
func compressingLeader(t *testing.T, size int) (g *group, leader *member) {
	g = newGroup(t, size)
	for _, m := range g.members {
		m.adjust = func(cfg *Config) {
			cfg.Compression = codec.CompressionS2
			cfg.UnappliedBytesMax = 2 * burstWrites * burstSize
			cfg.AdmitAll = true
		}
		m.restart(func(*codec.LogState) {})
	}
	_, leader, _ = g.lead()
	return g, leader
}

func proposeBurst(t *testing.T, leader *member) *answers {
	a := &answers{}
	for range burstWrites {
		if err := leader.proposed.ProposeAsync(make([]byte, burstSize), a.Answer); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

// Nothing is answered during a round, so a long queue is compressed over several.
func TestRoundCompressesABoundedAmount(t *testing.T) {
	g, leader := compressingLeader(t, 1)
	before := leader.proposals.entries
	a := proposeBurst(t, leader)
	leader.round()
	if took := int(leader.proposals.entries-before) * burstSize; took <= compressBytesMax/2 || took > compressBytesMax {
		t.Errorf("one round took %d bytes, want nearly %d", took, compressBytesMax)
	}
	g.until("all answers", func() bool { return len(a.errs) == burstWrites })
}

// The writes that wait for the next round were accepted, so the leader serves them before it leaves.
func TestTransferWaitsForUncompressedWrites(t *testing.T) {
	for _, request := range []Request{Transfer{Caller: &answers{}}, Close{Timeout: 10 * timeout}} {
		g, leader := compressingLeader(t, 3)
		a := proposeBurst(t, leader)
		leader.inbox.Requests = []Request{request}
		g.until("all answers", func() bool { return len(a.errs) == burstWrites })
		if err := errors.Join(a.errs...); err != nil {
			t.Errorf("before a %T: %v", request, err)
		}
	}
}
