package snapshots

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Two transfers of 200 s are each limited in every other second.
func TestHeldBackIsReportedOnceForEachTransfer(t *testing.T) {
	var h heldBack
	var reported []int
	for second := range 400 {
		now := consensus.Instant(time.Duration(second) * time.Second)
		if h.observe(now, codec.LogID{Index: codec.Index(1 + second/200)}, second%2 == 0) {
			reported = append(reported, second)
		}
	}
	if want := []int{120, 320}; !slices.Equal(reported, want) {
		t.Errorf("reported at the seconds %v, want %v", reported, want)
	}
}
