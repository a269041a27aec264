package main

import (
	"encoding/gob"
	"io"
	"maps"

	"github.com/millrace/millrace/engine"
)

var _ engine.Snapshotter = (*store)(nil) // the compiler checks both methods

// Snapshot copies the state. The node writes the copy later, while Apply continues.
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	values := maps.Clone(s.values)
	return engine.SnapshotFunc(func(w io.Writer) error {
		return gob.NewEncoder(w).Encode(values)
	}), nil
}

// Restore replaces the whole state with a snapshot.
func (s *store) Restore(r io.Reader) error {
	values := map[string]string{}
	if err := gob.NewDecoder(r).Decode(&values); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}
