package engine

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/loopback"
)

// TestRefusalsPushOutNoOtherEvent: unknown peers can cause any number of them.
func TestRefusalsPushOutNoOtherEvent(t *testing.T) {
	t.Parallel()
	var hub eventHub
	s, err := hub.subscribe(eventsMax, []EventKind{EventPeerRefused, EventPeerFailed})
	if err != nil {
		t.Fatal(err)
	}
	for id := range codec.NodeID(codec.MembershipNodesMax) {
		hub.emit(PeerFailed{Peer: id})
	}
	for range 2 * eventsMax {
		hub.emit(PeerRefused{Cause: ErrStopped})
	}
	for id := range codec.NodeID(codec.MembershipNodesMax) {
		if e, err := s.Next(t.Context()); err != nil || e.Event != (PeerFailed{Peer: id}) {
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
	var hub eventHub
	_, err := hub.subscribe(1, []EventKind{200})
	if want := fmt.Sprintf("Events with EventKind(200), want a kind below %d", contract.EventKindEnd); fmt.Sprint(err) != want {
		t.Errorf("%v, want %s", err, want)
	}
}

// TestHostEventsAreBounded: a refused peer is one event, and such events are dropped first.
func TestHostEventsAreBounded(t *testing.T) {
	t.Parallel()
	h, err := OpenHost(HostConfig{Config: Config{NodeID: 1, ClusterID: "hosts", Dir: t.TempDir(), Listen: loopback.Address(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	for group := range GroupID(3) {
		if _, err := h.Open(group+1, GroupConfig{}, idle{}); err != nil {
			t.Fatal(err)
		}
	}
	stream, err := h.Events(EventPeerRefused, EventLogPurged)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	h.refusals().Untrusted(7, ErrStopped)
	for range hostEventsMax {
		h.groups[2].events.emit(LogPurged{})
	}
	if e, err := stream.Next(t.Context()); err != nil || e.Group != 2 || stream.Dropped() != 1 {
		t.Errorf("%+v, %v, %d dropped", e, err, stream.Dropped())
	}
	if n := h.Metrics().Events[EventPeerRefused]; n != 1 {
		t.Errorf("%d refused peers, want 1", n)
	}
}

// A malformed request is logged, which must also work if the program has set no logger.
func TestHostWithoutALoggerIgnoresAMalformedRequest(t *testing.T) {
	t.Parallel()
	h, err := OpenHost(HostConfig{Config: Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if answer := h.link(codec.Link{}).Answer(t.Context(), codec.Handshake{From: 2}, []byte("?")); answer != nil {
		t.Errorf("the answer is %q, want none", answer)
	}
}
