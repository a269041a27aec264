package safety

import (
	"slices"
)

// span is the half-open range of serials [from, to).
type span struct{ from, to uint64 }

// Serials is a set of serial numbers. It stores ranges, so it stays small if it is nearly full or
// nearly empty.
type Serials struct {
	// Invariant: the ranges are ascending, non-empty and not adjacent. The last range is stored
	// inline, so that adding the next serial follows no pointer. With thousands of clients, that
	// would cost a cache miss per write.
	earlier []span
	last    span // empty only if the set is empty
}

// spans returns all ranges. The caller must not change them.
func (s *Serials) spans() []span {
	if s.last.from == s.last.to {
		return nil
	}
	return append(slices.Clip(s.earlier), s.last)
}

// pairs returns the ranges for an encoding.
func (s *Serials) pairs() (all [][2]uint64) {
	for _, v := range s.spans() {
		all = append(all, [2]uint64{v.from, v.to})
	}
	return all
}

// serialsOf is the inverse of [Serials.pairs].
func serialsOf(pairs [][2]uint64) (s Serials) {
	for _, p := range pairs {
		s.push(span{p[0], p[1]})
	}
	return s
}

// push appends a range above all others.
func (s *Serials) push(v span) {
	if s.last.from < s.last.to {
		s.earlier = append(s.earlier, s.last)
	}
	s.last = v
}

// Add adds a serial and reports whether it was new. In ascending order that costs one comparison.
func (s *Serials) Add(serial uint64) bool {
	switch {
	case serial == s.last.to:
		s.last.to++
	case serial > s.last.to:
		s.push(span{serial, serial + 1})
	case serial >= s.last.from:
		return false
	default:
		return s.insert(serial)
	}
	return true
}

// insert adds a serial below the last range.
func (s *Serials) insert(serial uint64) bool {
	i := s.search(serial)
	right := s.at(i)
	if right.from <= serial {
		return false
	}
	joinsLeft := i > 0 && s.earlier[i-1].to == serial
	joinsRight := right.from == serial+1
	switch {
	case joinsLeft && joinsRight:
		right.from = s.earlier[i-1].from
		s.earlier = slices.Delete(s.earlier, i-1, i)
	case joinsLeft:
		s.earlier[i-1].to++
	case joinsRight:
		right.from--
	default:
		s.earlier = slices.Insert(s.earlier, i, span{serial, serial + 1})
	}
	return true
}

func (s *Serials) at(i int) *span {
	if i == len(s.earlier) {
		return &s.last
	}
	return &s.earlier[i]
}

// search returns the first span that ends above serial, or else the last one.
func (s *Serials) search(serial uint64) int {
	i, _ := slices.BinarySearchFunc(s.earlier, serial, func(v span, serial uint64) int {
		if v.to <= serial {
			return -1
		}
		return 1
	})
	return i
}

// Has reports whether a serial is in the set.
func (s *Serials) Has(serial uint64) bool {
	v := s.at(s.search(serial))
	return v.from <= serial && serial < v.to
}

// Len returns the number of serials.
func (s *Serials) Len() uint64 {
	n := s.last.to - s.last.from
	for _, v := range s.earlier {
		n += v.to - v.from
	}
	return n
}

// gaps returns the serials below end that are missing from the set, and the serials at or above end
// that are in it.
func (s *Serials) gaps(end uint64) (missing, beyond []span) {
	next := uint64(0)
	for _, v := range s.spans() {
		if v.from > next && next < end {
			missing = append(missing, span{next, min(v.from, end)})
		}
		if v.to > end {
			beyond = append(beyond, span{max(v.from, end), v.to})
		}
		next = v.to
	}
	if next < end {
		missing = append(missing, span{next, end})
	}
	return missing, beyond
}
