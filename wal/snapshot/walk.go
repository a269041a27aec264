package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// element is a verified part of a file: the header, a chunk, or the footer.
type element struct {
	chunk  chunkHeader // zero for the header and the footer
	stored []byte      // data of a chunk; aliases the input
}

// walk verifies a file element by element. Writers, readers and receivers all use it, and so agree
// on the format.
//
// Owner: its user.
type walk struct {
	header header
	footer footer
	begun  bool // the header was verified
	ended  bool // the footer was verified
	chain  uint32
	sha    *fileHash
	// Invariant: pos bytes were verified. Their chunks contain sessions and state bytes,
	// uncompressed.
	pos             int64
	chunks          int64
	sessions, state int64
	// short is the kind of the last partial chunk. No other chunk of that kind may follow.
	short chunkKind
}

func newWalk() walk { return walk{sha: &fileHash{Hash: sha256.New()}} }

// fileHash is the hash of a file up to and including the hashed part of its footer. That part
// follows from the rest of the file, so it is added only once, however often a footer is verified:
// not every SHA-256 can be cloned.
type fileHash struct {
	hash.Hash
	footer bool // the footer was added
}

// size returns the size of the element that src starts with, or [codec.ErrShort] if src is too
// short. The element is not verified yet, apart from its limits.
func (w *walk) size(src []byte) (int, error) {
	switch {
	case w.ended:
		return 0, fmt.Errorf("data after the footer: %w", codec.ErrCorrupt)
	case !w.begun:
		return headerSize(src)
	case len(src) == 0:
		return 0, codec.ErrShort
	case src[0] == footerMagic[0]:
		return footerSize, nil
	case len(src) < chunkHeaderSize:
		return 0, codec.ErrShort
	}
	h, err := parseChunkHeader(src, w.header.chunkBytes)
	return chunkHeaderSize + h.stored, err
}

// take verifies an element and advances past it. If the element is invalid, w does not change.
func (w *walk) take(src []byte) (e element, err error) {
	n, err := w.size(src)
	switch {
	case err == codec.ErrShort || (err == nil && n != len(src)):
		return element{}, fmt.Errorf("element of %d bytes, want %d: %w", len(src), n, codec.ErrCorrupt)
	case err != nil:
		return element{}, err
	case !w.begun:
		err = w.takeHeader(src)
	case src[0] == footerMagic[0]:
		err = w.takeFooter(src)
	default:
		e, err = w.takeChunk(src)
	}
	if err != nil {
		return element{}, err
	}
	w.pos += int64(len(src))
	return e, nil
}

func (w *walk) takeHeader(src []byte) error {
	h, err := parseHeader(src)
	if err != nil {
		return err
	}
	w.header, w.begun = h, true
	w.chain = binary.LittleEndian.Uint32(src[len(src)-4:])
	w.sha.Write(src)
	return nil
}

func (w *walk) takeChunk(src []byte) (element, error) {
	h, err := parseChunkHeader(src, w.header.chunkBytes)
	if err != nil {
		return element{}, err
	}
	stored := src[chunkHeaderSize:]
	if got := chainCRC(w.chain, src[:12], stored); got != h.crc {
		return element{}, fmt.Errorf("chunk checksum %08x, stored %08x: %w", got, h.crc, codec.ErrCorrupt)
	}
	switch raw := int64(h.raw); {
	case h.kind == w.short,
		h.kind == chunkSessions && (w.state > 0 || raw > w.header.sessionsBytes-w.sessions),
		h.kind == chunkState && (w.header.stateless || w.sessions != w.header.sessionsBytes):
		return element{}, fmt.Errorf("unexpected chunk of kind %d with %d bytes, after %d of %d bytes of sessions and %d of state: %w",
			h.kind, raw, w.sessions, w.header.sessionsBytes, w.state, codec.ErrCorrupt)
	case h.kind == chunkSessions:
		w.sessions += raw
	default:
		w.state += raw
	}
	if h.raw < w.header.chunkBytes {
		w.short = h.kind
	}
	w.chain = h.crc
	w.chunks++
	w.sha.Write(src)
	return element{h, stored}, nil
}

func (w *walk) takeFooter(src []byte) error {
	f, err := parseFooter(src)
	if err != nil {
		return err
	}
	if size := w.pos + footerSize; f.stateBytes != w.state || f.chunks != w.chunks || f.size != size ||
		w.sessions != w.header.sessionsBytes {
		return fmt.Errorf("file of %d bytes has %d chunks, %d bytes of state and %d of sessions, but its header and footer say %d, %d, %d and %d: %w", size,
			w.chunks, w.state, w.sessions, f.size, f.chunks, f.stateBytes, w.header.sessionsBytes, codec.ErrCorrupt)
	}
	if got := w.sum(src[:footerHashed]); got != f.hash {
		return fmt.Errorf("file hash %v, stored %v: %w", got, f.hash, codec.ErrCorrupt)
	}
	w.footer, w.ended = f, true
	return nil
}

// sum returns the hash of the verified data followed by part, the hashed part of its footer.
func (w *walk) sum(part []byte) (out codec.SnapshotHash) {
	if !w.sha.footer {
		w.sha.footer = true
		w.sha.Write(part)
	}
	w.sha.Sum(out[:0])
	return out
}

// fetch reads the next element of a file of the given size, without verifying it. It uses buf if
// that is large enough.
func (w *walk) fetch(f vfs.File, size int64, buf []byte) ([]byte, error) {
	n := headerFixedSize
	if w.begun {
		n = chunkHeaderSize
	}
	n = int(min(int64(n), size-w.pos))
	for {
		if buf = buf[:cap(buf)]; len(buf) < n {
			buf = make([]byte, max(n, int(min(int64(chunkHeaderSize+w.header.chunkBytes), size-w.pos))))
		}
		if err := readFull(f, buf[:n], w.pos); err != nil {
			return nil, err
		}
		want, err := w.size(buf[:n])
		switch {
		case err == codec.ErrShort:
			return nil, fmt.Errorf("%d bytes remain, which is not a complete element: %w", n, codec.ErrCorrupt)
		case err != nil:
			return nil, err
		case int64(want) > size-w.pos:
			return nil, fmt.Errorf("element of %d bytes, but only %d remain: %w", want, size-w.pos, codec.ErrCorrupt)
		case want <= n:
			return buf[:want], nil
		}
		n = want
	}
}

func (w *walk) info() Info { return describe(&w.header, &w.footer) }

// checkOwner returns an error if the file belongs to another cluster or group.
func (c *Config) checkOwner(h *header) error {
	if h.cluster != c.Cluster || h.group != c.Group {
		return fmt.Errorf("snapshot of group %d in cluster %q, want group %d in cluster %q: %w",
			h.group, h.cluster, c.Group, c.Cluster, ErrForeign)
	}
	return nil
}
