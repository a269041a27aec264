package vfs

import (
	"fmt"
	"io"
	"io/fs"
)

// Flip flips the bits of mask in one byte of a file, both in its current and in its durable
// content. The error wraps [fs.ErrNotExist] if name is not a file, and [io.EOF] if the offset is
// beyond its end.
func (m *Mem) Flip(name string, offset int64, mask byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.node(name)
	switch {
	case n == nil || n.dir:
		return pathError("flip", name, fs.ErrNotExist)
	case offset < 0 || offset >= int64(len(n.data)):
		return pathError("flip", name, fmt.Errorf("offset %d in a file of %d bytes: %w", offset, len(n.data), io.EOF))
	}
	n.data[offset] ^= mask
	if offset < int64(len(n.disk)) {
		n.disk[offset] ^= mask
	}
	return nil
}
