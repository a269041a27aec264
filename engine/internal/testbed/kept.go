package testbed

import (
	"bytes"
	"encoding/gob"
	"io"
	"sync"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// KeptRegister is a register that implements [contract.Snapshotter].
type KeptRegister struct {
	Register
	HooksMu  sync.Mutex
	Hold     chan struct{} // nil, or: what WriteTo waits for
	Failing  error         // of WriteTo
	Late     error         // of WriteTo, behind the wait
	Panics   bool          // in WriteTo
	Endless  bool          // in WriteTo
	Restores int           // of states that are not empty
}

// RegisterState is a captured register.
type RegisterState struct {
	IDs    []codec.LogID
	Datas  []string
	Hashes []uint32
}

// Snapshot implements [contract.Snapshotter].
func (s *KeptRegister) Snapshot() (contract.SnapshotSource, error) {
	s.Register.Mu.Lock()
	defer s.Register.Mu.Unlock()
	n := len(s.IDs)
	return &registerSource{s, RegisterState{s.IDs[:n:n], s.Datas[:n:n], s.Hashes[:n:n]}}, nil
}

type registerSource struct {
	of    *KeptRegister
	state RegisterState
}

func (s *registerSource) WriteTo(w io.Writer) (int64, error) {
	s.of.HooksMu.Lock()
	hold, failing, late, panics, endless := s.of.Hold, s.of.Failing, s.of.Late, s.of.Panics, s.of.Endless
	s.of.HooksMu.Unlock()
	for endless {
		if n, err := w.Write(make([]byte, 1<<10)); err != nil {
			return int64(n), err
		}
	}
	if panics {
		panic("BUG: no state today")
	}
	if failing != nil {
		return 0, failing
	}
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(&s.state); err != nil {
		return 0, err
	}
	if hold != nil {
		<-hold
	}
	if late != nil {
		return 0, late
	}
	return b.WriteTo(w)
}

func (s *registerSource) Close() error { return nil }

// Restore implements [contract.Snapshotter].
func (s *KeptRegister) Restore(r io.Reader) error {
	state, err := ReadRegister(r)
	if err != nil {
		return err
	}
	s.Register.Mu.Lock()
	defer s.Register.Mu.Unlock()
	s.IDs, s.Datas, s.Hashes = state.IDs, state.Datas, state.Hashes
	s.Restores += min(len(s.IDs), 1)
	close(s.Changed)
	s.Changed = make(chan struct{})
	return nil
}

// ReadRegister reads what a snapshot of a register holds.
func ReadRegister(r io.Reader) (state RegisterState, err error) {
	b, err := io.ReadAll(r)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(b)).Decode(&state)
	}
	return state, err
}
