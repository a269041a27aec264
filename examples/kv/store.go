package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/engine"
)

// command is the content of a proposal, as JSON.
type command struct {
	Op    string // "put", "delete" or "swap"
	Key   string
	Value string // of put and swap
	Old   string // of swap: the value to replace
}

// answer is the result of a command, as JSON.
type answer struct {
	Done  bool // false if swap found another value or none
	Found bool // whether the key had a value before
	Value string
}

// store is the state machine: a map that is changed only by committed commands, so that it is the
// same on all nodes. It is a copy-on-write tree, since cloning a Go map with millions of keys would
// stop the writes.
type store struct {
	mu     sync.RWMutex // requests read while the node applies entries
	values btree.Map[string, string]
}

// Apply applies committed entries in order. An error stops the node, because skipping an entry
// would make it differ from the others.
func (s *store) Apply(entries []engine.Entry, results []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range entries {
		var c command
		if err := json.Unmarshal(e.Data, &c); err != nil {
			return fmt.Errorf("entry %v is not a command: %w", e.ID, err)
		}
		data, err := json.Marshal(s.apply(c))
		if err != nil {
			return err
		}
		results[i].Data = data
	}
	return nil
}

func (s *store) apply(c command) answer {
	old, found := s.values.Get(c.Key)
	switch {
	case c.Op == "swap" && (!found || old != c.Old):
		return answer{Found: found, Value: old}
	case c.Op == "delete":
		s.values.Delete(c.Key)
	default:
		s.values.Set(c.Key, c.Value)
	}
	return answer{true, found, old}
}

func (s *store) get(key string) (value string, found bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.values.Get(key)
}

// Snapshot takes constant time, which matters because writes wait for it. The copy shares the nodes
// of the tree, and Apply copies a shared node before it changes it.
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock() // Copy also changes the original, to mark its nodes as shared
	defer s.mu.Unlock()
	values := s.values.Copy()
	return engine.SnapshotFunc(func(w io.Writer) error { return writePairs(w, values) }), nil
}

// writePairs writes a JSON array with key and value for each entry, while Apply goes on.
func writePairs(w io.Writer, values *btree.Map[string, string]) error {
	for key, value := range values.Scan {
		pair, err := json.Marshal([2]string{key, value})
		if err != nil {
			return err
		}
		if _, err := w.Write(pair); err != nil {
			return err
		}
	}
	return nil
}

// Restore replaces the tree with the output of writePairs.
func (s *store) Restore(r io.Reader) error {
	var values btree.Map[string, string]
	for d := json.NewDecoder(r); ; {
		var pair [2]string
		err := d.Decode(&pair)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("pair %d: %w", values.Len(), err)
		}
		// Load is fastest for ascending keys, but also takes the unsorted ones of older snapshots.
		values.Load(pair[0], pair[1])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}
