package origin

import (
	"math"
	"testing"

	"github.com/millrace/millrace/codec"
)

// No clock takes a term out of its era, and a recovery outranks whatever the old cluster can reach.
func TestNoClockUsesUpTheTerms(t *testing.T) {
	const today = 1_800_000_000_000
	for _, millis := range []int64{math.MinInt64, 0, today, 100 * today, math.MaxInt64} {
		for _, seen := range []codec.Term{0, today, EraTerms + today} {
			term, era := TermAt(seen, millis), seen/EraTerms
			if left := (era+1)*EraTerms - term; term/EraTerms != era || left < EraTerms/4 {
				t.Errorf("at %d ms after term %d: term %d, want one in era %d with room to campaign", millis, seen, term, era)
			}
			if first := RecoveryTerm(seen, millis); first <= TermAt(seen, math.MaxInt64) || first >= 1<<53 {
				t.Errorf("at %d ms after term %d: a recovery begins at %d", millis, seen, first)
			}
		}
	}
}
