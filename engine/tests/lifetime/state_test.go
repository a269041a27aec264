package lifetime

import (
	"bytes"
	"io"

	"github.com/millrace/millrace/engine"
)

// snapshotBytes makes a transfer take a few seconds, in which callers come and give up.
const snapshotBytes = 32 << 10

// state is a state machine that keeps nothing, so all growth is the engine's.
type state struct {
	// applyGate and restoreGate, if not nil, block those calls until they are closed.
	applyGate, restoreGate <-chan struct{}
}

func pass(gate <-chan struct{}) {
	if gate != nil {
		<-gate
	}
}

func (s *state) Apply([]engine.Entry, []engine.Result) error {
	pass(s.applyGate)
	return nil
}

type zeros struct{ *bytes.Reader }

func (zeros) Close() error { return nil }

func (s *state) Snapshot() (engine.SnapshotSource, error) {
	return zeros{bytes.NewReader(make([]byte, snapshotBytes))}, nil
}

func (s *state) Restore(r io.Reader) error {
	pass(s.restoreGate)
	_, err := io.Copy(io.Discard, r)
	return err
}
