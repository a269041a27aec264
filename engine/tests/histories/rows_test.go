package histories

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// row is a row of the table in docs/errors.md, and what a careful reader does about it.
type row struct {
	class engine.Class
	// errors and text quote the page.
	errors, text string
	// matches is asked only about errors of the row's class.
	matches func(*payment, error) bool
	follow  advice
}

func (r row) event() string { return "followed the row of " + r.errors }

// followedRows returns the rows that decide about another write. The first match applies.
func followedRows() []row {
	return []row{{
		engine.ClassDone, "`AppliedError`",
		"Continue. The command was applied, and only its result was lost.",
		hasType[*engine.AppliedError], func(*payment, error) verdict { return paid },
	}, {
		engine.ClassRetry, "`OverloadError`, and the error of a call beyond `Config.CallsMax`",
		"Tell the client to [slow down](guide.md#overload).",
		func(_ *payment, err error) bool { return is[*engine.OverloadError](err) || exceedsCallsMax(err) }, slowDown,
	}, {
		engine.ClassRetry, "`ErrInFlight`",
		"Wait for the other call with the same serial number.",
		hasValue(engine.ErrInFlight), func(p *payment, _ error) verdict { return followPage(p, p.otherCall) },
	}, {
		engine.ClassRetry, "`BusyError`, `ErrBusy`, `ErrChangeInProgress`, `ErrNothingApplied`",
		"Retry after a short delay.",
		hasValue(engine.ErrBusy), func(*payment, error) verdict { return sendAgain },
	}, {
		engine.ClassLeader, "`NotLeaderError`",
		"Retry on the node in the error's `Leader` field, if that is set.",
		hasType[*engine.NotLeaderError], askLeader,
	}, {
		// This row comes before that of OpenCommandError, so that it also meets the session errors
		// that errors.As finds in a context's cause.
		engine.ClassUnknown, "`SessionExpiredError`, `SessionAnsweredError`",
		"Open a new session. If the error's `NoEffect` is true and no other call sent the command, send it again there. " +
			"Otherwise wait until the old session has ended, which [makes a read final](guide.md#when-a-read-is-final).",
		hasSessionError, replaceSession,
	}, {
		engine.ClassUnknown, "`OpenCommandError`",
		"Call `Session.Retry` with the error's `Serial`, or repeat `ProposeOnce`. After `GiveUp`, the command may still take effect.",
		hasType[*engine.OpenCommandError], settleCommand,
	}, {
		engine.ClassUnknown, "`UnknownError`; the cause may be a `DiskStallError` or an `ApplyStallError`",
		"The write may still take effect, even if a read doesn't show it. Send it again only in one of the [safe ways](guide.md#after-a-timeout).",
		hasType[*engine.UnknownError], repeatIfSafe,
	}, {
		engine.ClassChanged, "`LeadershipError`",
		"The leadership in `Proposal.IfLeader` is over. Discard any state that you keep for it.",
		hasType[*engine.LeadershipError], forgetLeadership,
	}, {
		engine.ClassContext, "`ContextError`",
		"Give up, or allow more time.",
		hasValue(context.Canceled, context.DeadlineExceeded), giveUpOrRepeat,
	}, {
		engine.ClassStopped, "`ErrStopped`, which wraps the reason; `snapshot.ErrClosed`",
		"Use another node, or reopen this one.",
		hasValue(engine.ErrStopped), askAnother,
	}}
}

// otherRows has the errors of the rows that no payment meets. A payment that does meet one fails
// the test. The classes "refused" and "broken" need no entry if nothing was done, since they ask
// for a repair and not for another write.
var otherRows = []string{
	// Only reads return these.
	"`QuorumError`, `LagError`", "`ErrNoState`, `ErrHeaderOnly`", "`ErrPurged`, `PurgedError`",
	// These are about the membership or the leadership, or about a restore.
	"`BehindError`, `StagedError`", "`ErrLeaderLeaves`, `ErrTransferInProgress`", "`ChangedError`",
	"`RemovedError`", "`TransferError`", "`ErrRestoreGivenUp`",
	// A payment has the same bytes in each attempt.
	"`SerialReusedError`",
	// Calls return these only inside other errors.
	"`context.Canceled` or `context.DeadlineExceeded` by itself",
	// A write gets this one as the cause of an UnknownError or of ErrStopped.
	"`wal.ErrPoisoned`",
}

// TestAdviceIsThatOfThePage keeps a new or changed row from going untested.
func TestAdviceIsThatOfThePage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	rows, others := followedRows(), slices.Clone(otherRows)
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(strings.Trim(line, "| \r\n"), " | ")
		if len(cells) != 4 || !strings.Contains(cells[1], "`") {
			continue
		}
		class, names, outcome, text := cells[0], cells[1], cells[2], cells[3]
		followed := slices.IndexFunc(rows, func(r row) bool { return r.class.String() == class && r.errors == names && r.text == text })
		other := slices.Index(others, names)
		needsRepair := (class == "refused" || class == "broken") && outcome == "not done"
		switch {
		case followed >= 0:
			rows = slices.Delete(rows, followed, followed+1)
		case other >= 0:
			others = slices.Delete(others, other, other+1)
		case !needsRepair:
			t.Errorf("no client follows this row; make one in followedRows do what it says, and quote it there:\n%s", line)
		}
	}
	for _, r := range rows {
		t.Errorf("clients follow advice that the page doesn't give: %s: %s", r.errors, r.text)
	}
	for _, names := range others {
		t.Errorf("otherRows has a row that the page lacks: %s", names)
	}
}

// followPage asks for the outcome and the class first, and only then looks for a type or a value.
func followPage(p *payment, err error) verdict {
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
