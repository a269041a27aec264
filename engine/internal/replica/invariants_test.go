package replica

import (
	"fmt"
	"strings"
	"testing"
)

// wantBroken checks that the invariants of a new member hold, and no longer do after a miscount.
func wantBroken(t *testing.T, want string, miscount func(*Replica)) {
	t.Helper()
	r := newIdleReplica()
	r.checkInvariants()
	miscount(r)
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
			t.Errorf("got the panic %q, want one with %q", got, want)
		}
	}()
	r.checkInvariants()
}

func TestInvariantsFindLeftoverCounts(t *testing.T) {
	wantBroken(t, "0 open proposals", func(r *Replica) { r.proposals.bytes++ })
	wantBroken(t, "1 covered bytes", func(r *Replica) { r.admitting.charged++ })
	wantBroken(t, "0 forwarded proposals", func(r *Replica) { r.upstream.bytes++ })
	wantBroken(t, "of 0 peers", func(r *Replica) { r.serving.bytes-- })
	wantBroken(t, "1 reads count as open", func(r *Replica) { r.reads.open++ })
	wantBroken(t, "-1 reads count as open", func(r *Replica) { r.reads.open-- })
}
