package main

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"fmt"
	"io"
	"maps"

	"github.com/millrace/millrace/engine"
)

var _ engine.Snapshotter = (*store)(nil)

// streamed is the header of the format. Readers that expect a single map reject it.
const streamed = "\x80 %d keys;"

// Snapshot only captures the state, since writes wait for it.
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return snapshot(maps.Clone(s.values)), nil
}

// Restore replaces the whole state.
func (s *store) Restore(r io.Reader) error {
	in, parts := bufio.NewReader(r), 1
	first, err := in.Peek(1)
	if string(first) == streamed[:1] {
		_, err = fmt.Fscanf(in, streamed, &parts)
	}
	values, decoder := map[string]string{}, gob.NewDecoder(in)
	for ; parts > 0 && err == nil; parts-- {
		err = decoder.Decode(&values) // adds to the map
	}
	if err == nil {
		_, err = in.WriteTo(io.Discard) // the reader reports damage at its end
	}
	if err != nil {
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
	b := bytes.NewBufferString(fmt.Sprintf(streamed, len(s)))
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
	n, err := b.WriteTo(w) // the header of an empty state
	return written + n, err
}

func (s snapshot) Close() error { return nil }
