package engine

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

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
	h.live.Refusals().Untrusted(7, ErrStopped)
	for range hostEventsMax {
		h.live.Member(2).Events.Publish(LogPurged{})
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
	h, err := OpenHost(HostConfig{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if answer := h.live.Link(codec.Link{}).Answer(t.Context(), codec.Handshake{From: 2}, []byte("?")); answer != nil {
		t.Errorf("the answer is %q, want none", answer)
	}
}
