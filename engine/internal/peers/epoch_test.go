package peers

import (
	"testing"

	"github.com/millrace/millrace/engine/internal/control"
)

// Peers take a member that returned without its log for one with an old copy of its disk only if it
// is one.
func TestRolledBackAfterARemoval(t *testing.T) {
	t.Parallel()
	known := control.Epoch{Number: 6, Nonce: 1, Term: 3, Index: 50}
	for what, x := range map[string]struct {
		now  control.Epoch
		want bool
	}{
		"returned":                 {control.Epoch{Number: 7, Since: 7, Term: 3}, false},
		"returned some boots ago":  {control.Epoch{Number: 9, Since: 7, Term: 3}, false},
		"removed before the entry": {control.Epoch{Number: 7, Since: 5, Term: 3}, true},
		"never removed":            {control.Epoch{Number: 7, Term: 3}, true},
	} {
		if got := rolledBack(known, x.now); got != x.want {
			t.Errorf("%s: rolled back %v, want %v", what, got, x.want)
		}
	}
}
