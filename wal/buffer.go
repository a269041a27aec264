package wal

import (
	"sync"

	"github.com/millrace/millrace/wal/vfs"
)

const (
	// bufferBytesKept is the size up to which a log keeps a buffer of its own.
	bufferBytesKept = 1 << 20
	// bufferBytesShared is the size of a shared buffer. It holds a full batch with its record headers.
	bufferBytesShared = batchBytesMax + batchBytesMax/8
)

// sharedBuffers lets busy logs reuse large buffers, which the garbage collector frees once the logs are idle.
var sharedBuffers = sync.Pool{New: func() any { return new(vfs.Aligned(bufferBytesShared)) }}

// buffer provides memory for one batch at a time, aligned for direct writes.
//
// Owner: the writer goroutine.
type buffer struct {
	own    []byte
	shared *[]byte // borrowed until release
}

// get returns at least size bytes with arbitrary content. They may be the same as those of the last call.
func (b *buffer) get(size int) []byte {
	switch {
	case size <= len(b.own):
	case size <= bufferBytesKept:
		b.own = vfs.Aligned(min(max(size, 2*len(b.own)), bufferBytesKept))
	case size <= bufferBytesShared:
		if b.shared == nil {
			b.shared = sharedBuffers.Get().(*[]byte)
		}
		return *b.shared
	default:
		return vfs.Aligned(size + size/8) // room to grow, so that a batch is not copied for each further record
	}
	return b.own
}

// release ends the use of what get has returned.
func (b *buffer) release() {
	if b.shared != nil {
		sharedBuffers.Put(b.shared)
		b.shared = nil
	}
}
