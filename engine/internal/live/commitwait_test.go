package live

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
)

func TestCommitWait(t *testing.T) {
	t.Parallel()
	var w commitWait
	for i, round := range []struct {
		name         string
		role         contract.Role
		last, commit codec.Index
		want         int64
	}{
		{"idle", contract.RoleLeader, 5, 5, 0},
		{"still idle", contract.RoleLeader, 5, 5, 0},
		{"a write after a pause", contract.RoleLeader, 6, 5, 0},
		{"it waits", contract.RoleLeader, 6, 5, 1},
		{"more writes", contract.RoleLeader, 9, 5, 2},
		{"one is committed", contract.RoleLeader, 9, 6, 0},
		{"the others wait", contract.RoleLeader, 9, 6, 1},
		{"deposed", contract.RoleFollower, 9, 6, 0},
		{"elected again", contract.RoleLeader, 10, 6, 0},
		{"its first entry waits", contract.RoleLeader, 10, 6, 1},
	} {
		s := consensus.Status{Role: round.role, LastLog: codec.LogID{Index: round.last}, Commit: round.commit}
		w.noteRound(&s, consensus.Instant(100+i))
		if got := w.waited.Load(); got != round.want {
			t.Errorf("%s: waited for %d rounds, want %d", round.name, got, round.want)
		}
	}
}
