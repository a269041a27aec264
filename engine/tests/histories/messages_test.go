package histories

import (
	"context"
	"errors"
	"math"
	"net"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/session"
)

// tap reads the messages that a node sends on one connection. Callers can't see how their writes
// travel, so only the messages prove that a run has formed batches.
//
// Owner: the goroutine that writes to the connection.
type tap struct {
	net.Conn
	cluster *cluster
	// hasGreeted is set after the first write, which is the handshake.
	hasGreeted bool
	// pending is the beginning of an incomplete message.
	pending []byte
}

func (c *cluster) withTaps(cfg engine.Config) engine.Config {
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return &tap{Conn: conn, cluster: c}, nil
	}
	return cfg
}

func (t *tap) Write(data []byte) (int, error) {
	// The history learns of a message before its answer can exist.
	if t.hasGreeted {
		t.read(data)
	}
	t.hasGreeted = true
	return t.Conn.Write(data)
}

func (t *tap) read(data []byte) {
	t.pending = append(t.pending, data...)
	rest := t.pending
	for {
		p, size, err := codec.ReadMessage(rest, math.MaxInt32)
		if errors.Is(err, codec.ErrShort) {
			t.pending = append(t.pending[:0], rest...)
			return
		}
		if err == nil {
			err = t.cluster.noteMessage(&p)
		}
		if err != nil {
			t.cluster.failf("a node sent an unreadable message: %v", err)
			return
		}
		rest = rest[size:]
	}
}

func (c *cluster) noteMessage(p *codec.Packet) error {
	for _, g := range c.groups {
		if c.hosts != nil && g.id != p.Message.Group {
			continue
		}
		switch p.Message.Kind {
		case codec.MessageForward:
			g.noteSingle(p)
		case codec.MessageForwardBatch:
			return g.noteBatch(p)
		case codec.MessageForwardBatchReply:
			return g.noteBatchAnswer(p)
		}
	}
	return nil
}

func (h *history) noteSingle(p *codec.Packet) {
	f, err := codec.ReadForward(p.Data.Payload())
	if err != nil {
		return // removal queries use the same kind of message
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.blockingCallOf(f.Kind, f.Data); c != nil {
		h.checkSentCondition(c, f.IfLeader)
		// After a new connection, a node uses the oldest format until it knows the leader's level.
		if f.Timeout != 0 {
			h.saw("single call with a timeout")
			h.checkSentTimeout(c, f.Timeout)
		}
		if c.wasInBatch && f.Kind == codec.EntryNormal {
			h.saw("call of a batch sent again alone")
		}
	}
}

func (h *history) noteBatch(p *codec.Packet) error {
	terms, body, err := codec.CutForwardTerms(nil, p.Data.Payload())
	if err != nil {
		return err
	}
	batch, datas, err := codec.ReadForwardBatch(nil, body)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	blocking := 0
	for i, data := range datas {
		if c := h.blockingCallOf(batch.Kind, data); c != nil {
			timeout := codec.NoTimeout
			if i < len(terms.Timeouts) {
				timeout = terms.Timeouts[i]
			}
			h.checkSentCondition(c, batch.IfLeader)
			h.checkSentTimeout(c, timeout)
			c.wasInBatch = true
			blocking++
		}
	}
	if blocking > 0 {
		h.batches[p.Message.Stream] = true
		h.sawIf(batch.Kind == codec.EntrySession, "batch of commands")
		h.sawIf(!batch.IfLeader.IsZero(), "batch with a condition")
		h.sawIf(terms.Follows != 0, "batch behind asynchronous writes")
		h.sawIf(blocking >= 24, "batch of dozens")
		h.sawIf(blocking == batchCallsMax, "full batch")
	}
	return nil
}

// blockingCallOf returns the call that has proposed an entry, if it blocks and is the only one. It
// needs mu.
func (h *history) blockingCallOf(kind codec.EntryKind, data []byte) *call {
	if kind == codec.EntrySession {
		e, err := session.ReadEntry(data)
		if err != nil {
			h.failf("a node forwards %.16x as an entry of a session: %v", data, err)
		}
		data = e.Data
	}
	w := h.writeOf(data)
	if w == nil || len(w.calls) != 1 || w.calls[0].isAsync {
		return nil
	}
	return w.calls[0]
}

// checkSentCondition checks that the leader is told the call's own condition, and not a neighbor's.
func (h *history) checkSentCondition(c *call, condition engine.LeaderID) {
	if condition != c.options.IfLeader {
		h.failf("%v has IfLeader %v, but was sent with %v", c, c.options.IfLeader, condition)
	}
}

func (h *history) checkSentTimeout(c *call, timeout time.Duration) {
	// A batch has the earliest of its similar deadlines, and keeps up to half of that for the way
	// back. That leaves each call more than a quarter of its time.
	most := min(c.timeout, forwardTimeout)
	least := (most - time.Since(c.began.time)) / 4
	if timeout < least || timeout > max(1, most) {
		h.failf("%v was sent with a timeout of %v, want %v to %v", c, timeout, least, most)
	}
}

var refusalNames = map[codec.RefusalReason]string{
	codec.RefusalNotLeader: "not the leader", codec.RefusalLeadership: "other leadership", codec.RefusalBusy: "busy",
	codec.RefusalTooLarge: "too large", codec.RefusalUnknown: "unknown", codec.RefusalExpired: "session expired",
	codec.RefusalApplied: "result lost", codec.RefusalAnswered: "acknowledged", codec.RefusalOther: "other",
	codec.RefusalOverload: "overload",
}

func (h *history) noteBatchAnswer(p *codec.Packet) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.batches[p.Message.Stream] {
		return nil
	}
	if p.Message.Status != codec.StatusOK {
		refusal, err := codec.ReadRefusal(p.Data.Payload())
		h.saw("batch failed: " + refusalNames[refusal.Reason])
		return err
	}
	h.sawIf(p.Message.Commit > 0, "batch answered in parts")
	return codec.ReadForwardOutcomes(p.Data.Payload(), func(o codec.ForwardOutcome) error {
		if !o.Refused {
			return nil
		}
		refusal, err := codec.ReadRefusal(o.Data)
		h.saw("call of a batch failed: " + refusalNames[refusal.Reason])
		return err
	})
}
