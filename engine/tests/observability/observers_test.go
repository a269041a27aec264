package observability

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
)

// TestRefusedOpenAsksNoObserver: an observer may register something that it can register only once.
func TestRefusedOpenAsksNoObserver(t *testing.T) {
	t.Parallel()
	asked := 0
	cfg := engine.Config{ClusterID: "test", NodeID: 1, Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	cfg.Observers = append(cfg.Observers, func(string, engine.NodeID) engine.Observer {
		asked++
		return engine.Observer{}
	})
	r, err := engine.Open(cfg, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := engine.Open(cfg, testbed.NewRegister()); !errors.Is(err, vfs.ErrLocked) || asked != 1 {
		t.Errorf("got %v, and the observer was asked %d times; want ErrLocked, and once", err, asked)
	}
}
