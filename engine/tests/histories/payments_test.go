package histories

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine"
)

// verdict is a client's conclusion about a payment.
type verdict string

const (
	paid    verdict = "paid"
	unpaid  verdict = "not paid"
	inDoubt verdict = "in doubt"
	// sendAgain is not final. The payment keeps its serial number, if it has one.
	sendAgain verdict = "to be sent again"
)

// callsPerPaymentMax makes some clients give up, so that the audit also sees payments that failed.
const callsPerPaymentMax = 5

// payment is a command that must take effect at most once, however many calls its client makes.
//
// Owner: the client's goroutine, and the audit once that has ended.
type payment struct {
	*client
	number int
	way    way
	data   []byte
	// serial is 0 until the command has a number in the client's session.
	serial uint64
	// ctx is the context of the newest call.
	ctx context.Context
	// mayBePaid is set while a call before the newest one may have taken effect, or may still do
	// so.
	mayBePaid bool
	// otherCall has the error of a concurrent call with the same serial number.
	otherCall error
	// poolClosing is the result of closing the pool that made the newest call.
	poolClosing error
	// wasMisled is set once planted advice has decided a step.
	wasMisled bool
	// errs has the answer to each call, for the audit's report.
	errs    []error
	verdict verdict
}

func (p *payment) String() string {
	return fmt.Sprintf("payment %d (%s) of group %d, which is %s after %q", p.number, p.way.name, p.group.id, p.verdict, p.errs)
}

// way is how a program sends its payments.
type way struct {
	name  string
	flags byte
	// usesSession is set if the command belongs to the client's own session.
	usesSession bool
	send        func(*payment) error
	// fence, if not nil, tries to make sure that the newest call can't take effect any more.
	fence func(*payment) error
}

var (
	byPropose = way{name: "Propose", send: (*payment).propose}
	bySubmit  = way{name: "Submit", send: (*payment).forward}
	byPool    = way{name: "SessionPool.Do", send: (*payment).inPool}
	bySession = way{name: "Submit in a session, or Session.Do", usesSession: true, send: (*payment).inOwnSession}
	byOnce    = way{name: "ProposeOnce", usesSession: true, send: (*payment).once}
	withID    = way{name: "Submit with an ID", flags: hasID, send: (*payment).forward}

	ways = []way{
		byPropose, bySubmit, byPool, bySession, byOnce, withID,
		{name: "pool of its own", send: (*payment).inOwnPool, fence: func(p *payment) error { return p.poolClosing }},
		{name: "SubmitAsync", send: (*payment).forwardAsync, fence: (*payment).forwardLaterWrite},
		{name: "SubmitAsync on the leader", send: (*payment).submitAsync},
		{name: "Submit with IfLeader", send: (*payment).ifLeader},
		{name: "SessionPool.Do that keeps going", send: (*payment).keepGoing},
		{name: "two calls with one serial", usesSession: true, send: (*payment).twoCalls},
		{name: "SessionPool.Do with an ID", flags: hasID, send: (*payment).inPool},
	}
)

// call makes one call, and records its answer.
func (p *payment) call(ctx context.Context) error {
	p.ctx = ctx
	err := p.way.send(p)
	p.errs = append(p.errs, err)
	return err
}

// conclude follows the advice from the answer to the first call until there is a verdict.
func (p *payment) conclude(err error, follow advice) {
	for p.verdict = follow(p, err); p.verdict == sendAgain; p.verdict = follow(p, err) {
		if len(p.errs) == callsPerPaymentMax {
			p.verdict = p.giveUp()
			break
		}
		p.pause(oneOf(p.random, 0, 10*time.Millisecond, electionTimeout/3))
		p.ensureSession()
		err = p.call(p.timeout(p.patience()))
	}
	p.sawIf(p.verdict == paid && len(p.errs) > 1, p.way.name+" paid after several calls")
	// The client's next command acknowledges this one, whatever became of it.
	p.session.Open = nil
}

// giveUp is the verdict of a client that makes no further call.
func (p *payment) giveUp() verdict {
	if p.mayBePaid {
		return inDoubt
	}
	return unpaid
}

// patience returns a time limit for a call. Most are shorter than a fault.
func (c *client) patience() time.Duration {
	return oneOf[time.Duration](c.random, 0, 5, 30, 100, 100, 100, 250, 1000) * time.Millisecond
}

func errOf[T any](_ T, err error) error { return err }

func (p *payment) propose() error { return errOf(p.member.Propose(p.ctx, p.data)) }

func (p *payment) forward() error {
	return errOf(p.member.Submit(p.ctx, engine.Proposal{Data: p.data, Forward: true}))
}

func (p *payment) ifLeader() error {
	if p.leadership.IsZero() {
		p.leadership = p.member.Metrics().Vote.Leader
	}
	return errOf(p.member.Submit(p.ctx, engine.Proposal{Data: p.data, Forward: true, IfLeader: p.leadership}))
}

func (p *payment) submitAsync() error {
	answer := make(chan error, 1)
	if err := p.member.SubmitAsync(context.Background(), engine.Proposal{Data: padded(p.data)}, func(_ engine.Result, err error) { answer <- err }); err != nil {
		return err
	}
	return <-answer
}

func (p *payment) inPool() error { return errOf(p.member.pool.Do(p.ctx, p.data)) }

func (p *payment) inOwnPool() error {
	pool := engine.NewSessionPool(p.member.Raft)
	_, err := pool.Do(p.ctx, p.data)
	p.poolClosing = pool.Close(p.timeout(electionTimeout))
	return err
}

func (p *payment) forwardAsync() error { return p.awaitForwarded(p.ctx, p.data) }

func (p *payment) forwardLaterWrite() error {
	return p.awaitForwarded(p.timeout(outage), paymentCommand(0, filler))
}

func (p *payment) awaitForwarded(ctx context.Context, data []byte) error {
	answer := make(chan error, 1)
	err := p.member.SubmitAsync(ctx, engine.Proposal{Data: data, Forward: true}, func(_ engine.Result, err error) { answer <- err })
	if err != nil {
		return err
	}
	return <-answer
}

// keepGoing gives the call a longer context of its own. Its caller would be told "pending".
func (p *payment) keepGoing() error {
	_, err := p.member.pool.Do(p.timeout(waitTimeout), p.data)
	p.sawIf(err == nil && p.ctx.Err() != nil, "call succeeded after its caller had left")
	return err
}

func (p *payment) inOwnSession() error {
	s := p.resume(p.session)
	defer func() { p.session = s.State() }()
	if p.serial != 0 {
		return errOf(s.Retry(p.ctx, p.serial, p.data))
	}
	once := func(ctx context.Context, data []byte) (engine.Result, error) {
		return p.member.Submit(ctx, engine.Proposal{Data: data, Session: s})
	}
	return errOf(oneOf(p.random, once, s.Do)(p.ctx, p.data))
}

// twoCalls retries a command while another call may still wait for it.
func (p *payment) twoCalls() error {
	s := p.resume(p.session)
	defer func() { p.session = s.State() }()
	if p.serial == 0 {
		var err error
		p.serial, err = s.Reserve()
		p.must(err)
	}
	answer := make(chan error, 1)
	first := engine.Proposal{Data: p.data, Session: s, Serial: p.serial, Forward: true}
	if err := p.member.SubmitAsync(p.ctx, first, func(_ engine.Result, err error) { answer <- err }); err != nil {
		return err
	}
	_, err := s.Retry(p.ctx, p.serial, p.data)
	p.otherCall = <-answer
	return err
}

func (p *payment) once() error {
	if p.serial == 0 {
		p.serial = p.session.Next
		p.session.Next += 2
	} else if p.oneIn(3) {
		// The next command overtakes this repetition, as if a proxy had delayed it.
		_, _ = p.member.ProposeOnce(p.ctx, p.session.ID, p.serial+1, paymentCommand(0, filler))
	}
	return errOf(p.member.ProposeOnce(p.ctx, p.session.ID, p.serial, p.data))
}

// insist repeats a call that pays nothing, on any member, until it succeeds.
func (c *client) insist(what string, call func(context.Context, *member) error) {
	var err error
	if !c.eventually(func() bool {
		err = call(c.timeout(electionTimeout), c.member)
		if err != nil {
			c.member = c.anyMember(c.random)
		}
		return err == nil
	}) {
		c.failf("client %d can't %s: %v", c.id, what, err)
	}
}

func (p *payment) ensureSession() {
	if !p.way.usesSession || p.session.ID != 0 {
		return
	}
	p.insist("open a session", func(ctx context.Context, m *member) error {
		s, err := m.OpenSession(ctx, engine.Forwarding())
		if err == nil {
			p.session = s.State()
		}
		return err
	})
}

func (p *payment) closeSession() {
	p.insist("close its session", func(ctx context.Context, _ *member) error { return p.resume(p.session).Close(ctx) })
}

// leaveSession makes the next call send a new command, in a new session.
func (p *payment) leaveSession() {
	if p.way.usesSession {
		p.session, p.serial = engine.SessionState{}, 0
	}
}

// readAsFinal reads the state linearizably, and sends the payment again if it is missing.
func (p *payment) readAsFinal(when string) verdict {
	p.insist("read", func(ctx context.Context, m *member) error { return errOf(m.EnsureLinearizable(ctx)) })
	if p.member.book.timesPaid(p.number) > 0 {
		p.saw("read " + when + " found the payment")
		return paid
	}
	p.saw("read " + when + " missed the payment")
	p.mayBePaid = false
	return sendAgain
}

// sessionError finds an error that ends a command's session or serial number, and its NoEffect.
func sessionError(err error) (found, noEffect bool) {
	if expired, is := errors.AsType[*engine.SessionExpiredError](err); is {
		return true, expired.NoEffect
	}
	if answered, is := errors.AsType[*engine.SessionAnsweredError](err); is {
		return true, answered.NoEffect
	}
	return false, false
}

// foreignCause returns the error of another call if that has canceled the newest call, or else nil.
func (p *payment) foreignCause(err error) error {
	if !errors.Is(err, context.Canceled) {
		return nil
	}
	return context.Cause(p.ctx)
}
