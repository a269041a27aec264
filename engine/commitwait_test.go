package engine

import (
	"testing"

	"github.com/millrace/millrace/engine/consensus"
)

func TestCommitWait(t *testing.T) {
	t.Parallel()
	var w commitWait
	for i, round := range []struct {
		name         string
		role         Role
		last, commit Index
		want         int64
	}{
		{"idle", RoleLeader, 5, 5, 0},
		{"still idle", RoleLeader, 5, 5, 0},
		{"a write after a pause", RoleLeader, 6, 5, 0},
		{"it waits", RoleLeader, 6, 5, 1},
		{"more writes", RoleLeader, 9, 5, 2},
		{"one is committed", RoleLeader, 9, 6, 0},
		{"the others wait", RoleLeader, 9, 6, 1},
		{"deposed", RoleFollower, 9, 6, 0},
		{"elected again", RoleLeader, 10, 6, 0},
		{"its first entry waits", RoleLeader, 10, 6, 1},
	} {
		s := consensus.Status{Role: round.role, LastLog: LogID{Index: round.last}, Commit: round.commit}
		w.noteRound(&s, consensus.Instant(100+i))
		if got := w.waited.Load(); got != round.want {
			t.Errorf("%s: waited for %d rounds, want %d", round.name, got, round.want)
		}
	}
}
