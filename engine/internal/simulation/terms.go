package simulation

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Terms come from clocks, but must not depend on them. In half of the runs the clocks are right. In
// the others they all show 1970, all stand at one time, or one is years ahead in some lives.
//
// With such clocks, two processes draw the same terms once in [consensus.TermStepMax] times. Here
// they draw from far more steps, so that this happens only where [run.reuseLogIDs] arranges it.

// terms are the settings from which a life's terms follow.
type terms struct {
	startMillis int64
	step        codec.Term
}

// drawTerms returns the terms of a node's next life.
func (n *node) drawTerms(life uint64) terms {
	if n.repeatedTerms.step != 0 {
		return n.repeatedTerms
	}
	// Timeouts are much shorter here, so a microsecond stands for a millisecond.
	t := terms{daybreak + n.s.now/int64(time.Microsecond), codec.Term(1 + life%(1<<24))}
	switch mix(n.s.seed, 0x7e125) % 6 {
	case 0:
		t.startMillis = 0
	case 1:
		t.startMillis = daybreak
	case 2:
		if n.id == 1 && life>>32%2 == 0 {
			t.startMillis += int64(life>>40%30) * decade
		}
	default:
		t.step = 1 + t.step%consensus.TermStepMax
	}
	return t
}
