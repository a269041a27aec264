package engine

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/netio"
)

// TestMembersThatListenEverywhere: nodes on several machines that all report 0.0.0.0:7001 can't
// find each other, and the error says why.
func TestMembersThatListenEverywhere(t *testing.T) {
	t.Parallel()
	m := NewMembership(Node{ID: 1, Address: "[::]:7001"}, Node{ID: 2, Address: "0.0.0.0:7001"})
	if err := live.CheckAddresses((*netio.TCP)(nil), nil, &m); !errors.Is(err, ErrMembership) || !strings.Contains(err.Error(), "which other machines can reach") {
		t.Error(err)
	}
}

// TestOtherAddresses: only what may be the same address is refused for two members.
func TestOtherAddresses(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"127.0.0.2:7001", "[::1]:7001", "localhost:1", "db.example:7001"} {
		m := NewMembership(Node{ID: 1, Address: "127.0.0.1:7001"}, Node{ID: 2, Address: other})
		if err := live.CheckAddresses((*netio.TCP)(nil), nil, &m); err != nil {
			t.Errorf("%q: %v", other, err)
		}
	}
}

func TestChangeValueIsUsedTwice(t *testing.T) {
	t.Parallel()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2}, codec.Node{ID: 3})
	changes := []Change{ReplaceVoters(1, 2, 3), Demote(2)}
	for n := range 2 {
		e, err := applyChanges(&m, changes)
		if err != nil {
			t.Fatalf("time %d: %v", n+1, err)
		}
		if v := e.membership.Configs[0].Voters; len(v) != 2 {
			t.Errorf("time %d: %v", n+1, v)
		}
	}
}
