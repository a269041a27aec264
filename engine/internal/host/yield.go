package host

import (
	"runtime"
	"time"
)

const (
	// yieldsMax and yieldsTimeMax limit the yields before one round. The count alone is not enough:
	// after a slow yield, a server has always received another proposal.
	yieldsMax     = 16
	yieldsTimeMax = 20 * time.Millisecond
	// yieldTimePerCall is how long the yields may take for each call that waits after them.
	yieldTimePerCall = time.Millisecond
	// intakeSlack is by how much consecutive rounds may exceed that in total, for calls in an
	// intake. Small frames cost every node a sync, so a short burst must not end the yields that
	// fill them.
	intakeSlack = 50 * time.Millisecond
	// yieldsSkipped is the number of rounds with calls that begin without a yield after slow ones.
	yieldsSkipped = 256
)

// Callers are the goroutines that propose to one member, or to all members of a worker's pass.
type Callers interface {
	// Proposals returns the size of the proposals that wait for a round. It counts only those for
	// which it pays to wait for more.
	Proposals() Proposals
	// Calls returns the number of calls that wait for a round. It may take locks.
	Calls() int
}

// Proposals are sizes in bytes.
type Proposals struct {
	// Intake and Forwarded wait for a round: in the intake, and as blocking calls on a follower.
	Intake, Forwarded int
	// Enough makes a whole frame. More would not make the frames larger, and callers that copy
	// large entries first would delay heartbeats.
	Enough int
}

// Yielder lets callers that are about to propose run before a round. Without that, batches have
// only a few entries, and a write costs two to six times as much.
//
// A yield usually takes microseconds. Beside goroutines that compute, it takes a time slice of each
// of them, and delays both writes and heartbeats. So a Yielder times its yields, and pauses them
// when they are slow. The zero value is ready to use.
//
// Owner: the goroutine that runs the rounds.
type Yielder struct {
	// The kinds of calls pause separately, or a few forwarded calls would end the yields that the
	// leaders on the same host need.
	intake, forwarded yieldPause
	// excess is the time that slow yields have wasted since the last quick ones.
	excess time.Duration
	// yield replaces [runtime.Gosched] if it is set.
	yield func()
}

// YieldToCallers yields as long as that brings more proposals, until there are enough. If none
// waits, it doesn't yield: callers that come later get the next round.
func (y *Yielder) YieldToCallers(callers Callers) {
	p := callers.Proposals()
	// Decide before this round is counted, or a pause would end one round early.
	wantsMore := y.wantsMore(p)
	y.intake.countRound(p.Intake)
	y.forwarded.countRound(p.Forwarded)
	if !wantsMore {
		return
	}
	took := y.gather(callers, p)
	allowed := yieldTimePerCall
	// Counting the calls takes locks, so skip it if the yields were quick enough for a single call.
	if took > allowed {
		allowed *= time.Duration(callers.Calls())
	}
	if took <= allowed {
		y.excess = 0
		return
	}
	// The yields were slow. Those for forwarded calls pause at once. Those for calls in an intake
	// get some slack, because they fill the frames; see intakeSlack.
	y.excess += took - allowed
	if p.Forwarded > 0 {
		y.forwarded = yieldsSkipped
	}
	if y.excess > intakeSlack {
		y.intake = yieldsSkipped
	}
}

// gather yields at least once, and returns how long all yields took.
func (y *Yielder) gather(callers Callers, p Proposals) (took time.Duration) {
	if y.yield == nil {
		y.yield = runtime.Gosched
	}
	began := time.Now()
	for range yieldsMax {
		before := y.waiting(p)
		y.yield()
		p, took = callers.Proposals(), time.Since(began)
		broughtNothing := y.waiting(p) == before
		if broughtNothing || !y.wantsMore(p) || took > yieldsTimeMax {
			break
		}
	}
	return took
}

func (y *Yielder) wantsMore(p Proposals) bool {
	waiting := y.waiting(p)
	return waiting > 0 && waiting < p.Enough
}

// waiting returns the bytes of the calls whose yields are not paused.
func (y *Yielder) waiting(p Proposals) (bytes int) {
	if y.intake == 0 {
		bytes += p.Intake
	}
	if y.forwarded == 0 {
		bytes += p.Forwarded
	}
	return bytes
}

// yieldPause is the number of rounds until a kind of call causes yields again.
type yieldPause int

// countRound ignores rounds without calls, or heartbeats would end the pause between two writes.
func (p *yieldPause) countRound(waitingBytes int) {
	if waitingBytes > 0 && *p > 0 {
		*p--
	}
}
