package histories

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// row is the advice that the godoc gives for some errors, and what a careful reader does about it.
type row struct {
	class engine.Class
	// errors has their names, separated by spaces. text quotes the paragraph "What to do" of each.
	errors, text string
	// matches is asked only about errors of the row's class.
	matches func(*payment, error) bool
	follow  advice
}

func (r row) event() string { return "followed the advice for " + r.errors }

// followedRows returns the rows that decide about another write. The first match applies.
func followedRows() []row {
	return []row{{
		engine.ClassDone, "AppliedError",
		"Continue. The command was applied, and only its result was lost.",
		hasType[*engine.AppliedError], func(*payment, error) verdict { return paid },
	}, {
		engine.ClassRetry, "OverloadError",
		"Tell the client to slow down; see docs/overload.md.",
		hasType[*engine.OverloadError], slowDown,
	}, {
		engine.ClassRetry, "ErrInFlight",
		"Wait for the other call with the same serial number.",
		hasValue(engine.ErrInFlight), func(p *payment, _ error) verdict { return followGodoc(p, p.otherCall) },
	}, {
		engine.ClassRetry, "ErrBusy",
		"Retry after a short delay. After a call beyond [Config].CallsMax, tell the client to slow down instead.",
		func(_ *payment, err error) bool { return exceedsCallsMax(err) }, slowDown,
	}, {
		// Any other ErrBusy ends here too.
		engine.ClassRetry, "BusyError ErrChangeInProgress ErrNothingApplied",
		"Retry after a short delay.",
		hasValue(engine.ErrBusy), func(*payment, error) verdict { return sendAgain },
	}, {
		engine.ClassLeader, "NotLeaderError",
		"Retry on the node in the field Leader, if that is set.",
		hasType[*engine.NotLeaderError], askLeader,
	}, {
		// This row comes before that of OpenCommandError, so that it also meets the session errors
		// that errors.As finds in a context's cause.
		engine.ClassUnknown, "SessionExpiredError SessionAnsweredError",
		"Open a new session. If the error's NoEffect is true and no other call sent the command, send it again there. " +
			`Otherwise wait until the old session has ended, which makes a read final; see "When a read is final" in docs/writes.md.`,
		hasSessionError, replaceSession,
	}, {
		engine.ClassUnknown, "OpenCommandError",
		"Call [Session.Retry] with the error's Serial, or repeat [Raft.ProposeOnce]. After [Session.GiveUp], the command may still take effect.",
		hasType[*engine.OpenCommandError], settleCommand,
	}, {
		engine.ClassUnknown, "UnknownError",
		"Send the write again only in a way that can't take effect twice. Give [SessionPool.Do] a longer context, repeat the command " +
			`with [Session.Retry] or [Raft.ProposeOnce], or put an ID into it; see "After a timeout" in docs/writes.md.`,
		hasType[*engine.UnknownError], repeatIfSafe,
	}, {
		engine.ClassChanged, "LeadershipError",
		"Discard any state that you keep for that leadership, since it is over.",
		hasType[*engine.LeadershipError], forgetLeadership,
	}, {
		engine.ClassContext, "ContextError",
		"Give up, or allow more time.",
		hasValue(context.Canceled, context.DeadlineExceeded), giveUpOrRepeat,
	}, {
		engine.ClassStopped, "ErrStopped",
		"Use another node, or reopen this one.",
		hasValue(engine.ErrStopped), askAnother,
	}}
}

// otherErrors has the errors that no payment meets. A payment that does meet one fails the test.
// The classes "refused" and "broken" need no entry if nothing was done, since they ask for a repair
// and not for another write.
var otherErrors = []string{
	// Only reads return these.
	"QuorumError", "LagError", "ErrNoState", "ErrHeaderOnly", "ErrPurged", "PurgedError",
	// These are about the membership or the leadership, or about snapshots and restores.
	"BehindError", "StagedError", "ErrLeaderLeaves", "ErrTransferInProgress", "ChangedError",
	"RemovedError", "TransferError", "ErrRestoreGivenUp", "snapshot.ErrClosed",
	// A payment has the same bytes in each attempt.
	"SerialReusedError",
	// Calls return these only inside other errors.
	"context.Canceled", "context.DeadlineExceeded",
	// A write gets these as the cause of an UnknownError or of ErrStopped.
	"DiskStallError", "ApplyStallError", "wal.ErrPoisoned",
}

// TestAdviceIsThatOfTheGodoc keeps a new error or changed advice from going untested.
func TestAdviceIsThatOfTheGodoc(t *testing.T) {
	rows, others := map[string]row{}, slices.Clone(otherErrors)
	for _, r := range followedRows() {
		for name := range strings.FieldsSeq(r.errors) {
			rows[name] = r
		}
	}
	for _, e := range testbed.DocumentedErrors(t) {
		r, followed := rows[e.Name]
		other := slices.Index(others, e.Name)
		needsRepair := (e.Class == "refused" || e.Class == "broken") && e.Outcome == "not done"
		switch {
		case followed && r.class.String() == e.Class && r.text == e.Advice:
			delete(rows, e.Name)
		case other >= 0:
			others = slices.Delete(others, other, other+1)
		case !needsRepair:
			t.Errorf("no client follows this advice; make one in followedRows do what it says, and quote it there:\n%+v", e)
		}
	}
	for name, r := range rows {
		t.Errorf("clients follow advice that the godoc doesn't give: %s: %s", name, r.text)
	}
	for _, name := range others {
		t.Errorf("otherErrors has %s, which no class lists", name)
	}
}

// followGodoc asks for the outcome and the class first, and only then looks for a type or a value.
func followGodoc(p *payment, err error) verdict {
	if err == nil {
		return paid
	}
	fate, class := engine.FateOf(err), engine.ClassOf(err)
	p.sawIf(fate == engine.FateNotDone && p.mayBePaid, "not done after an unknown outcome")
	for _, r := range followedRows() {
		if r.class == class && r.matches(p, err) {
			p.saw(r.event())
			return r.follow(p, err)
		}
	}
	p.failf("no row is followed for an error of class %q and outcome %q: %v", class, fate, p)
	return inDoubt
}

func hasType[E error](_ *payment, err error) bool { return is[E](err) }

func hasValue(values ...error) func(*payment, error) bool {
	return func(_ *payment, err error) bool {
		return slices.ContainsFunc(values, func(value error) bool { return errors.Is(err, value) })
	}
}

func hasSessionError(p *payment, err error) bool {
	found, _ := sessionError(err)
	return found && p.way.usesSession
}

func slowDown(p *payment, err error) verdict {
	p.sawIf(exceedsCallsMax(err), "payment beyond CallsMax")
	p.sawIf(is[*engine.OverloadError](err), "payment refused for overload")
	p.pause(electionTimeout / 3)
	return giveUpOrRepeat(p, err)
}

func giveUpOrRepeat(p *payment, _ error) verdict {
	if p.oneIn(4) {
		return p.giveUp()
	}
	return sendAgain
}

func askLeader(p *payment, err error) verdict {
	refusal, _ := errors.AsType[*engine.NotLeaderError](err)
	if refusal.Leader.ID == 0 {
		return askAnother(p, err)
	}
	p.member = p.members[refusal.Leader.ID-1].Load()
	return sendAgain
}

func askAnother(p *payment, _ error) verdict {
	p.member = p.anyMember(p.random)
	return sendAgain
}

func forgetLeadership(p *payment, _ error) verdict {
	p.leadership = engine.LeaderID{}
	return sendAgain
}

// repeatIfSafe sends a command again if it has an ID, or if a final read has missed it.
// Commands with a serial number have their own rows, and a call that keeps going has had its time.
func repeatIfSafe(p *payment, err error) verdict {
	p.mayBePaid = true
	if p.way.fence != nil && p.way.fence(p) == nil {
		return p.readAsFinal("behind the fence of " + p.way.name)
	}
	if p.way.flags&hasID == 0 {
		return inDoubt
	}
	p.saw("payment with an ID sent again")
	return askAnother(p, err)
}

func settleCommand(p *payment, err error) verdict {
	open, _ := errors.AsType[*engine.OpenCommandError](err)
	if !p.way.usesSession || open.Session != p.session.ID {
		p.failf("errors.As finds the open command of another call: %v", p)
		return inDoubt
	}
	p.serial, p.mayBePaid = open.Serial, true
	switch p.random.IntN(8) {
	case 0:
		return inDoubt // the client abandons the command
	case 1:
		return closeAndRead(p)
	}
	return askAnother(p, err)
}

func replaceSession(p *payment, err error) verdict {
	_, noEffect := sessionError(err)
	if noEffect && !p.mayBePaid {
		p.saw("sent again because of NoEffect")
		p.leaveSession()
		return sendAgain
	}
	p.sawIf(noEffect, "NoEffect after another call")
	p.sawIf(is[*engine.SessionAnsweredError](err), "SessionAnsweredError in doubt")
	if expired, is := errors.AsType[*engine.SessionExpiredError](err); is && expired.Session == p.session.ID {
		p.leaveSession()
		return p.readAsFinal("after SessionExpiredError")
	}
	return closeAndRead(p)
}

func closeAndRead(p *payment) verdict {
	p.closeSession()
	p.leaveSession()
	return p.readAsFinal("after Close")
}
