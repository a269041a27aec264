package main

import (
	"bufio"
	"encoding/gob"
	"fmt"
	"io"
)

// withOldSnapshots is a store that also restores the snapshots of the guide's program in versions
// 0.12 and 0.13. A new program doesn't need it. If yours has such snapshots or backups, copy this
// file, and pass withOldSnapshots{s} to engine.Open instead of s.
type withOldSnapshots struct{ *store }

// partsHeader begins such a snapshot, and has the number of maps that follow. No gob stream begins
// with its first byte.
const partsHeader = "\x80 %d keys;"

// Restore replaces the whole state with a snapshot in either format.
func (s withOldSnapshots) Restore(r io.Reader) error {
	in := bufio.NewReader(r)
	first, err := in.Peek(1)
	if err != nil {
		return err
	}
	if first[0] != partsHeader[0] {
		return s.store.Restore(in)
	}

	var parts int
	if _, err := fmt.Fscanf(in, partsHeader, &parts); err != nil {
		return err
	}
	values, decoder := map[string]string{}, gob.NewDecoder(in)
	for range parts {
		if err := decoder.Decode(&values); err != nil { // adds to the map
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}
