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
