package histories

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// noOpinion leaves a step to the advice of the godoc.
const noOpinion verdict = ""

// wrongAdvice is advice that the manual once gave, or that a hasty reader could take from it.
var wrongAdvice = []struct {
	name      string
	ways      []way
	follow    advice
	objection string
}{
	{"read after an unknown outcome", []way{byPropose, bySubmit, byPool}, readAfterUnknown, paidTwice},
	{"read after GiveUp", []way{bySession}, readAfterGiveUp, paidTwice},
	{"read after GiveUp and Retry", []way{bySession}, retryAfterGiveUp, paidTwice},
	{"NoEffect of another call", []way{bySession}, trustForeignNoEffect, paidTwice},
	{"read after another call's session error", []way{bySession, bySubmit}, trustForeignSessionEnd, paidTwice},
	{"new session after SessionExpiredError", []way{bySession, byOnce}, resendAfter[*engine.SessionExpiredError], paidTwice},
	{"new session after SessionAnsweredError", []way{byOnce}, resendAfter[*engine.SessionAnsweredError], paidTwice},
	{"NoEffect of a repeated ProposeOnce", []way{byOnce}, trustAnyNoEffect, paidTwice},
	{"SessionAnsweredError taken for done", []way{byOnce}, takeAnsweredForDone, paymentMissing},
	{"not done after an unknown outcome", []way{withID}, trustLastOutcome, paymentDenied},
}

// TestWrongAdviceIsCaught shows that the audit of [TestAdvice] can fail, in each of its ways.
func TestWrongAdviceIsCaught(t *testing.T) {
	for _, wrong := range wrongAdvice {
		t.Run(wrong.name, func(t *testing.T) {
			caught := 0
			planted := plan{
				follow: overrule(wrong.follow),
				ways:   wrong.ways,
				faults: slices.Repeat([]fault{latePackets}, 3),
				object: func(p *payment, objection string) {
					if !p.wasMisled {
						p.failf("%s without wrong advice: %v", objection, p)
					} else if objection == wrong.objection {
						caught++
					}
				},
			}
			seed := *first
			for ; caught == 0 && !t.Failed(); seed++ {
				if seed == *first+extraSeedsMax {
					t.Fatalf("no payment was %s in %d seeds", wrong.objection, extraSeedsMax)
				}
				testbed.Watched(t, func(t *testing.T) {
					seen := &tally{counts: map[string]int{}}
					run(&trial{t: t, tally: seen, workload: planted.workload(), pause: time.Sleep}, seed)
				})
			}
			t.Logf("seed %d: %d payments were %s", seed-1, caught, wrong.objection)
		})
	}
}

// overrule follows the godoc, except where the wrong advice has an opinion.
func overrule(wrong advice) advice {
	return func(p *payment, err error) verdict {
		v := wrong(p, err)
		if v == noOpinion {
			return followGodoc(p, err)
		}
		p.wasMisled = true
		return v
	}
}

// readAfterUnknown is the advice of 0.16 and before. The write may still be on its way.
func readAfterUnknown(p *payment, err error) verdict {
	if engine.FateOf(err) != engine.FateUnknown {
		return noOpinion
	}
	return p.readAsFinal("after an unknown outcome")
}

// readAfterGiveUp overlooks that GiveUp tells the cluster nothing.
func readAfterGiveUp(p *payment, err error) verdict {
	open, isOpen := err.(*engine.OpenCommandError)
	if !isOpen {
		return noOpinion
	}
	p.session = p.abandon(open.Serial).State()
	p.serial = 0
	return p.readAsFinal("after GiveUp")
}

// retryAfterGiveUp gets a SessionAnsweredError from the Session value, and not from the cluster.
func retryAfterGiveUp(p *payment, err error) verdict {
	open, isOpen := err.(*engine.OpenCommandError)
	if !isOpen {
		return noOpinion
	}
	_, err = p.abandon(open.Serial).Retry(p.timeout(waitTimeout), open.Serial, p.data)
	if !is[*engine.SessionAnsweredError](err) {
		p.failf("Retry after GiveUp returned %v, want a SessionAnsweredError", err)
	}
	p.leaveSession()
	return p.readAsFinal("after SessionAnsweredError")
}

// abandon gives up an open command, and returns its session.
func (p *payment) abandon(serial uint64) *engine.Session {
	s := p.resume(p.session)
	p.must(s.GiveUp(serial))
	return s
}

// trustForeignNoEffect acts on the context's cause, which errors.As found in the errors of 0.16.
func trustForeignNoEffect(p *payment, err error) verdict {
	if _, noEffect := sessionEnd(p.foreignCause(err)); !noEffect {
		return noOpinion
	}
	p.leaveSession()
	return sendAgain
}

// trustForeignSessionEnd overlooks that the error names the session of another call.
func trustForeignSessionEnd(p *payment, err error) verdict {
	if found, _ := sessionError(p.foreignCause(err)); !found {
		return noOpinion
	}
	p.leaveSession()
	return p.readAsFinal("after another call's error")
}

// takeAnsweredForDone overlooks that a later command also acknowledges one that never arrived.
func takeAnsweredForDone(_ *payment, err error) verdict {
	if _, answered := err.(*engine.SessionAnsweredError); !answered {
		return noOpinion
	}
	return paid
}

// resendAfter is what the ledger of 0.15 told its clients. An earlier attempt may have paid.
func resendAfter[E error](p *payment, err error) verdict {
	if _, ended := err.(E); !ended {
		return noOpinion
	}
	p.leaveSession()
	return sendAgain
}

// trustAnyNoEffect overlooks that NoEffect says nothing about earlier calls of ProposeOnce.
func trustAnyNoEffect(p *payment, err error) verdict {
	if _, noEffect := sessionEnd(err); !noEffect || !p.mayBePaid {
		return noOpinion
	}
	p.leaveSession()
	return sendAgain
}

// trustLastOutcome overlooks that an outcome describes only the call that returned it.
func trustLastOutcome(p *payment, err error) verdict {
	if !p.mayBePaid || engine.FateOf(err) != engine.FateNotDone {
		return noOpinion
	}
	return unpaid
}
