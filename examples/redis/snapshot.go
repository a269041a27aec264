package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/redcon"

	"github.com/millrace/millrace/engine"
)

// captured is a store at the moment of its snapshot.
type captured struct {
	clock   int64
	changes uint64
	keys    paged[entry[*item]]
}

// Snapshot copies neither keys nor values, since writes wait for it. The first change to a page of
// keys or to a collection copies that; see [paged] and [item].
func (s *store) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch++
	c := &captured{s.clock, s.changes, s.keys.entries.share()}
	return engine.SnapshotFunc(c.write), nil
}

// elementsMax limits the elements in one record of a snapshot. A longer collection has several.
const elementsMax = 1000

// write writes, in Redis's protocol, a record with the time and the number of changes, then for
// each key its type, name, deadline, version and elements, and an empty one at the end.
func (c *captured) write(w io.Writer) (err error) {
	out := appendCommand(nil, itoa(c.clock), strconv.FormatUint(c.changes, 10))
	flush := func(above int) {
		if err == nil && len(out) > above {
			_, err = w.Write(out)
			out = out[:0]
		}
	}
	for entry := range c.keys.all {
		i := entry.value
		for part := range slices.Chunk(elements(i.value), elementsMax) {
			out = appendCommand(out, append([]string{typeOf(i), entry.key, itoa(i.expires), version(i)}, part...)...)
			if flush(64 << 10); err != nil {
				return err
			}
		}
	}
	out = appendCommand(out, "")
	flush(0)
	return err
}

func elements(value any) (all []string) {
	switch value := value.(type) {
	case *hash:
		for entry := range value.entries.all {
			all = append(all, entry.key, entry.value)
		}
	case *set:
		for entry := range value.entries.all {
			all = append(all, entry.key)
		}
	case *sortedSet:
		for entry := range value.entries.all {
			all = append(all, entry.key, strconv.FormatFloat(entry.value, 'g', -1, 64))
		}
	case *list:
		return value.AppendToSlice(nil)
	case string:
		return []string{value}
	}
	return all
}

// Restore replaces the state with the output of [captured.write].
func (s *store) Restore(r io.Reader) error {
	fresh := newStore(s.group, s.groups)
	records := redcon.NewReader(io.MultiReader(r, strings.NewReader(""))) // never returns data together with io.EOF, which redcon would lose
	complete := false
	for n := 0; ; n++ {
		record, err := records.ReadCommand()
		if errors.Is(err, io.EOF) && complete {
			break
		}
		if complete = len(record.Args) == 1; err == nil && !complete {
			err = fresh.load(n, record.Args)
		}
		if err != nil {
			return fmt.Errorf("record %d: %w", n, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys, s.expires, s.clock, s.changes = fresh.keys, fresh.expires, fresh.clock, fresh.changes
	s.epoch = fresh.epoch
	return nil
}

var errRecord = errors.New("not a record of this program's snapshots")

// load loads record n of a snapshot.
func (s *store) load(n int, record [][]byte) (err error) {
	if n == 0 && len(record) == 2 {
		var err2 error
		s.clock, err = strconv.ParseInt(string(record[0]), 10, 64)
		s.changes, err2 = strconv.ParseUint(string(record[1]), 10, 64)
		return errors.Join(err, err2)
	}
	if n == 0 || len(record) < 5 {
		return errRecord
	}
	key := string(record[1])
	expires, err1 := strconv.ParseInt(string(record[2]), 10, 64)
	version, err2 := strconv.ParseUint(string(record[3]), 10, 64)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	i, found := s.keys.get(key)
	if found && typeOf(i) != string(record[0]) {
		return errRecord
	}
	if !found {
		i = &item{expires: expires, version: version}
		s.keys.put(key, i)
		if expires != 0 {
			s.expires.Set(deadline{expires, key})
		}
	}
	return i.extend(string(record[0]), record[4:])
}

// extend adds elements to a value that is being loaded.
func (i *item) extend(kind string, elements [][]byte) error {
	switch kind {
	case "string":
		i.value = string(elements[0])
	case "hash":
		h := loading[hash](i)
		for n := 0; n+1 < len(elements); n += 2 {
			h.put(string(elements[n]), string(elements[n+1]))
		}
	case "set":
		s := loading[set](i)
		for _, member := range elements {
			s.put(string(member), struct{}{})
		}
	case "zset":
		z := loading[sortedSet](i)
		for n := 0; n+1 < len(elements); n += 2 {
			score, err := strconv.ParseFloat(string(elements[n+1]), 64)
			if err != nil {
				return err
			}
			z.put(string(elements[n]), score)
		}
	case "list":
		l := loading[list](i)
		for _, value := range elements {
			l.PushBack(string(value))
		}
	default:
		return fmt.Errorf("%w: type %.100q", errRecord, kind)
	}
	return nil
}

func loading[T any](i *item) *T {
	if i.value == nil {
		i.value = new(T)
	}
	return i.value.(*T)
}
