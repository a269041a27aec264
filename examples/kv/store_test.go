package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

// applyAll applies commands in one batch, as the node does, and returns the answers.
func (s *store) applyAll(t *testing.T, commands ...command) []answer {
	t.Helper()
	entries, results, answers := make([]engine.Entry, len(commands)), make([]engine.Result, len(commands)), make([]answer, len(commands))
	for i, c := range commands {
		data, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		entries[i].Data = data
	}
	if err := s.Apply(entries, results); err != nil {
		t.Fatal(err)
	}
	for i, r := range results {
		if err := json.Unmarshal(r.Data, &answers[i]); err != nil {
			t.Fatal(err)
		}
	}
	return answers
}

func (s *store) all() map[string]string { return maps.Collect(s.values.Scan) }

func TestCommands(t *testing.T) {
	s := new(store)
	for i, c := range []struct {
		command command
		want    answer
	}{
		{command{Op: "swap", Key: "k", Old: "", Value: "1"}, answer{}}, // a missing value is not an empty one
		{command{Op: "put", Key: "k", Value: "1"}, answer{Done: true}},
		{command{Op: "swap", Key: "k", Old: "2", Value: "3"}, answer{Found: true, Value: "1"}},
		{command{Op: "swap", Key: "k", Old: "1", Value: ""}, answer{true, true, "1"}},
		{command{Op: "swap", Key: "k", Old: "", Value: "4"}, answer{true, true, ""}},
		{command{Op: "delete", Key: "k"}, answer{true, true, "4"}},
		{command{Op: "delete", Key: "k"}, answer{Done: true}},
	} {
		if got := s.applyAll(t, c.command)[0]; got != c.want {
			t.Errorf("command %d, %+v: %+v, want %+v", i, c.command, got, c.want)
		}
	}
	if err := s.Apply([]engine.Entry{{Data: []byte("{")}}, make([]engine.Result, 1)); err == nil {
		t.Error("an invalid entry is skipped")
	}
}

// TestSnapshot: a snapshot contains the map as it was captured, even if commands are applied while
// it is written.
func TestSnapshot(t *testing.T) {
	s := new(store)
	s.applyAll(t, command{Op: "put", Key: "a", Value: "1"}, command{Op: "put", Key: "b\n\"", Value: "ü\x00"})
	want := s.all()
	source, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	s.applyAll(t, command{Op: "put", Key: "a", Value: "2"}, command{Op: "delete", Key: "b\n\""})
	var file bytes.Buffer
	if n, err := source.WriteTo(&file); err != nil || n != int64(file.Len()) {
		t.Fatalf("%d bytes written, %v; want %d", n, err, file.Len())
	}
	bytes := file.String()
	if err := s.Restore(&file); err != nil || !maps.Equal(s.all(), want) {
		t.Errorf("restored %q, %v; want %q", s.all(), err, want)
	}
	if err := s.Restore(strings.NewReader(bytes[:len(bytes)-1])); err == nil {
		t.Error("an incomplete snapshot is restored")
	}
	full := errors.New("disk full")
	if _, err := source.WriteTo(failing{full}); !errors.Is(err, full) {
		t.Errorf("written to a full disk: %v", err)
	}
	if err := source.Close(); err != nil {
		t.Error(err)
	}
}

// Releases up to 0.12 write the same pairs, but in any order.
func TestSnapshotKeepsItsFormat(t *testing.T) {
	const keys, pair = 1000, `["%03d","\u003cü\n"]`
	var unsorted, sorted, written bytes.Buffer
	for i := range keys {
		fmt.Fprintf(&unsorted, pair, i*377%keys)
		fmt.Fprintf(&sorted, pair, i)
	}
	s := new(store)
	if err := s.Restore(&unsorted); err != nil {
		t.Fatal(err)
	}
	source, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	for key := range s.all() {
		if got := s.apply(command{Op: "delete", Key: key}); got.Value != "<ü\n" {
			t.Fatalf("key %s: %+v", key, got)
		}
	}
	if _, err := source.WriteTo(&written); err != nil || written.String() != sorted.String() {
		t.Errorf("wrote %.60q, %v; want %.60q", &written, err, &sorted)
	}
}

func TestSnapshotCopiesNoKeys(t *testing.T) {
	s := new(store)
	for i := range 20_000 {
		s.apply(command{Op: "put", Key: fmt.Sprint(i)})
	}
	if n := testing.AllocsPerRun(100, func() { s.Snapshot() }); n > 3 {
		t.Errorf("%v allocations, want only the handle of the tree", n)
	}
}

type failing struct{ err error }

func (f failing) Write([]byte) (int, error) { return 0, f.err }
