package pipeline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// stateBufferBytes is the size of the buffer that a source writes to. It is small, since a source
// may hold a lock while a flush waits for the write rate.
const stateBufferBytes = 32 << 10

// glanceBufferBytes is that of [StateWriter.Glance]. The size is odd, so that [WriteFunc] can tell it.
const glanceBufferBytes = 16<<10 + 1

// WriteFunc calls a function that writes a state, and returns the number of bytes.
func WriteFunc(w io.Writer, write func(io.Writer) error) (int64, error) {
	// No count of the function's own could show a buffer that it did not flush. So this one is large
	// enough for bufio to use it in place of any usual one.
	size := 1 << 20
	if buffer, ok := w.(*bufio.Writer); ok && buffer.Size() == glanceBufferBytes {
		size = glanceBufferBytes
	}
	return writeFlushed(w, size, write)
}

// ErrBufferReset is the error of a source that has taken the buffer of [writeFlushed] for its own,
// and pointed it at another writer.
var ErrBufferReset = errors.New("it reset the *bufio.Writer that it was given, which bufio.NewWriter(w) also returns")

// StateWriter writes the captured states of one state machine. It is safe for concurrent use.
type StateWriter struct {
	// resets is set after an [ErrBufferReset]. Later sources get a [Private] writer.
	resets atomic.Bool
}

// Write writes a captured state whole, or fails. It turns a panic into an error. After an
// [ErrBufferReset], another capture can be written.
func (s *StateWriter) Write(source contract.SnapshotSource, at codec.Index, to io.Writer) error {
	return s.write(source, at, to, stateBufferBytes)
}

// Glance is like Write, but saves the large buffer of [WriteFunc]. A source that relies on that buffer
// loses the end of its state, so the result is only good for a comparison.
func (s *StateWriter) Glance(source contract.SnapshotSource, to io.Writer) error {
	return s.write(source, 0, to, glanceBufferBytes)
}

func (s *StateWriter) write(source contract.SnapshotSource, at codec.Index, to io.Writer, bufferBytes int) error {
	err := Guard("WriteTo", at, at, func() error {
		var reported int64
		if s.resets.Load() {
			to = Private{to}
		}
		written, err := writeFlushed(to, bufferBytes, func(w io.Writer) (err error) {
			reported, err = source.WriteTo(w)
			return err
		})
		// A lower count shows no loss.
		if err == nil && reported > written {
			return fmt.Errorf("it reported %d bytes, but wrote %d; want it to flush its buffers, and to count only what it passes to w",
				reported, written)
		}
		return err
	})
	if errors.Is(err, ErrBufferReset) {
		s.resets.Store(true)
	}
	return err
}

// Private is a writer for which [writeFlushed] does not show its buffer.
type Private struct{ io.Writer }

// writeFlushed calls write with a buffer in front of to, flushes that, and returns the number of
// bytes that reached to. It fails if any write did, even if write ignored that.
//
// [bufio.NewWriter] returns its argument if that is a large enough [bufio.Writer]. So a function
// that makes a buffer of its own gets this one, and loses nothing if it forgets to flush.
func writeFlushed(to io.Writer, bufferBytes int, write func(io.Writer) error) (int64, error) {
	out := &countingWriter{to: to}
	buffered := bufio.NewWriterSize(out, bufferBytes)
	var w io.Writer = buffered
	if _, private := to.(Private); private {
		w = Private{buffered}
	}
	err := write(w)
	switch {
	case isRedirected(buffered, out):
		err = ErrBufferReset
	case err == nil:
		err = buffered.Flush()
	}
	return out.written, err
}

// isRedirected reports whether a buffer leads to another writer than out. One that leads nowhere has
// only been released. Package bufio has no method that tells.
func isRedirected(buffered *bufio.Writer, out *countingWriter) bool {
	for field, value := range reflect.ValueOf(buffered).Elem().Fields() {
		if field.Type == reflect.TypeFor[io.Writer]() {
			return !value.IsNil() && !value.Equal(reflect.ValueOf(out))
		}
	}
	return false
}

// countingWriter counts the bytes that it writes to another writer.
type countingWriter struct {
	to      io.Writer
	written int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.written += int64(n)
	return n, err
}
