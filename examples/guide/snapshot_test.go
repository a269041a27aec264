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
	for _, keys := range []int{0, 1, 100} {
		want := snapshot{}
		for i := range keys {
			want[fmt.Sprint(i)] = strings.Repeat("\xff", 10*i)
		}
		var old, current pieces
		if err := gob.NewEncoder(&old).Encode(want); err != nil {
			t.Fatal(err)
		}
		if n, err := want.WriteTo(&current); err != nil || int(n) != current.Len() || current.largest > 2000 {
			t.Errorf("reported %d of %d bytes, up to %d at once: %v", n, current.Len(), current.largest, err)
		}
		if gob.NewDecoder(bytes.NewReader(current.Bytes())).Decode(new(snapshot)) == nil {
			t.Error("the earlier program would take the first key for the whole state")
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
