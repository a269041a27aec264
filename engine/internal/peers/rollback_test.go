package peers

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// fixedMember has only a status.
type fixedMember struct {
	Member
	status consensus.Status
}

func (m *fixedMember) Status() *consensus.Status { return &m.status }

// fixedStore has only a durable epoch.
type fixedStore struct {
	Store
	epoch uint32
}

func (s fixedStore) DurableEpoch() uint32 { return s.epoch }

// A node started with 10 entries, and has 50 before it has heard the voters. A peer remembers 50.
func TestWhatArrivedSinceTheStartProvesNoRollback(t *testing.T) {
	entry := func(index codec.Index) codec.LogID {
		return codec.LogID{Leader: codec.LeaderID{Term: 3, Node: 2}, Index: index}
	}
	for _, c := range []struct {
		name     string
		status   consensus.Status
		isProven bool
	}{
		{"entries, which it has not acknowledged yet", consensus.Status{Flushed: entry(50), Commit: 49}, true},
		{"committed entries that are not flushed", consensus.Status{Flushed: entry(49), Commit: 50}, true},
		{"committed entries, which it has acknowledged", consensus.Status{Flushed: entry(50), Commit: 50}, false},
		{"a snapshot, which its sender remembers", consensus.Status{Purged: entry(50)}, false},
	} {
		c.status.LastLog = entry(50)
		epoch := control.Epoch{Number: 4, Nonce: 7}
		table := Table{
			store:    fixedStore{epoch: epoch.Number},
			member:   &fixedMember{status: c.status},
			startLog: entry(10),
			core:     new(consensus.Core),
			disk:     diskState{epoch: epoch},
		}
		table.core.AwaitVoters()
		epoch.Index = 50
		if got := table.provesRollback(control.StaleDisk{Remembered: epoch}); got != c.isProven {
			t.Errorf("after %s, a rollback is proven: %v, want %v", c.name, got, c.isProven)
		}
	}
}
