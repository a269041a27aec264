package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
	"github.com/millrace/millrace/wal"
)

// backlog is writes of every kind that a leader has accepted, most of which wait for admission.
type backlog struct {
	answers []int // how often each was answered
	refused int   // apart from bulk
}

// endUnderBacklog ends a leadership while writes wait for admission: the node fails, or it
// transfers the leadership. Each write must get exactly one answer, and a transfer may refuse only
// bulk.
func (s *run) endUnderBacklog() {
	if !s.shape.overloads || s.over() {
		return
	}
	l := s.leader()
	if l == nil {
		return
	}
	slow := []*node{l}
	if s.seed/overloadEvery%4 == 0 {
		slow = slices.Clone(s.nodes)
	}
	for _, n := range slow {
		n.load.entry = time.Second / capacity
	}
	vote, life := l.status.Vote, l.life
	b := s.startBacklog(l)
	s.pass(time.Second / 2)
	if l.leads() && l.status.Vote == vote {
		transfers := s.seed/overloadEvery%2 == 0
		if transfers {
			ask := replica.Transfer{Caller: l.ask(func(contract.Result, error) {})}
			l.post(func(m *replica.Inbox) { m.Requests = append(m.Requests, ask) })
		} else {
			l.applierFailed(fmt.Errorf("injected: %w", wal.ErrPoisoned))
		}
		unapplied := func() codec.Index { return l.status.LastLog.Index - l.appliedTo() }
		// A target without a cost takes any backlog at once.
		paced := !transfers || len(slow) > 1
		// The leader's own entries, such as that of the time, are no part of the backlog.
		writes := func() uint64 { return l.member.Gauges(l.now).Entries }
		most, before := max(unapplied(), capacity), writes()
		s.within(10*time.Second, func() bool {
			if paced && l.life == life && l.leads() && unapplied() > most && writes() > before {
				s.violate("node %d has poured a backlog of %d entries into its log", l.id, unapplied())
			}
			return !slices.Contains(b.answers, 0)
		})
		if i := slices.IndexFunc(b.answers, func(n int) bool { return n != 1 }); i >= 0 {
			s.violate("node %d answers waiting write %d of %d %d times", l.id, i, len(b.answers), b.answers[i])
		}
		if transfers && l.life == life && b.refused > 0 {
			s.violate("node %d refuses %d accepted writes because of a transfer", l.id, b.refused)
		}
	}
	for _, n := range slow {
		n.free()
	}
	s.await("equal states after a backlog", s.settled)
	s.finally()
}

// startBacklog proposes three seconds of work.
func (s *run) startBacklog(l *node) *backlog {
	w, b := &s.workload, &backlog{answers: make([]int, 3*capacity)}
	for i := range b.answers {
		number := w.add(op{size: overloadBytes})
		p := &pipeline.Proposal{Data: w.data(number), Bulk: w.rng.IntN(4) == 0}
		answer := func(r contract.Result, err error) {
			if b.answers[i]++; err != nil && notDone(err) && !p.Bulk {
				b.refused++
			}
			w.answered(l, number, r, err)
		}
		var err error
		if w.rng.IntN(8) == 0 {
			err = w.submitUntil(l, p, time.Minute, answer)
		} else {
			err = w.submitAsync(l, p, answer)
		}
		if err != nil {
			s.violate("node %d refuses a burst: %v", l.id, err)
		}
	}
	l.wake()
	return b
}

// callOrder checks that the calls of one life of a node are applied in their order of arrival. A
// node answers them in the order of its log.
type callOrder struct {
	calls int
	// done is the number of the newest call that succeeded, and bulkDone that of the newest bulk
	// one.
	done, bulkDone int
}

// follow numbers a call, and returns its callback with the check. Any call may overtake a blocking
// one. An asynchronous call may be overtaken only if it is bulk, and then not by other bulk.
func (w *workload) follow(n *node, p *pipeline.Proposal, blocks bool, answer func(contract.Result, error)) func(contract.Result, error) {
	o, bulk := &n.order, p.Bulk
	o.calls++
	number := o.calls
	return func(r contract.Result, err error) {
		if err == nil {
			newest := o.done
			if bulk {
				newest = o.bulkDone
				o.bulkDone = max(o.bulkDone, number)
			}
			if !blocks && number < newest {
				w.s.violate("node %d applies its asynchronous call %d after call %d", n.id, number, newest)
			}
			o.done = max(o.done, number)
		}
		answer(r, err)
	}
}
