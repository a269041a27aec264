package simulation

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/pipeline"
)

// entryOutcome is the known outcome of a client's entry.
type entryOutcome uint8

const (
	waiting entryOutcome = iota
	unknown              // its leader was deposed or died, so it is applied once or never
	refused              // it was not applied
	acked                // it was applied
)

// op is one entry of a client.
type op struct {
	outcome entryOutcome
	size    int    // of its data
	command []byte // of a tested state machine, after its number
	hash    uint64 // of its data
	at      point  // where it was applied, zero if not yet
	floor   point  // the last entry acknowledged to any client before it was proposed
	again   uint64 // number of the entry that it repeats, plus 1; 0 for none
	// tries is how often it may be proposed again while its outcome is unknown: as a new entry, or
	// in a session as the same command.
	tries           int
	session         *client // owner of its session; nil for none
	in              contract.SessionID
	serial          uint64 // serial in that session
	mayHaveHappened bool   // an earlier attempt may have been applied
	sent            bool   // to a node that forwards it
	relayed         bool   // by an asynchronous call
	origin          nodeLife
}

// attempt is a request that waits for an answer at a node: an entry, or the opening of a session.
type attempt struct {
	op     uint64
	opener *client
	passed bool // to the member for forwarding; requests that it has not read when it ends are answered elsewhere
}

// workload is the clients and the record of every entry's outcome. All entries are different, so an
// applied entry identifies its proposal.
//
// Owner: the run.
type workload struct {
	s        *run
	rng      *rand.Rand
	ops      []op // by number
	clients  []*client
	quiet    int64 // no client proposes until then
	forwards int   // blocking calls on followers
	// forwardedAt and forwardTimeout are those of the newest blocking call on a follower.
	forwardedAt    int64
	forwardTimeout time.Duration
	// newestApplied has the highest number of an applied entry from each origin.
	newestApplied map[nodeLife]uint64
	registered    contract.SessionID // the newest id created by a client
}

func (w *workload) init(s *run) {
	w.s, w.rng, w.newestApplied = s, stream(s.seed, streamWorkload), map[nodeLife]uint64{}
}

// begin starts the clients. Some repeat entries with an unknown outcome, half of those in sessions.
func (w *workload) begin() {
	for i := range w.s.shape.clients {
		c := &client{w: w, tries: 3 * (i % 2), once: i%3 == 2}
		w.clients = append(w.clients, c)
		w.later(c)
	}
}

func (w *workload) later(c *client) {
	w.s.after(exponential(w.rng, w.s.shape.gap), func() {
		switch {
		case w.s.healing:
			return
		case w.s.shape.quietAtEnd && w.s.events > w.s.shape.events*4/5:
			return
		case w.s.now < w.quiet:
		case w.rng.IntN(200) == 0:
			w.quiet = w.s.now + int64(w.rng.Int64N(int64(3*time.Second)))
		case w.rng.IntN(4) == 0:
			w.read(w.reader(), w.s.shape.leaseReads && w.rng.IntN(2) == 0, func(bool) {})
		case c.once:
			c.next()
		default:
			n := w.target()
			if w.s.relays() {
				n = w.reader()
			}
			for range 1 + w.rng.IntN(w.s.shape.batch) {
				w.submit(n, w.add(op{tries: c.tries}))
			}
		}
		w.later(c)
	})
}

// flood sends many proposals to a node. An isolated leader accepts them, and the next one truncates
// them.
func (w *workload) flood(n *node, r *rand.Rand) {
	at := time.Duration(0)
	for range 1 + r.IntN(8) {
		at += exponential(r, w.s.shape.timeout/8)
		w.s.after(at, func() {
			for range 1 + r.IntN(2*w.s.shape.batch) {
				if n.leads() && !w.s.healing {
					w.submit(n, w.add(op{tries: 1}))
				}
			}
		})
	}
}

// target returns the node that a client considers the leader, usually one that leads.
func (w *workload) target() *node {
	if w.rng.IntN(8) > 0 {
		start := w.rng.IntN(len(w.s.nodes))
		for i := range w.s.nodes {
			if n := w.s.nodes[(start+i)%len(w.s.nodes)]; n.up && n.leads() {
				return n
			}
		}
	}
	return w.s.nodes[w.rng.IntN(len(w.s.nodes))]
}

// reader returns the node that a client reads from: any, or one that thinks it leads.
func (w *workload) reader() *node {
	if w.rng.IntN(2) == 0 {
		return w.target()
	}
	return w.s.nodes[w.rng.IntN(len(w.s.nodes))]
}

// data returns the data of an entry, which begins with its number.
func (w *workload) data(number uint64) []byte {
	data := make([]byte, w.ops[number].size)
	binary.LittleEndian.PutUint64(data, number)
	for i := 8; i < len(data); i++ {
		data[i] = byte('a' + i%23)
	}
	copy(data[8:], w.ops[number].command)
	return data
}

func (w *workload) add(o op) uint64 {
	number := uint64(len(w.ops))
	o.size, o.floor = cmp.Or(o.size, 8+w.rng.IntN(w.s.shape.data)), w.s.check.acknowledged()
	if w.s.trial != nil {
		o.command = w.s.trial.command()
		o.size = 8 + len(o.command)
	}
	w.ops = append(w.ops, o)
	w.ops[number].hash = hashBytes(w.data(number))
	return number
}

func (w *workload) submit(n *node, number uint64) {
	w.s.note(30, uint64(n.id), number)
	o := &w.ops[number]
	o.origin = nodeLife{n.id, n.life}
	p := pipeline.Proposal{Data: w.data(number)}
	if c := o.session; c != nil {
		p.Kind = codec.EntrySession
		p.Data = session.AppendEntry(nil, &session.Entry{
			Op: session.OpCommand, Session: o.in, Serial: o.serial, Answered: c.answered, Data: p.Data,
		})
	}
	w.put(n, attempt{op: number}, &p, func(r contract.Result, err error) { w.answered(n, number, r, err) })
}

// put passes a proposal to a node's intake. If the node does not lead, it often goes to its member
// to be forwarded instead. done gets the answer, once.
func (w *workload) put(n *node, a attempt, p *pipeline.Proposal, done func(contract.Result, error)) {
	if !n.up || n.fromEarlierCluster || len(n.outstanding) > 64 {
		done(contract.Result{}, errRefused)
		return
	}
	relays := w.s.relays() && a.opener == nil && w.rng.IntN(4) > 0
	a.passed = !relays && !n.leads() && w.rng.IntN(3) > 0
	n.outstanding = append(n.outstanding, a)
	life := n.life
	answer := func(r contract.Result, err error) {
		i := slices.Index(n.outstanding, a)
		if i < 0 {
			if n.life == life {
				w.s.violate("node %d answers entry %d twice", n.id, a.op)
			}
			return
		}
		n.outstanding = slices.Delete(n.outstanding, i, i+1)
		done(n.outcomeHere(r, err))
	}
	if a.passed {
		w.forward(n, a, p, answer)
		return
	}
	var err error
	if relays {
		err = w.relay(n, a.op, p, answer)
	} else if p.Bulk = a.op%5 == 0; w.rng.IntN(2) == 0 {
		err = w.submitAsync(n, p, answer)
	} else {
		err = w.submitUntil(n, p, exponential(w.rng, 4*w.s.shape.timeout)+1, answer)
	}
	if err != nil {
		n.outstanding = n.outstanding[:len(n.outstanding)-1]
		done(contract.Result{}, errRefused)
		return
	}
	n.wake()
}

func (w *workload) submitAsync(n *node, p *pipeline.Proposal, answer func(contract.Result, error)) error {
	return n.intake.SubmitAsync(context.Background(), p, w.follow(n, p, false, answer))
}

// submitUntil proposes like a blocking call whose context has a timeout.
func (w *workload) submitUntil(n *node, p *pipeline.Proposal, timeout time.Duration, answer func(contract.Result, error)) error {
	ticket, err := n.intake.Enqueue(p, timeout, w.follow(n, p, true, answer))
	if life := n.life; ticket != nil {
		w.s.after(timeout, func() {
			if n.life == life && n.intake.Withdraw(ticket, &contract.OverloadError{}) {
				w.s.counts[CountWithdrawn]++
				n.wake()
			}
		})
	}
	return err
}

// forward proposes through a node's leader. A client that has waited long enough leaves, like a
// call of package engine whose context ends.
func (w *workload) forward(n *node, a attempt, p *pipeline.Proposal, answer func(contract.Result, error)) {
	w.forwards++
	if a.opener == nil {
		w.ops[a.op].sent = true
	}
	// Most calls of a burst have the same timeout, and so can share a batch.
	if timeout := exponential(w.rng, 8*w.s.shape.timeout) + 1; w.s.now != w.forwardedAt || w.forwards%4 == 1 {
		w.forwardedAt, w.forwardTimeout = w.s.now, timeout
	}
	w.forwardUntil(n, p, w.forwardTimeout, answer)
	w.s.net.answerAgain(n)
}

func (w *workload) forwardUntil(n *node, p *pipeline.Proposal, timeout time.Duration, answer func(contract.Result, error)) {
	c, life := &call{answer, n}, n.life
	f := &replica.Forward{Caller: c, Proposal: *p, Timeout: timeout}
	f.Proposal.Kind = cmp.Or(p.Kind, codec.EntryNormal)
	n.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, f) })
	w.s.after(timeout, func() {
		if c.done != nil && n.life == life {
			n.post(func(m *replica.Inbox) { m.Abandon(f, errLeft) })
			c.Answer(contract.Result{}, &contract.UnknownError{Cause: errLeft})
		}
	})
}

func (w *workload) answered(n *node, number uint64, r contract.Result, err error) {
	o := &w.ops[number]
	if o.session != nil {
		o.session.answeredTo(n, number, r, err)
		return
	}
	var lost *contract.UnknownError
	switch {
	case err == nil:
		w.s.check.answered(n, r.LogID, !o.sent)
		if !o.sent {
			n.checkGivesOut("a result")
		}
		w.happened(n, number, r)
	case errors.As(err, &lost):
		w.outcomeUnknown(number)
	case notDone(err):
		o.outcome = refused
	default:
		w.s.violate("node %d answers entry %d with %v", n.id, number, err)
	}
}

// notDone reports whether an error proves that this attempt was not applied.
func notDone(err error) bool {
	return errors.Is(err, errRefused) || errors.Is(err, contract.ErrStopped) || errors.Is(err, contract.ErrBusy) ||
		errors.As(err, new(*contract.NotLeaderError)) || errors.As(err, new(*contract.ForwardError)) ||
		errors.As(err, new(*contract.ContextError)) || errors.As(err, new(*contract.DivergedError))
}

// happened records that a client was told that its entry was applied, and where.
func (w *workload) happened(n *node, number uint64, r contract.Result) {
	o := &w.ops[number]
	if o.outcome != waiting {
		w.s.violate("entry %d is answered twice", number)
	}
	if o.at.index != r.LogID.Index || !w.isAnswer(r.Data, o.at.index) {
		w.s.violate("node %d answers entry %d with %v and %x, it was applied at %d", n.id, number, r.LogID, r.Data, o.at.index)
	}
	w.acknowledge(o)
	w.readBehind(n)
}

// isAnswer reports whether data is what a state machine answers to the entry at an index, in a
// version that has run.
func (w *workload) isAnswer(data []byte, at codec.Index) bool {
	if len(data) != 8 {
		return false
	}
	answer := codec.Index(binary.LittleEndian.Uint64(data))
	mayDiffer := w.s.programs.changed || len(w.s.programs.varying) > 0
	return answer == at || (mayDiffer && uint32(answer) == uint32(at))
}

// acknowledge records that a client knows its entry to be applied.
func (w *workload) acknowledge(o *op) {
	o.outcome = acked
	w.s.counts[CountAcked]++
	if h := o.at.of; h != nil {
		h.ackedTo = max(h.ackedTo, o.at.index)
	}
}

// readBehind reads from nodes that still think they lead while another leader acknowledges entries.
func (w *workload) readBehind(leader *node) {
	for _, o := range w.s.nodes {
		if o != leader && o.up && o.leads() && !w.s.healing {
			w.read(o, w.s.shape.leaseReads, func(bool) {})
		}
	}
}

// outcomeUnknown tells a client that the outcome of its entry is unknown. It may propose it again
// as another entry; only sessions prevent that both are applied.
func (w *workload) outcomeUnknown(number uint64) {
	o := &w.ops[number]
	o.outcome = unknown
	if o.tries == 0 || w.s.healing {
		return
	}
	next := op{tries: o.tries - 1, again: number + 1}
	w.s.after(exponential(w.rng, 300*time.Millisecond), func() {
		if !w.s.healing {
			w.s.counts[CountRetried]++
			w.submit(w.target(), w.add(next))
		}
	})
}

func (w *workload) lost(n *node) {
	waited := n.outstanding
	n.outstanding = nil
	for _, a := range waited {
		err := &contract.UnknownError{Cause: errDown}
		if a.opener != nil {
			a.opener.opened(0, err)
		} else {
			w.answered(n, a.op, contract.Result{}, err)
		}
	}
}

// applied checks an applied entry: a client proposed exactly that, was not told that it failed, and
// it is applied at only one index.
func (w *workload) applied(n *node, e *codec.Entry) {
	if n.fromEarlierCluster {
		return
	}
	number := uint64(len(w.ops))
	if len(e.Data) >= 8 {
		number = binary.LittleEndian.Uint64(e.Data)
	}
	if number >= uint64(len(w.ops)) || w.ops[number].hash != hashBytes(e.Data) {
		w.s.violate("node %d applies at %v an entry that no client proposed: %d bytes, entry %d", n.id, e.ID, len(e.Data), number)
		return
	}
	o, h := &w.ops[number], w.s.check.historyOf(n)
	switch {
	case o.outcome == refused:
		w.s.violate("node %d applies entry %d at %v, which was refused", n.id, number, e.ID)
	case o.at.index != 0 && o.at.index != e.ID.Index && h.isKept(o.at):
		w.s.violate("node %d applies entry %d at %v, it was applied at %d before", n.id, number, e.ID, o.at.index)
	case e.ID.Index <= h.keeps(o.floor):
		w.s.violate("node %d applies entry %d at %v, index %d was acknowledged before it was proposed", n.id, number, e.ID, o.floor.index)
	}
	o.at = point{e.ID.Index, h}
	if o.session == nil {
		w.checkRelayedOrder(n, number)
	}
}

// twice returns the number of repeated entries that were applied both times.
func (w *workload) twice() (n int) {
	for i := range w.ops {
		if o := &w.ops[i]; o.again > 0 && o.at.index > 0 && w.ops[o.again-1].at.index > 0 {
			n++
		}
	}
	return n
}

func (w *workload) pending() bool {
	return slices.ContainsFunc(w.s.nodes, func(n *node) bool { return len(n.outstanding) > 0 })
}
