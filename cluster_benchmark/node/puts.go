package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// put proposes a frame of writes, which are answered together. Frames are parsed only after the
// client has claimed the node, and compressed ones are refused: no client compresses, and a few
// bytes could expand to 64 MiB.
func (n *Node) put(g *member.Guest, m member.Message) error {
	if _, claimed := n.runOf(g); !claimed {
		return errors.New("puts of a client that has not claimed this node")
	}
	f, size, err := codec.ReadFrame(m.Body)
	if err != nil || size != len(m.Body) {
		return fmt.Errorf("frame of %d bytes in a message of %d: %w", size, len(m.Body), errors.Join(err, codec.ErrCorrupt))
	}
	if meta := f.Meta(); meta.Kind != codec.EntryNormal || f.Compression() != codec.CompressionNone {
		return fmt.Errorf("frame of %v entries, compression %v, want normal ones, uncompressed: %w", meta.Kind, f.Compression(), codec.ErrCorrupt)
	}
	to, err := n.group(f.Meta().Group)
	if err != nil {
		return err
	}
	room := entrySlices.Get().(*[]engine.Entry)
	defer entrySlices.Put(room)
	entries, err := f.AppendEntries((*room)[:0])
	if err != nil {
		return err
	}
	*room = entries
	p := newPending(g, m.Number, len(entries))
	p.withData = n.cfg.Workload != ""
	p.propose(to, entries, p.answers[:len(entries)], !g.OnLoop())
	return nil
}

// propose proposes each entry with its callback from answers. If the replica is busy, propose
// blocks, which applies backpressure to the client. If mayWait is false, as on an event loop, it
// hands the remaining entries to a goroutine instead.
func (p *pending) propose(to Replica, entries []engine.Entry, answers []func(engine.Result, error), mayWait bool) {
	for i := range entries {
		err := to.ProposeAsync(entries[i].Data, answers[i])
		switch busy := errors.Is(err, engine.ErrBusy); {
		case busy && mayWait:
			answers[i](to.Propose(context.Background(), entries[i].Data))
		case busy:
			rest := slices.Clone(entries[i:])
			for j := range rest {
				rest[j].Data = bytes.Clone(rest[j].Data)
			}
			// Goroutine: proposes the rest of one frame, blocking as needed; awaited by Close.
			p.from.Go(func(context.Context) { p.propose(to, rest, answers[i:], true) })
			return
		case err != nil:
			answers[i](engine.Result{}, err)
		}
	}
}

var entrySlices = sync.Pool{New: func() any { return new([]engine.Entry) }}

// pending tracks a frame of writes until it is answered. It is pooled together with its callbacks,
// so that a write needs neither an allocation nor a goroutine here.
type pending struct {
	from    *member.Guest
	number  uint64
	applied []engine.Result
	answers []func(engine.Result, error) // one per write; the last to be called answers the frame
	missing atomic.Int32
	refused atomic.Int32
	failure atomic.Pointer[error] // error of any one failed write
	room    []byte                // buffer for the answer

	// withData adds the state machine's results to the answer.
	withData bool
}

var pendings = sync.Pool{New: func() any { return new(pending) }}

func newPending(from *member.Guest, number uint64, puts int) *pending {
	p := pendings.Get().(*pending)
	p.from, p.number = from, number
	for i := len(p.answers); i < puts; i++ {
		p.answers = append(p.answers, func(applied engine.Result, err error) {
			p.applied[i] = applied
			if err != nil {
				p.failure.Store(&err)
			}
			if err != nil && engine.FateOf(err) == engine.FateNotDone {
				p.refused.Add(1)
			}
			if p.missing.Add(-1) == 0 {
				p.end()
			}
		})
	}
	if cap(p.applied) < puts {
		p.applied = make([]engine.Result, len(p.answers))
	}
	p.applied = p.applied[:puts]
	p.missing.Store(int32(puts))
	return p
}

// end answers the frame. The outcome of its writes is unknown if only some were refused.
func (p *pending) end() {
	var err error
	if failure := p.failure.Swap(nil); failure != nil {
		err = *failure
	}
	if refused := int(p.refused.Swap(0)); err != nil && refused < len(p.applied) {
		err = &engine.UnknownError{Cause: err}
	}
	if err == nil {
		p.room = appendApplied(p.room[:0], p.applied)
		if p.withData {
			p.room = appendData(p.room, p.applied)
		}
	}
	p.from.Answer(p.number, p.room, err, 0)
	p.from = nil
	pendings.Put(p)
}
