package blocks

const size = 1024

// plainBlocks is the number of full blocks before the last one that are not packed, because most
// lookups go there.
const plainBlocks = 2

// List grows at its end and shrinks at both ends. It never copies its elements, so that no append
// pays for doubling a long list; only the first block grows like a slice, to keep short lists
// small. Elements without pointers are compressed when they are no longer near the end: fields that
// increase by about the same amount each time then need almost no memory. The zero List is empty.
//
// A List is not safe for concurrent use, not even for reading, because reads change its cache of
// unpacked blocks.
type List[T any] struct {
	blocks []block[T] // Invariant: all but the last are full; the last one is not packed
	skip   int        // removed elements at the start of the first block; less than size
	n      int

	packs  packs
	thawed [2]thawed[T] // cache of unpacked blocks, newest first
	loose  int          // number of the block that Set has unpacked, plus 1; 0 for none
}

type block[T any] struct {
	plain  []T
	packed []byte
	first  T
}

func (b *block[T]) head() *T {
	if b.plain == nil {
		return &b.first
	}
	return &b.plain[0]
}

type thawed[T any] struct {
	number int
	plain  []T
}

// Len returns the number of elements.
func (l *List[T]) Len() int { return l.n }

// At returns the element at a position. It must not be changed (see Set), and is valid until the
// next Push.
func (l *List[T]) At(i int) *T {
	at := uint(i + l.skip)
	if b := &l.blocks[at/size]; b.plain != nil {
		return &b.plain[at%size]
	}
	return &l.thaw(int(at / size))[at%size]
}

// Set replaces the element at a position.
func (l *List[T]) Set(i int, v T) {
	i += l.skip
	number := i / size
	if b := &l.blocks[number]; b.plain == nil {
		l.tighten() // later calls usually change elements close by
		*b = block[T]{plain: l.thaw(number)}
		l.thawed, l.loose = [2]thawed[T]{}, number+1
	}
	l.blocks[number].plain[i%size] = v
}

// tighten packs the block that Set has unpacked.
func (l *List[T]) tighten() {
	if l.loose > 0 {
		l.pack(l.loose - 1)
		l.loose = 0
	}
}

// thaw returns the elements of a packed block.
func (l *List[T]) thaw(number int) []T {
	if t := &l.thawed[0]; t.number == number && t.plain != nil {
		return t.plain
	}
	if l.thawed[0], l.thawed[1] = l.thawed[1], l.thawed[0]; l.thawed[0].number != number || l.thawed[0].plain == nil {
		l.thawed[0] = thawed[T]{number, unpack[T](l.blocks[number].packed)} // a new slice, because callers may still use the old one
	}
	return l.thawed[0].plain
}

func (l *List[T]) pack(number int) {
	b := &l.blocks[number]
	if l.packs == packsUnknown {
		l.packs = packsOf[T]()
	}
	if l.packs == packsYes && b.plain != nil {
		*b = block[T]{packed: pack(b.plain), first: b.plain[0]}
	}
}

// Push adds an element at the end.
func (l *List[T]) Push(v T) {
	last := len(l.blocks) - 1
	switch {
	case last < 0:
		l.blocks, last = append(l.blocks, block[T]{}), 0
	case len(l.blocks[last].plain) == size:
		if last >= plainBlocks {
			l.pack(last - plainBlocks)
		}
		l.blocks, last = append(l.blocks, block[T]{plain: make([]T, 0, size)}), last+1
	}
	b := &l.blocks[last]
	b.plain = append(b.plain, v)
	l.n++
}

// DropFirst removes the first n elements.
func (l *List[T]) DropFirst(n int) {
	from := l.skip
	l.n, l.skip = l.n-n, l.skip+n
	if l.skip >= size {
		l.tighten()
		l.thawed = [2]thawed[T]{} // the numbers of the blocks change
	}
	for l.skip >= size {
		l.blocks[0] = block[T]{}
		l.blocks, l.skip, from = l.blocks[1:], l.skip-size, 0
	}
	if l.skip > from && l.blocks[0].plain != nil {
		clear(l.blocks[0].plain[from:l.skip])
	}
}

// Cut removes all but the first n elements.
func (l *List[T]) Cut(n int) {
	l.n = n
	end := l.skip + n
	keep := (end + size - 1) / size
	if l.loose >= keep {
		l.loose = 0 // it is removed, or is now the last block
	}
	if keep > 0 && l.blocks[keep-1].plain == nil {
		l.blocks[keep-1] = block[T]{plain: l.thaw(keep - 1)}
	}
	l.thawed = [2]thawed[T]{}
	clear(l.blocks[keep:])
	l.blocks = l.blocks[:keep]
	if keep > 0 {
		last := l.blocks[keep-1].plain
		end -= (keep - 1) * size
		clear(last[end:])
		l.blocks[keep-1].plain = last[:end]
	}
}

// FindLast returns the position of the last element for which is returns true, or -1. is must be
// true for all elements up to some position and false after it. FindLast searches near the end
// first, then by binary search. It unpacks at most one block.
func (l *List[T]) FindLast(is func(*T) bool) int {
	if l.n == 0 {
		return -1
	}
	// The first block is not asked, since its head may have been removed.
	number := len(l.blocks) - 1
	if number > 0 && !is(l.blocks[number].head()) {
		number = 1 + lastThat(l.blocks[1:number], func(b *block[T]) bool { return is(b.head()) })
	}
	plain := l.blocks[number].plain
	if plain == nil {
		plain = l.thaw(number)
	}
	if number == 0 {
		return lastThat(plain[l.skip:], is)
	}
	return number*size - l.skip + lastThat(plain, is)
}

// lastThat is [List.FindLast] for a slice.
func lastThat[T any](s []T, is func(*T) bool) int {
	lo, hi := -1, len(s) // is(lo) is true, is(hi) is false
	for step := 1; step <= len(s); step *= 2 {
		if is(&s[len(s)-step]) {
			lo = len(s) - step
			break
		}
		hi = len(s) - step
	}
	for hi-lo > 1 {
		if mid := lo + (hi-lo)/2; is(&s[mid]) {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}
