package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/replica"
)

type stateless struct{}

func (stateless) Apply([]Entry, []Result) error { return nil }

// A host that watches for the peers of a predecessor waits a second for them. A planted attempt to
// connect shows whether it watches, without measuring time.
func TestHostOnPortZeroHasNoPredecessor(t *testing.T) {
	t.Parallel()
	for advertise, want := range map[string]error{"": nil, "127.0.0.1:7001": ErrInitialized} {
		host, err := OpenHost(HostConfig{Config: Config{ClusterID: "test", Dir: t.TempDir(), Listen: "127.0.0.1:0", Advertise: advertise}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = host.Close() })
		r, err := host.Open(1, GroupConfig{}, stateless{})
		if err != nil {
			t.Fatal(err)
		}
		r.live.Owner.LastSought.Store(&replica.Sought{At: r.live.Owner.Clock.Now().Add(time.Hour)})
		if err := r.Initialize(t.Context(), NewMembership(Node{ID: r.NodeID(), Address: r.Addr()})); !errors.Is(err, want) {
			t.Errorf("with Advertise %q: got %v, want %v", advertise, err, want)
		}
	}
}
