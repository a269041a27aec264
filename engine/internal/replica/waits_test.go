package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// Each test here shows one wait that package admission lists, or one estimate of
// ../admission/estimates.md, on its own.

func TestWritesWaitForATransfer(t *testing.T) {
	g, leader, target := led(t, 3)
	leader.inbox.Requests = []Request{Transfer{Caller: &answers{}, Target: target.id}}
	// The others run no round yet, so the transfer can't end.
	leader.round()
	leader.round()
	if !leader.Status().Blocked {
		t.Fatal("the transfer blocks no proposals")
	}

	write := &answers{}
	if err := leader.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: []byte("x")}, write.Answer); err != nil {
		t.Fatal(err)
	}
	leader.round()
	if !leader.proposed.Backlog() {
		t.Error("the write was admitted, want it in a wait list, where its caller can give up")
	}
	g.until("an answer", func() bool { return len(write.errs) > 0 })
	var refusal *contract.NotLeaderError
	if !errors.As(write.errs[0], &refusal) || refusal.Leader.ID != target.id {
		t.Errorf("the write got %v, want a refusal that names node %d", write.errs[0], target.id)
	}
}

func TestAppendsStopAtTheLimitForMemory(t *testing.T) {
	for name, stall := range map[string]func(*member){
		"disk":          func(m *member) { m.syncing = true },
		"state machine": func(m *member) { m.slow = true },
	} {
		t.Run(name, func(t *testing.T) {
			// The admission window would hold the writes back before the limit is reached.
			g, leader := ledWith(t, func(cfg *Config) { cfg.NoAdaptiveAdmission = true })
			size := leader.cfg.FrameBytesMax
			fit := leader.cfg.UnappliedBytesMax / size
			before := leader.Status().LastLog.Index
			stall(leader)
			for range 2 * fit {
				propose(t, leader, string(make([]byte, size)))
				g.pass(time.Millisecond)
			}
			// The last write may exceed the limit.
			if got := int(leader.Status().LastLog.Index - before); got < fit || got > fit+1 {
				t.Errorf("%d writes were appended, want %d or one more", got, fit)
			}
		})
	}
}

func TestFollowerKeepsToTheLimitOfAFullLeader(t *testing.T) {
	const size, calls = 1000, 8
	w := newForwarder(t)
	w.call(1, size)
	w.reply(0, &contract.BusyError{Bytes: size, Limit: size})
	for range calls - 1 {
		w.call(1, size)
	}
	if n := len(w.unanswered); n > 0 {
		t.Fatalf("%d messages were sent right after the refusal, want a pause", n)
	}

	w.g.pass(w.cfg.HeartbeatInterval)
	if sent := w.upstream.bytes / size; sent != 1 {
		t.Errorf("%d calls are in flight after the pause, want the one that fits", sent)
	}
	w.g.pass(w.cfg.ElectionTimeoutMin)
	w.call(1, size)
	if sent := w.upstream.bytes / size; sent < calls {
		t.Errorf("%d calls are in flight once the limit has expired, want at least %d", sent, calls)
	}
}

// All of a follower's writes may have waited in the leader's queue, but a read skips that queue.
func TestReadShowsAFollowerItsBaselineLatency(t *testing.T) {
	w := newForwarder(t)
	w.inbox.Reads = append(w.inbox.Reads, Read{Caller: &reader{}})
	w.g.until("the read is confirmed", func() bool { return w.countReads(ReadConfirmed) > 0 })
	baseline := w.WritesLateAfter() - PoolQueueTime
	if baseline <= 0 || baseline > forwarderPath/2 {
		t.Errorf("the baseline latency is %v, want that of the read, far below the write's %v",
			baseline, forwarderPath)
	}
}
