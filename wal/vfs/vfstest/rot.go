package vfstest

import (
	"fmt"
	"io"
	"io/fs"

	"github.com/millrace/millrace/wal/vfs"
)

// Flip flips the bits of mask in one byte of a file, both in its current and in its durable
// content. The error wraps [fs.ErrNotExist] if name is not a file, and [io.EOF] if the offset is
// beyond its end.
func Flip(m *vfs.Mem, name string, offset int64, mask byte) (err error) {
	m.Edit(name, func(n *vfs.MemNode) {
		switch {
		case n == nil || n.Dir:
			err = pathError("flip", name, fs.ErrNotExist)
		case offset < 0 || offset >= int64(len(n.Data)):
			err = pathError("flip", name, fmt.Errorf("offset %d in a file of %d bytes: %w", offset, len(n.Data), io.EOF))
		default:
			n.Data[offset] ^= mask
			if offset < int64(len(n.Disk)) {
				n.Disk[offset] ^= mask
			}
		}
	})
	return err
}
