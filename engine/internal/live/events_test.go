package live

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/snapshots"
)

func TestIsRoutine(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]bool{
		&contract.NotLeaderError{Node: 1, Leader: codec.Node{ID: 2}}: true, &contract.NotLeaderError{Node: 1}: false,
		consensus.ErrInitialized: true, fmt.Errorf("%w with a different membership", consensus.ErrInitialized): false,
		fmt.Errorf("%w yet", snapshots.ErrNothingApplied): true, consensus.ErrMembership: false, contract.ErrStopped: false,
	} {
		if got := isRoutine(err); got != want {
			t.Errorf("%v: %t, want %t", err, got, want)
		}
	}
}

// TestRefusalsPushOutNoOtherEvent: unknown peers can cause any number of them.
func TestRefusalsPushOutNoOtherEvent(t *testing.T) {
	t.Parallel()
	const queueMax = 4 * codec.MembershipNodesMax
	var hub Events
	s, err := hub.Subscribe(queueMax, []contract.EventKind{contract.EventPeerRefused, contract.EventPeerFailed})
	if err != nil {
		t.Fatal(err)
	}
	for id := range codec.NodeID(codec.MembershipNodesMax) {
		hub.Publish(contract.PeerFailed{Peer: id})
	}
	for range 2 * queueMax {
		hub.Publish(contract.PeerRefused{Cause: contract.ErrStopped})
	}
	for id := range codec.NodeID(codec.MembershipNodesMax) {
		if e, err := s.Next(t.Context()); err != nil || e.Event != (contract.PeerFailed{Peer: id}) {
			t.Fatalf("event %d is %v, %v", id, e, err)
		}
	}
}

// TestEventKinds have names of their own, and others are refused.
func TestEventKinds(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for k := range contract.EventKindEnd {
		names[k.String()] = true
	}
	if len(names) != int(contract.EventKindEnd) || names[""] {
		t.Errorf("%d names for %d kinds: %v", len(names), contract.EventKindEnd, names)
	}
	var hub Events
	_, err := hub.Subscribe(1, []contract.EventKind{200})
	if want := fmt.Sprintf("Events with EventKind(200), want a kind below %d", contract.EventKindEnd); fmt.Sprint(err) != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestOwnTransportOffersItsReports(t *testing.T) {
	if _, offers := any(located{}).(optional.LivenessReporter); !offers {
		t.Error("a node would count as alive although its listener has failed")
	}
}
