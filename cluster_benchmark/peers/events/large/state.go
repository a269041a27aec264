package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/tidwall/btree"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

// A command is a key, its value, and one of the operations.
const (
	keyBytes  = 20
	pairBytes = keyBytes + 100

	opSet  byte = 's'
	opSwap byte = 'w' // also returns the old value
)

func appendPair(b []byte, key int) []byte {
	b = fmt.Appendf(b, "user/%015d", key)
	for range 5 {
		b = append(binary.LittleEndian.AppendUint64(b, rand.Uint64()), `,"count":100`...)
	}
	return b
}

// state is a state machine that can be filled and checked.
type state interface {
	engine.StateMachine
	io.Closer
	// generate writes a snapshot with a number of keys.
	generate(w io.Writer, keys int) error
	// count returns the number of applied writes, which is part of the state.
	count() (uint64, error)
	// dump writes the same bytes for equal states.
	dump(w io.Writer) error
}

// tree is a state in memory like that of examples/kv, but with binary commands and snapshots.
type tree struct {
	mu     sync.Mutex // the driver's calls read while the node applies
	values btree.Map[string, string]
	writes uint64
}

func (t *tree) Apply(entries []engine.Entry, results []engine.Result) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, entry := range entries {
		pair := string(entry.Data[:pairBytes])
		old, _ := t.values.Set(pair[:keyBytes], pair[keyBytes:])
		if entry.Data[pairBytes] == opSwap {
			results[i].Data = []byte(old)
		}
	}
	t.writes += uint64(len(entries))
	return nil
}

// Snapshot returns another tree, which only the snapshot's writer uses.
func (t *tree) Snapshot() (engine.SnapshotSource, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &tree{values: *t.values.Copy(), writes: t.writes}, nil
}

// WriteTo writes the number of writes, and then the pairs.
func (t *tree) WriteTo(w io.Writer) (int64, error) {
	out := bufio.NewWriterSize(w, 64<<10) // keeps its first error
	out.Write(binary.BigEndian.AppendUint64(nil, t.writes))
	for key, value := range t.values.Scan {
		out.WriteString(key)
		out.WriteString(value)
	}
	if err := out.Flush(); err != nil {
		return 0, err
	}
	return 8 + int64(t.values.Len())*pairBytes, nil
}

func (t *tree) Restore(r io.Reader) error {
	var loaded tree
	in, buffer := bufio.NewReaderSize(r, 64<<10), make([]byte, pairBytes)
	if err := binary.Read(in, binary.BigEndian, &loaded.writes); err != nil {
		return err
	}
	for {
		if _, err := io.ReadFull(in, buffer); err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		pair := string(buffer)
		loaded.values.Load(pair[:keyBytes], pair[keyBytes:])
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.values, t.writes = loaded.values, loaded.writes
	return nil
}

func (*tree) Close() error { return nil }

func (*tree) generate(w io.Writer, keys int) error {
	out := bufio.NewWriterSize(w, 64<<10)
	out.Write(binary.BigEndian.AppendUint64(nil, 0))
	for key := range keys {
		out.Write(appendPair(out.AvailableBuffer(), key))
	}
	return out.Flush()
}

func (t *tree) count() (uint64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writes, nil
}

func (t *tree) dump(w io.Writer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, err := t.WriteTo(w)
	return err
}

// database is a state in pebble.
type database struct{ *pebblestate.Store }

var _ engine.SizeEstimator = database{}

// writesKey holds the number of writes. Each batch sets it, so reading it rarely needs a table.
const writesKey = "writes"

func readWrites(v *pebblestate.View) uint64 {
	value, _ := v.Get([]byte(writesKey))
	writes, _ := binary.Uvarint(value)
	return writes
}

func (d database) Apply(entries []engine.Entry, results []engine.Result) error {
	return d.Update(entries[len(entries)-1].ID, func(b *pebblestate.Batch) error {
		b.Set([]byte(writesKey), binary.AppendUvarint(nil, readWrites(&b.View)+uint64(len(entries))))
		for i, entry := range entries {
			key := entry.Data[:keyBytes]
			if entry.Data[pairBytes] == opSwap {
				var found bool
				if results[i].Data, found = b.Get(key); !found {
					return errors.New("the database has lost key " + string(key))
				}
			}
			b.Set(key, entry.Data[keyBytes:pairBytes])
		}
		return nil
	})
}

func (d database) StartSync() (func() (engine.LogID, error), error) { return d.StartFlush() }

func (database) generate(w io.Writer, keys int) error {
	out := pebblestate.NewWriter(w)
	var pair []byte
	for key := range keys {
		pair = appendPair(pair[:0], key)
		if err := out.Add(pair[:keyBytes], pair[keyBytes:]); err != nil {
			return err
		}
	}
	return out.Close()
}

func (d database) count() (writes uint64, err error) {
	err = d.Read(func(v *pebblestate.View) error {
		writes = readWrites(v)
		return nil
	})
	return writes, err
}

func (d database) dump(w io.Writer) error {
	return d.Read(func(v *pebblestate.View) error {
		out := bufio.NewWriterSize(w, 64<<10)
		for key, value := range v.Ascend(nil, nil) {
			out.Write(key)
			out.Write(value)
		}
		return out.Flush()
	})
}
