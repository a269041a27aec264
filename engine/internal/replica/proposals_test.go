package replica

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// Compression must not leave less room for proposals.
func TestCompressedProposalCountsOnce(t *testing.T) {
	g, leader, _ := led(t, 3)
	leader.cfg.Compression = codec.CompressionS2
	a := &answers{}
	if err := leader.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: make([]byte, 4096)}, a.Answer); err != nil {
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

// ampleBytes is a limit for unapplied entries that no burst reaches.
const ampleBytes = 16 * compressBytesMax

// compressingGroup returns members whose admission window takes a whole burst.
func compressingGroup(t *testing.T, size, unappliedBytesMax int) *group {
	g := newGroup(t, size)
	for _, m := range g.members {
		m.adjust = func(cfg *Config) {
			cfg.Compression = codec.CompressionS2
			cfg.UnappliedBytesMax = unappliedBytesMax
			cfg.NoAdaptiveAdmission = true
		}
		m.restart(func(*codec.LogState) {})
	}
	return g
}

func compressingLeader(t *testing.T, size, unappliedBytesMax int) (g *group, leader *member) {
	g, leader, _ = compressingGroup(t, size, unappliedBytesMax).lead()
	return g, leader
}

func proposeBurst(t *testing.T, leader *member, writes int) *answers {
	a := &answers{}
	for range writes {
		if err := leader.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: make([]byte, burstSize)}, a.Answer); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

// Nothing is answered during a round, so a long queue is compressed over several.
func TestRoundCompressesABoundedAmount(t *testing.T) {
	g, leader := compressingLeader(t, 1, ampleBytes)
	before := leader.proposals.entries
	a := proposeBurst(t, leader, burstWrites)
	leader.round()
	if took := int(leader.proposals.entries-before) * burstSize; took <= compressBytesMax/2 || took > compressBytesMax {
		t.Errorf("one round took %d bytes, want nearly %d", took, compressBytesMax)
	}
	g.until("all answers", func() bool { return len(a.errs) == burstWrites })
}

// leaveRequests returns the ways in which a leader gives up its leadership. The caller of a
// transfer or a removal waits for that long, 0 for ever.
func leaveRequests(wait time.Duration) map[string]func(leader codec.NodeID) Request {
	return map[string]func(codec.NodeID) Request{
		"close":    func(codec.NodeID) Request { return Close{Timeout: 10 * timeout} },
		"transfer": func(codec.NodeID) Request { return Transfer{Caller: &answers{}, Timeout: wait} },
		"removal": func(leader codec.NodeID) Request {
			remove := func(now *codec.Membership) (Wanted, error) {
				others := slices.DeleteFunc(slices.Clone(now.Nodes), func(n codec.Node) bool {
					return n.ID == leader
				})
				return Wanted{Membership: codec.NewMembership(now.Mode, others...)}, nil
			}
			return Change{Caller: &answers{}, Edit: remove, Timeout: wait}
		},
	}
}

func checkAllSucceed(g *group, a *answers, writes int) {
	g.t.Helper()
	g.until("all answers", func() bool { return len(a.errs) == writes })
	if i := slices.IndexFunc(a.errs, func(err error) bool { return err != nil }); i >= 0 {
		g.t.Errorf("write %d of %d failed: %v", i, writes, a.errs[i])
	}
}

// The writes that wait for the next round were accepted, so the leader serves them before it
// leaves.
func TestTransferWaitsForUncompressedWrites(t *testing.T) {
	for name, request := range leaveRequests(0) {
		t.Run(name, func(t *testing.T) {
			g, leader := compressingLeader(t, 3, ampleBytes)
			a := proposeBurst(t, leader, burstWrites)
			leader.inbox.Requests = []Request{request(leader.id)}
			checkAllSucceed(g, a, burstWrites)
		})
	}
}

// Compressing this burst takes more than an election timeout, and more than half of the caller's
// time. A leader that doesn't compress would append it in one round.
func TestSlowCompressionFailsNoWriteWhenTheLeaderLeaves(t *testing.T) {
	const rounds = 8
	const writes = rounds * (compressBytesMax/burstSize - 1)
	for name, request := range leaveRequests(2 * timeout) {
		t.Run(name, func(t *testing.T) {
			g, leader := compressingLeader(t, 3, ampleBytes)
			a := proposeBurst(t, leader, writes)
			leader.inbox.Requests = []Request{request(leader.id)}
			for range rounds - 1 {
				g.pass(time.Millisecond)
				g.now = g.now.Add(timeout / 5) // the time that the leader's round took
			}
			checkAllSucceed(g, a, writes)
			g.until("another member leads", func() bool { return g.newLeader(leader) != nil })
		})
	}
}

// The limit on compression must not replace a lower limit for memory.
func TestCompressingLeaderKeepsItsMemoryLimit(t *testing.T) {
	const limit = compressBytesMax / 4
	g, leader := compressingLeader(t, 3, limit)
	a := proposeBurst(t, leader, burstWrites)
	leader.round()
	if got := leader.proposals.bytes; got < limit/2 || got > limit {
		t.Errorf("one round took %d bytes, want nearly %d", got, limit)
	}
	checkAllSucceed(g, a, burstWrites)
}

// The first round stops at the limit on compression, and the second at the limit for memory.
func TestCloseWaitsForCompressionAndThenForMemory(t *testing.T) {
	g, leader := compressingLeader(t, 3, compressBytesMax+2*burstSize)
	a := proposeBurst(t, leader, burstWrites)
	leader.inbox.Requests = []Request{Close{Timeout: 10 * timeout}}
	leader.round()
	leader.round()
	checkAllSucceed(g, a, burstWrites)
}

// The rest of a burst is small enough for the batch delay, which a transfer would not wait for.
func TestRestOfABurstIsNotDelayed(t *testing.T) {
	d := compressingGroup(t, 3, ampleBytes).leadAt(t, 5*time.Millisecond, 100*time.Microsecond)
	const writes = compressBytesMax / burstSize
	burst := slices.Repeat([]string{strings.Repeat("x", burstSize-1<<10)}, writes)
	propose(t, d.member, append(burst, strings.Repeat("x", 32<<10))...)
	if d.proposed.Bytes() == 0 {
		t.Fatal("the first round took everything")
	}
	d.round()
	d.wantWaiting(0, "after the second round")
}
