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

// header counts the parts that follow, each a map. An earlier format had one key in each.
const header = "\x80 %d keys;"

// Snapshot only captures the state. Writes stop during maps.Clone.
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return snapshot(maps.Clone(s.values)), nil
}

// Restore replaces the whole state.
func (s *store) Restore(r io.Reader) error {
	in, parts := bufio.NewReader(r), 1
	first, err := in.Peek(1)
	if string(first) == header[:1] { // the earliest format has none; a new program needs only Fscanf
		_, err = fmt.Fscanf(in, header, &parts)
	}
	values, decoder := map[string]string{}, gob.NewDecoder(in)
	for i := 0; i < parts && err == nil; i++ {
		if i == 1 { // make room for the other parts, since growing a map is slow
			all := make(map[string]string, min(parts*len(values), 1<<24))
			maps.Copy(all, values)
			values = all
		}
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

// WriteTo runs while Apply continues. It encodes parts of about 16 KiB, to save memory.
func (s snapshot) WriteTo(w io.Writer) (written int64, err error) {
	size, left := 0, len(s)
	for key, value := range s {
		size += len(key) + len(value)
	}
	keysPerPart := 1 + len(s)/(1+size/(16<<10))
	b := bytes.NewBufferString(fmt.Sprintf(header, (len(s)+keysPerPart-1)/keysPerPart))
	encoder, part := gob.NewEncoder(b), snapshot{}
	for key, value := range s {
		part[key] = value
		if left--; left > 0 && len(part) < keysPerPart {
			continue
		}
		if err := encoder.Encode(part); err != nil {
			return written, err
		}
		clear(part)
		n, err := b.WriteTo(w)
		if written += n; err != nil {
			return written, err
		}
	}
	n, err := b.WriteTo(w) // the header of an empty state
	return written + n, err
}

func (s snapshot) Close() error { return nil }
