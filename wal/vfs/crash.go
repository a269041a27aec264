package vfs

import (
	"math/rand/v2"
	"slices"
)

// Crash describes how a simulated power failure treats data that was not synced. Probabilities
// apply to each block and each name separately.
type Crash struct {
	Seed uint64
	// KeepBlock is the probability that a block written since the last sync reached the disk.
	KeepBlock float64
	// TornBlock is the probability that only a first part of such a block did.
	TornBlock float64
	// KeepName is the probability that a name created, changed or removed since the last directory
	// sync reached the disk in that form.
	KeepName float64
	// Garbage is the probability that a lost block beyond the old end of its file contains random
	// data instead of zeros.
	Garbage float64
	// DestroyPage is the probability that a page of [PageBytes] that was being written loses all
	// its content, even the bytes that were durable. It then holds zeros, or random data with the
	// probability Garbage. Disks without protection against power loss may do that. [RandomCrash]
	// leaves it at 0.
	DestroyPage float64
}

// LoseAll loses all data that was not synced.
func LoseAll() Crash { return Crash{} }

// KeepAll loses nothing, like a killed process.
func KeepAll() Crash { return Crash{KeepBlock: 1, KeepName: 1} }

// RandomCrash derives the probabilities from a seed. They are often 0 or 1.
func RandomCrash(seed uint64) Crash {
	r := rand.New(rand.NewPCG(seed, 1))
	c := Crash{Seed: seed, TornBlock: r.Float64() * 0.5, Garbage: r.Float64() * 0.5}
	draw := func() float64 {
		switch p := r.Float64(); {
		case p < 0.25:
			return 0
		case p < 0.5:
			return 1
		}
		return r.Float64()
	}
	c.KeepBlock, c.KeepName = draw(), draw()
	return c
}

// Crash returns a copy of the file system as a power failure could leave it now. m is not changed.
// The result depends only on the state of m and on c.
func (m *Mem) Crash(c Crash) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.volatile {
		return NewVolatile()
	}
	s := crasher{c: c, r: rand.New(rand.NewPCG(c.Seed, 2)), done: map[*memNode]*memNode{}}
	return &Mem{root: s.node(m.root), locks: map[string]bool{}}
}

type crasher struct {
	c Crash
	r *rand.Rand
	// done has the copies of files, which can have two names if a rename was partly lost.
	done map[*memNode]*memNode
}

func (s *crasher) node(n *memNode) *memNode {
	if out, ok := s.done[n]; ok {
		return out
	}
	var out *memNode
	if n.dir {
		out = newMemDir()
		s.done[n] = out
		s.names(n, out)
	} else {
		out = s.file(n)
		s.done[n] = out
	}
	return out
}

// names picks, for each name in sorted order, either the current or the last synced version.
func (s *crasher) names(n, out *memNode) {
	all := make([]string, 0, len(n.names)+len(n.diskName))
	for name := range n.names {
		all = append(all, name)
	}
	for name := range n.diskName {
		if _, ok := n.names[name]; !ok {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	for _, name := range all {
		child := n.diskName[name]
		if n.names[name] != child && s.r.Float64() < s.c.KeepName {
			child = n.names[name]
		}
		if child != nil {
			survivor := s.node(child)
			out.names[name], out.diskName[name] = survivor, survivor
		}
	}
}

// file decides about each block. The size is the synced one, the current one, or at a block
// boundary between them.
func (s *crasher) file(n *memNode) *memNode {
	data := slices.Clone(n.disk)
	if len(n.data) != len(n.disk) && len(n.dirty) > 0 {
		data = resize(data, s.size(len(n.disk), len(n.data)))
	}
	blocks := make([]int64, 0, len(n.dirty))
	for b := range n.dirty {
		if _, failed := n.failed[b]; !failed {
			blocks = append(blocks, b)
		}
	}
	slices.Sort(blocks)
	for _, b := range blocks {
		from, to := int(b*BlockBytes), int((b+1)*BlockBytes)
		s.block(n, data, from, min(to, len(data)))
	}
	if s.c.DestroyPage > 0 {
		s.destroyPages(data, blocks)
	}
	return &memNode{data: data, disk: slices.Clone(data), dirty: map[int64]struct{}{}}
}

// destroyPages decides about each page that has one of the blocks, which are sorted.
func (s *crasher) destroyPages(data []byte, blocks []int64) {
	previous := -1
	for _, b := range blocks {
		from := int(b*BlockBytes) / PageBytes * PageBytes
		if from == previous || from >= len(data) {
			continue
		}
		previous = from
		if s.r.Float64() >= s.c.DestroyPage {
			continue
		}
		page := data[from:min(from+PageBytes, len(data))]
		clear(page)
		if s.r.Float64() < s.c.Garbage {
			s.scramble(page)
		}
	}
}

func (s *crasher) scramble(b []byte) {
	for i := range b {
		b[i] = byte(s.r.Uint32())
	}
}

func (s *crasher) size(disk, seen int) int {
	if s.r.Float64() < s.c.KeepBlock {
		return seen
	}
	low, high := min(disk, seen), max(disk, seen)
	if between := (low/BlockBytes + 1) * BlockBytes; between < high && s.c.KeepBlock > 0 && s.r.IntN(2) == 0 {
		return between + s.r.IntN((high-between)/BlockBytes+1)*BlockBytes
	}
	return disk
}

func (s *crasher) block(n *memNode, data []byte, from, to int) {
	keep := s.r.Float64() < s.c.KeepBlock
	torn := s.r.Float64() < s.c.TornBlock
	garbage := s.r.Float64() < s.c.Garbage
	cut := s.r.IntN(BlockBytes)
	if from >= to {
		return
	}
	if keep {
		if torn {
			to = min(to, from+cut)
		}
		if end := min(to, len(n.data)); end > from {
			copy(data[from:end], n.data[from:end])
		}
		return
	}
	if garbage && from >= len(n.disk) {
		s.scramble(data[from:to])
	}
}
