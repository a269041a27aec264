package snapshot

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/codec"
)

// Meta is the content of a snapshot other than the state.
type Meta struct {
	// Base is the log ID of the last entry in the state, and the latest membership up to it.
	Base codec.LogBase
	// Sessions is the encoded session table; nil if there is none.
	Sessions []byte
	// SessionsFrom, if not nil, writes the session table instead, so that it need not be in memory
	// as a whole.
	SessionsFrom SessionsSource
	// Stateless creates a file without state, for a state machine that persists its own.
	Stateless bool
	// Past is the [codec.Past] of the last entry in the state, or zero if unknown.
	Past codec.Past
}

// SessionsSource writes an encoded session table.
type SessionsSource interface {
	// Size returns the number of bytes that WriteTo writes.
	Size() int64
	io.WriterTo
}

type bytesSource []byte

func (b bytesSource) Size() int64 { return int64(len(b)) }

func (b bytesSource) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(b)
	return int64(n), err
}

// Writer writes a snapshot. Pass the state to Write, then call Commit or Abort.
//
// Owner: the goroutine that called [Store.Create].
type Writer struct {
	store  *Store
	temp   string      // temporary file name
	file   *unfinished // nil once closed
	draft  *Draft
	past   codec.Past
	header header
	footer footer
	walk   walk // has verified all written data
	err    error

	buf        []byte // current chunk, with room for its header; grows as needed
	compressed []byte // the same, compressed
}

// Create starts a snapshot. Errors: an invalid base, too many bytes of sessions, [ErrClosed], and
// errors of the file system.
func (s *Store) Create(meta Meta) (*Writer, error) {
	sessions := meta.SessionsFrom
	if sessions == nil {
		sessions = bytesSource(meta.Sessions)
	}
	size := sessions.Size()
	if err := meta.validate(size); err != nil {
		return nil, err
	}
	s.mu.Lock()
	temp, closed := s.nextTemp(), s.closed
	s.mu.Unlock()
	if closed {
		return nil, fmt.Errorf("snapshot: %w", ErrClosed)
	}
	w := &Writer{store: s, temp: temp, draft: &Draft{store: s, temp: temp}, past: meta.Past, walk: newWalk(), header: header{
		cluster: s.cfg.Cluster, group: s.cfg.Group, base: meta.Base, stateless: meta.Stateless,
		sessionsBytes: size, chunkBytes: s.cfg.ChunkBytes,
	}}
	f, err := s.create(temp, os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return nil, fmt.Errorf("snapshot: create: %w", err)
	}
	newest, _ := s.Newest()
	w.file = s.begin(f, newest.Size)
	w.buf = make([]byte, chunkHeaderSize)
	w.put(w.header.append(nil))
	if err := w.putSessions(sessions, size); err != nil {
		return nil, err
	}
	return w, nil
}

// putSessions writes the session table. If it fails, the file is deleted.
func (w *Writer) putSessions(from SessionsSource, size int64) error {
	taken := int64(0)
	_, err := from.WriteTo(writerFunc(func(p []byte) (int, error) {
		if taken += int64(len(p)); taken <= size {
			w.fill(chunkSessions, p)
		}
		return len(p), w.err
	}))
	if w.err == nil && err == nil && taken != size {
		err = fmt.Errorf("session table has %d bytes, but announced %d", taken, size)
	}
	if w.err == nil && err != nil {
		w.fail(err)
	}
	w.flush(chunkSessions)
	return w.err
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func (m *Meta) validate(sessions int64) error {
	if err := m.Base.Validate(); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	switch {
	case m.Base.ID.IsZero():
		return fmt.Errorf("snapshot: Base is zero, want the log ID of the last entry in the state")
	case sessions > sessionsBytesLimit:
		return fmt.Errorf("snapshot: Sessions have %d bytes, limit %d", sessions, int64(sessionsBytesLimit))
	}
	return nil
}

// Write adds data to the state. After an error the file is deleted, and all further calls return
// the same error. Errors: [ErrStateless], [ErrClosed], and errors of the file system.
func (w *Writer) Write(p []byte) (int, error) {
	if w.err == nil && w.header.stateless && len(p) > 0 {
		w.fail(ErrStateless)
	}
	if w.err != nil {
		return 0, w.err
	}
	w.fill(chunkState, p)
	if w.err != nil {
		return 0, w.err
	}
	w.footer.stateBytes += int64(len(p))
	return len(p), nil
}

// fill adds data to the current chunk, and writes each full one.
func (w *Writer) fill(kind chunkKind, p []byte) {
	full := chunkHeaderSize + w.store.cfg.ChunkBytes
	for len(p) > 0 && w.err == nil {
		n := min(len(p), full-len(w.buf))
		w.buf = append(w.buf, p[:n]...)
		p = p[n:]
		if len(w.buf) == full {
			w.flush(kind)
		}
	}
}

// flush writes the current chunk.
func (w *Writer) flush(kind chunkKind) {
	raw := w.buf[chunkHeaderSize:]
	if len(raw) == 0 || w.err != nil {
		return
	}
	out, h := w.buf, chunkHeader{kind: kind, stored: len(raw), raw: len(raw)}
	if c := w.store.cfg.Compression; c != codec.CompressionNone {
		w.compressed = codec.Compress(append(w.compressed[:0], make([]byte, chunkHeaderSize)...), raw, c)
		if n := len(w.compressed) - chunkHeaderSize; n < len(raw) {
			out = w.compressed
			h.stored, h.compression = n, c
		}
	}
	h.put(out, out[chunkHeaderSize:], w.walk.chain)
	w.put(out)
	w.footer.chunks++
	w.buf = w.buf[:chunkHeaderSize]
}

func (w *Writer) put(b []byte) {
	at := w.walk.pos
	if _, err := w.walk.take(b); err != nil {
		panic("BUG: snapshot writer: " + err.Error())
	}
	if _, err := w.file.WriteAt(b, at); err != nil {
		w.fail(err)
	} else if !w.walk.ended {
		w.draft.grow(w.walk.pos)
	}
}

// fail ends the writer and deletes its file.
func (w *Writer) fail(err error) {
	w.err = fmt.Errorf("snapshot: write %v: %w", w.header.base.ID, err)
	if w.file == nil {
		return
	}
	w.draft.end(Info{}, w.err)
	closeErr := w.file.Close()
	w.file = nil
	w.err = errors.Join(w.err, closeErr)
	w.store.remove(w.temp, "unfinished")
}

// Commit completes the snapshot, makes it durable, and adds it to the store, which deletes the
// oldest ones beyond [Config].Keep. If the store already has the same snapshot, Commit replaces its
// file. After an error the new file is deleted. Errors: that of an earlier Write, [ErrClosed], and
// errors of the file system.
func (w *Writer) Commit() (Info, error) {
	w.flush(chunkState)
	if w.err == nil {
		w.footer.size = w.walk.pos + footerSize
		w.put(w.footer.append(nil, w.walk.sum))
	}
	// Sync before the rename. Otherwise a crash could leave a file with gaps under its final name,
	// after the log and the older snapshots that it replaces are gone.
	if w.err == nil {
		if err := w.file.finish(); err != nil {
			w.fail(err)
		}
	}
	if w.err != nil {
		return Info{}, w.err
	}
	err := w.file.Close()
	w.file = nil
	info := w.walk.info()
	info.Past = w.past
	w.store.names.Lock()
	if err != nil {
		w.store.remove(w.temp, "unfinished")
	} else {
		err = w.store.install(w.temp, info)
	}
	w.draft.end(info, err)
	w.store.names.Unlock()
	if err != nil {
		w.err = fmt.Errorf("snapshot: commit of %v: %w", w.header.base.ID, err)
		return Info{}, w.err
	}
	// The file is closed, so later calls must fail.
	w.err = fmt.Errorf("snapshot: commit of %v: %w", w.header.base.ID, ErrClosed)
	return info, nil
}

// Abort deletes the file. After Commit or Abort it does nothing.
func (w *Writer) Abort() {
	if w.file != nil {
		w.fail(ErrClosed)
	}
}
