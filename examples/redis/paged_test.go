package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestSharedPagesNeverChange(t *testing.T) {
	var p, captured paged[int]
	var want, wantCaptured []int
	random := rand.New(rand.NewPCG(1, 2))
	for _, length := range []int{1, pageLength, pageLength + 1, 3*pageLength + 5, 3*pageLength + 2, pageLength, pageLength - 1, 0, 7} {
		for len(want) < length {
			want = append(want, random.Int())
			p.push(want[len(want)-1])
		}
		for len(want) > length {
			want = want[:len(want)-1]
			p.dropLast()
		}
		for range min(length, 5) {
			i := random.IntN(length)
			want[i]++
			p.set(i, p.at(i)+1)
		}
		if !slices.Equal(slices.Collect(p.all), want) || !slices.Equal(slices.Collect(captured.all), wantCaptured) {
			t.Fatalf("at length %d, the sequence or its earlier copy is wrong", length)
		}
		captured, wantCaptured = p.share(), slices.Clone(want)
	}
}

func TestSnapshotSharesKeysAndKeepsItsFormat(t *testing.T) {
	released := strings.ReplaceAll("*2 $1 5 $1 2 *5 $6 string $1 k $1 0 $1 1 $1 v *6 $4 hash $1 h $1 0 $1 2 $1 f $1 w *1 $0  ", " ", "\r\n")
	s := newStore(0, 1)
	if err := s.Restore(strings.NewReader(released)); err != nil {
		t.Fatal(err)
	}
	source, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}

	// A change that bypasses copy-on-write shows in the snapshot only if that shares the page.
	first := &s.keys.entries.pages[0].elements[0]
	first.key = "shared"
	var changed strings.Builder
	if _, err := source.WriteTo(&changed); err != nil || !strings.Contains(changed.String(), "shared") {
		t.Errorf("Snapshot has copied the keys, or failed: %v", err)
	}
	first.key = "k"

	s.remove("k")
	var written strings.Builder
	if _, err := source.WriteTo(&written); err != nil || written.String() != released {
		t.Errorf("wrote %q, %v; want %q", &written, err, released)
	}
}
