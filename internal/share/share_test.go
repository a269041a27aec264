package share

import (
	"math/rand/v2"
	"sync"
	"testing"
)

const limitBytes = 64 << 20

// fill adds items to a queue, as long as the group may hold them, and returns the bytes that it
// then holds.
func fill(parts ...*Part) (held []int) {
	const item = 1000
	held = make([]int, len(parts))
	for more := true; more; {
		more = false
		for i, p := range parts {
			if held[i] > 0 && held[i]+item > p.Max(0) {
				continue
			}
			p.Add(item)
			held[i] += item
			more = true
		}
	}
	return held
}

// Busy groups get equal parts and leave as much free, so a newcomer has room at once.
func TestGroupsGetEqualParts(t *testing.T) {
	t.Parallel()
	for _, busy := range []int{1, 2, 3, 9} {
		l := NewLimit(limitBytes)
		parts := make([]*Part, busy)
		for i := range parts {
			parts[i] = l.Part()
		}
		want := limitBytes / (busy + 1)
		for i, got := range fill(parts...) {
			if got < want-2*stepMax || got > want+2*stepMax {
				t.Errorf("group %d of %d holds %d bytes, want about %d", i+1, busy, got, want)
			}
		}
		if got := fill(l.Part())[0]; got < want/2-stepMax {
			t.Errorf("a newcomer beside %d busy groups holds %d bytes, want about %d", busy, got, want/2)
		}
	}
}

// A thousand groups hold little more than the limit, and each of them something.
func TestManyGroups(t *testing.T) {
	t.Parallel()
	l, all := NewLimit(limitBytes), 0
	for range 1000 {
		held := fill(l.Part())[0]
		if all += held; held == 0 {
			t.Fatal("a group holds nothing")
		}
	}
	if all > limitBytes+1000*stepMax {
		t.Errorf("the groups hold %d bytes, want at most %d and a step each", all, limitBytes)
	}
}

// Whatever the order of changes from several goroutines, nothing is held in the end.
func TestEverythingIsGivenBack(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{1, 16 << 10, limitBytes} {
		l := NewLimit(limit)
		var changes sync.WaitGroup
		for range 3 {
			p := l.Part()
			for seed := range uint64(4) {
				changes.Go(func() {
					r, held := rand.New(rand.NewPCG(seed, 0)), 0
					for range 10_000 {
						add := r.IntN(1 << 20)
						if held > 0 && r.IntN(2) == 0 {
							add = -r.IntN(held + 1)
						}
						p.Add(add)
						held += add
					}
					p.Add(-held)
				})
			}
		}
		changes.Wait()
		if held := l.Held(); held != 0 {
			t.Errorf("with a limit of %d bytes, %d remain", limit, held)
		}
	}
}

func TestWithoutALimitThatIsShared(t *testing.T) {
	t.Parallel()
	var l *Limit
	p := l.Part()
	p.Add(100)
	if got := p.Max(7); got != 7 {
		t.Errorf("a group alone may hold %d bytes, want the whole limit, 7", got)
	}
}
