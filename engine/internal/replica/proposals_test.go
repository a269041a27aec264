package replica

import (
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

// Nothing is answered during a round, so a long queue is compressed over several.
func TestRoundCompressesABoundedAmount(t *testing.T) {
	const writes, size = 24, 256 << 10
	g, leader, _ := led(t, 1)
	leader.cfg.Compression = codec.CompressionS2
	leader.cfg.UnappliedBytesMax = 2 * writes * size
	data, most := make([]byte, size), 0
	for range 8 { // until admission has seen how fast this leader is
		a := &answers{}
		for range writes {
			if err := leader.proposed.ProposeAsync(data, a.Answer); err != nil {
				t.Fatal(err)
			}
		}
		before := leader.proposals.entries
		leader.round()
		most = max(most, int(leader.proposals.entries-before)*size)
		g.until("all answers", func() bool { return len(a.errs) == writes })
	}
	if most <= compressBytesMax/2 || most > compressBytesMax {
		t.Errorf("a round took up to %d bytes, want nearly %d", most, compressBytesMax)
	}
}
