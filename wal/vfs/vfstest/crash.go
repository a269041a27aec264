package vfstest

import (
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/wal/vfs"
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
	// DestroyPage is the probability that a page of [vfs.PageBytes] that was being written loses all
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

// Survivor implements [vfs.PowerCut]. The result depends only on the files and on c.
func (c Crash) Survivor(root *vfs.MemNode) *vfs.MemNode {
	s := crasher{c: c, r: rand.New(rand.NewPCG(c.Seed, 2)), done: map[*vfs.MemNode]*vfs.MemNode{}}
	return s.node(root)
}

type crasher struct {
	c Crash
	r *rand.Rand
	// done has the copies of files, which can have two names if a rename was partly lost.
	done map[*vfs.MemNode]*vfs.MemNode
}

func (s *crasher) node(n *vfs.MemNode) *vfs.MemNode {
	if out, ok := s.done[n]; ok {
		return out
	}
	var out *vfs.MemNode
	if n.Dir {
		out = vfs.NewMemDir()
		s.done[n] = out
		s.names(n, out)
	} else {
		out = s.file(n)
		s.done[n] = out
	}
	return out
}

// names picks, for each name in sorted order, either the current or the last synced version.
func (s *crasher) names(n, out *vfs.MemNode) {
	all := make([]string, 0, len(n.Names)+len(n.DiskNames))
	for name := range n.Names {
		all = append(all, name)
	}
	for name := range n.DiskNames {
		if _, ok := n.Names[name]; !ok {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	for _, name := range all {
		child := n.DiskNames[name]
		if n.Names[name] != child && s.r.Float64() < s.c.KeepName {
			child = n.Names[name]
		}
		if child != nil {
			survivor := s.node(child)
			out.Names[name], out.DiskNames[name] = survivor, survivor
		}
	}
}

// file decides about each block. The size is the synced one, the current one, or at a block
// boundary between them.
func (s *crasher) file(n *vfs.MemNode) *vfs.MemNode {
	data := slices.Clone(n.Disk)
	if len(n.Data) != len(n.Disk) && len(n.Dirty) > 0 {
		size := s.size(len(n.Disk), len(n.Data))
		data = append(data, make([]byte, max(size-len(data), 0))...)[:size]
	}
	blocks := make([]int64, 0, len(n.Dirty))
	for b := range n.Dirty {
		if _, failed := n.Failed[b]; !failed {
			blocks = append(blocks, b)
		}
	}
	slices.Sort(blocks)
	for _, b := range blocks {
		from, to := int(b*vfs.BlockBytes), int((b+1)*vfs.BlockBytes)
		s.block(n, data, from, min(to, len(data)))
	}
	if s.c.DestroyPage > 0 {
		s.destroyPages(data, blocks)
	}
	return &vfs.MemNode{Data: data, Disk: slices.Clone(data), Dirty: map[int64]struct{}{}}
}

// destroyPages decides about each page that has one of the blocks, which are sorted.
func (s *crasher) destroyPages(data []byte, blocks []int64) {
	previous := -1
	for _, b := range blocks {
		from := int(b*vfs.BlockBytes) / vfs.PageBytes * vfs.PageBytes
		if from == previous || from >= len(data) {
			continue
		}
		previous = from
		if s.r.Float64() >= s.c.DestroyPage {
			continue
		}
		page := data[from:min(from+vfs.PageBytes, len(data))]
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
	if between := (low/vfs.BlockBytes + 1) * vfs.BlockBytes; between < high && s.c.KeepBlock > 0 && s.r.IntN(2) == 0 {
		return between + s.r.IntN((high-between)/vfs.BlockBytes+1)*vfs.BlockBytes
	}
	return disk
}

func (s *crasher) block(n *vfs.MemNode, data []byte, from, to int) {
	keep := s.r.Float64() < s.c.KeepBlock
	torn := s.r.Float64() < s.c.TornBlock
	garbage := s.r.Float64() < s.c.Garbage
	cut := s.r.IntN(vfs.BlockBytes)
	if from >= to {
		return
	}
	if keep {
		if torn {
			to = min(to, from+cut)
		}
		if end := min(to, len(n.Data)); end > from {
			copy(data[from:end], n.Data[from:end])
		}
		return
	}
	if garbage && from >= len(n.Disk) {
		s.scramble(data[from:to])
	}
}
