package blocks

import (
	"math/rand/v2"
	"testing"
)

// TestListIsASlice: a list behaves like a slice, however it grows and shrinks.
func TestListIsASlice(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var l List[int]
	var want []int
	for step := range 20000 {
		switch n := rng.IntN(len(want) + 1); rng.IntN(40) {
		case 0:
			l.DropFirst(n)
			want = want[n:]
		case 1:
			l.Cut(n)
			want = want[:n]
		default:
			for range rng.IntN(200) {
				l.Push(step)
				want = append(want, step)
			}
		}
		if l.Len() != len(want) {
			t.Fatalf("step %d: %d elements, want %d", step, l.Len(), len(want))
		}
		if len(want) == 0 {
			continue
		}
		i := rng.IntN(len(want))
		if got := *l.At(i); got != want[i] {
			t.Fatalf("step %d: element %d is %d, want %d", step, i, got, want[i])
		}
		last := l.FindLast(func(v *int) bool { return *v <= want[i] })
		if want[last] != want[i] || last+1 < len(want) && want[last+1] == want[i] {
			t.Fatalf("step %d: the last element up to %d is found at %d of %d", step, want[i], last, len(want))
		}
	}
	if i := l.FindLast(func(*int) bool { return false }); i != -1 {
		t.Fatalf("an element that is not there is found at %d", i)
	}
}

// TestListAcrossBlocks: every element is found across blocks, after cuts at and around their
// bounds, and no empty block is left.
func TestListAcrossBlocks(t *testing.T) {
	var l List[int]
	for _, cut := range []int{3 * size, 2*size + 1, 2 * size, 2*size - 1, 1, 0} {
		for l.Len() < 3*size+7 {
			l.Push(10 * l.Len())
		}
		for i := range l.Len() {
			for _, v := range []int{10 * i, 10*i + 9} {
				if got := l.FindLast(func(e *int) bool { return *e <= v }); got != i {
					t.Fatalf("%d is found at %d, want %d", v, got, i)
				}
			}
		}
		l.Cut(cut)
		if want := (cut + size - 1) / size; len(l.blocks) != want {
			t.Fatalf("%d blocks after a cut to %d elements, want %d", len(l.blocks), cut, want)
		}
	}
}

// TestListLetsGo: removed elements are no longer referenced.
func TestListLetsGo(t *testing.T) {
	var l List[*int]
	for range 3 * size {
		l.Push(new(int))
	}
	l.DropFirst(size + 10)
	l.Cut(size)
	held := 0
	for _, b := range l.blocks {
		for _, p := range b.plain[:cap(b.plain)] {
			if p != nil {
				held++
			}
		}
	}
	if held != size {
		t.Fatalf("the blocks refer to %d elements, want %d", held, size)
	}
}
