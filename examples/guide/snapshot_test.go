package main

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/iotest"
)

// pieces records the size of the largest write.
type pieces struct {
	bytes.Buffer
	largest int
}

func (p *pieces) Write(b []byte) (int, error) {
	p.largest = max(p.largest, len(b))
	return p.Buffer.Write(b)
}

func TestSnapshotStreamsAndOldOnesLoad(t *testing.T) {
	for _, keys := range []int{0, 1, 100, 1000, 1001} {
		want := snapshot{}
		for i := range keys {
			want[fmt.Sprint(i)] = strings.Repeat("\xff", i%100*4)
		}
		var old, current pieces
		if err := gob.NewEncoder(&old).Encode(want); err != nil {
			t.Fatal(err)
		}
		if n, err := want.WriteTo(&current); err != nil || int(n) != current.Len() || current.largest > 32<<10 {
			t.Errorf("reported %d of %d bytes, up to %d at once: %v", n, current.Len(), current.largest, err)
		}
		if gob.NewDecoder(bytes.NewReader(current.Bytes())).Decode(new(snapshot)) == nil {
			t.Error("the earlier program would take the first part for the whole state")
		}
		if got, err := restoreAsReleased(bytes.NewReader(current.Bytes())); err != nil || !maps.Equal(got, want) {
			t.Errorf("the program of 0.12 restores %d of %d keys: %v", len(got), keys, err)
		}
		for _, data := range [][]byte{old.Bytes(), current.Bytes()} {
			s, damage := &store{values: map[string]string{"kept": "yes"}}, errors.New("damaged")
			if err := s.Restore(io.MultiReader(bytes.NewReader(data), iotest.ErrReader(damage))); !errors.Is(err, damage) || s.get("kept") == "" {
				t.Errorf("got %v, want the damage and an unchanged state", err)
			}
			for n := range min(len(data), 1000) {
				if s.Restore(bytes.NewReader(data[:n])) == nil {
					t.Fatalf("the first %d of %d bytes pass for a whole state", n, len(data))
				}
			}
			if err := s.Restore(bytes.NewReader(data)); err != nil || !maps.Equal(s.values, want) {
				t.Errorf("restored %d of %d keys: %v", len(s.values), keys, err)
			}
		}
	}
}

// restoreAsReleased reads a snapshot as the program of 0.12 does.
func restoreAsReleased(r *bytes.Reader) (values map[string]string, err error) {
	var parts int
	_, err = fmt.Fscanf(r, "\x80 %d keys;", &parts)
	for decoder := gob.NewDecoder(r); parts > 0 && err == nil; parts-- {
		err = decoder.Decode(&values)
	}
	return values, err
}

func TestReleasedSnapshotLoads(t *testing.T) {
	// The program of 0.12 wrote these bytes.
	const released = "\x80 3 keys;\x17\x7f\x04\x01\x01\bsnapshot\x01\xff\x80\x00\x01\f\x01\f\x00\x00\b\xff\x80\x00\x01\x01a\x011\b\xff\x80\x00\x01\x01b\x012\a\xff\x80\x00\x01\x01c\x00"
	s := new(store)
	if err := s.Restore(strings.NewReader(released)); err != nil || !maps.Equal(s.values, snapshot{"a": "1", "b": "2", "c": ""}) {
		t.Errorf("restored %q: %v", s.values, err)
	}
}

func TestSmallKeysShareParts(t *testing.T) {
	s := snapshot{}
	for i := range 10_000 {
		s[fmt.Sprint(i)] = "value"
	}
	var out pieces
	if _, err := s.WriteTo(&out); err != nil || out.largest < 8<<10 || out.largest > 32<<10 {
		t.Errorf("parts of up to %d bytes, want about 16 KiB: %v", out.largest, err)
	}
}
