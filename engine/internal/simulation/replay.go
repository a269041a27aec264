package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/codec"
)

// keptMax is the number of old messages kept per direction to be delivered again. A new message
// replaces a random one, so some become very old. Append replies, which acknowledge entries, are
// kept more often. Requests to campaign are always kept, separately, because they are rare.
const keptMax = 24

// keep stores a message to be delivered again.
func (w *network) keep(l *link, e *envelope) {
	f := &w.s.faults
	if !f.on[ClassReplay] || w.s.healing {
		return
	}
	r := f.rolls[ClassReplay]
	switch {
	case e.kind == codec.MessageTransfer && len(l.requests) < keptMax/4:
		l.requests = append(l.requests, e)
	case e.kind == codec.MessageTransfer:
		l.requests[r.IntN(len(l.requests))] = e
	case len(l.old) < keptMax:
		l.old = append(l.old, e)
	case e.kind == codec.MessageAppendReply || r.IntN(8) == 0:
		l.old[r.IntN(len(l.old))] = e
	}
}

// replay delivers old messages again. A leader usually gets old acknowledgements of its peers, or
// their messages as former leaders together with its next timers. Other nodes sometimes get
// requests to campaign.
func (w *network) replay(n *node, r *rand.Rand) bool {
	from := n.s.nodes[r.IntN(len(n.s.nodes))]
	l := w.link(from.id, n.id)
	var old []*envelope
	switch {
	case !n.leads() && len(l.requests) > 0 && r.IntN(2) == 0:
		old = l.requests
	case n.leads() && r.IntN(4) == 0:
		n.late = late{timers: 1 + r.IntN(200)}
		for _, peer := range n.s.nodes {
			n.late.appends = append(n.late.appends, ofKind(w.link(peer.id, n.id).old, codec.MessageAppend)...)
		}
		return len(n.late.appends) > 0
	case n.leads() && r.IntN(4) > 0:
		old = ofKind(l.old, codec.MessageAppendReply)
	default:
		old = l.old
	}
	if len(old) == 0 {
		return false
	}
	for range 1 + r.IntN(4) {
		e := old[r.IntN(len(old))]
		w.s.after(exponential(r, 5*time.Millisecond), func() { w.again(e) })
	}
	return true
}

// answerAgain delivers a leader's old answers to forwarded proposals again while a node waits for a
// new one.
func (w *network) answerAgain(n *node) {
	f := &w.s.faults
	if r := f.rolls[ClassReplay]; f.on[ClassReplay] && !w.s.healing && r.IntN(4) == 0 {
		old := w.link(n.status.Leader, n.id).old
		for _, e := range append(ofKind(old, codec.MessageForwardReply), ofKind(old, codec.MessageForwardBatchReply)...) {
			w.s.after(exponential(r, w.s.shape.delay), func() { w.again(e) })
		}
	}
}

func ofKind(all []*envelope, kind codec.MessageKind) (out []*envelope) {
	for _, e := range all {
		if e.kind == kind {
			out = append(out, e)
		}
	}
	return out
}

// late delivers old appends in the same rounds in which a node's timers fire.
type late struct {
	appends []*envelope
	timers  int // number of such rounds left
}

func (l *late) join(w *network) {
	if l.timers > 0 && len(l.appends) > 0 {
		l.timers--
		w.again(l.appends[l.timers%len(l.appends)])
	}
}
