package main

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"io"
	"maps"

	"github.com/millrace/millrace/engine"
)

var _ engine.Snapshotter = (*store)(nil)

// streamed marks the format. Readers that expect a single map reject it.
const streamed = "\x80"

// Snapshot only captures the state, since writes wait for it.
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return snapshot(maps.Clone(s.values)), nil
}

// Restore replaces the whole state.
func (s *store) Restore(r io.Reader) error {
	in := bufio.NewReader(r)
	first, err := in.Peek(1)
	if string(first) == streamed {
		_, err = in.Discard(1)
	}
	values := map[string]string{}
	for decoder := gob.NewDecoder(in); err == nil; {
		err = decoder.Decode(&values) // adds to the map
	}
	if err != io.EOF {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}

type snapshot map[string]string

// WriteTo runs while Apply continues. It encodes each key separately, to save memory.
func (s snapshot) WriteTo(w io.Writer) (written int64, err error) {
	b := bytes.NewBufferString(streamed)
	encoder := gob.NewEncoder(b)
	for key, value := range s {
		if err := encoder.Encode(snapshot{key: value}); err != nil {
			return written, err
		}
		n, err := b.WriteTo(w)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

func (s snapshot) Close() error { return nil }
