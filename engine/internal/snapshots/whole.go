package snapshots

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// stateBufferBytes is the size of the buffer that a source writes to. It is small, since a source
// may hold a lock while a flush waits for the write rate.
const stateBufferBytes = 32 << 10

// ErrBufferReset is the error of a source that has taken the buffer of [WriteFlushed] for its own,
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
	err := pipeline.Guard("WriteTo", at, at, func() error {
		var reported int64
		if s.resets.Load() {
			to = Private{to}
		}
		written, err := WriteFlushed(to, stateBufferBytes, func(w io.Writer) (err error) {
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

// Private is a writer for which [WriteFlushed] does not show its buffer.
type Private struct{ io.Writer }

// WriteFlushed calls write with a buffer in front of to, flushes that, and returns the number of
// bytes that reached to. It fails if any write did, even if write ignored that.
//
// [bufio.NewWriter] returns its argument if that is a large enough [bufio.Writer]. So a function
// that makes a buffer of its own gets this one, and loses nothing if it forgets to flush.
func WriteFlushed(to io.Writer, bufferBytes int, write func(io.Writer) error) (int64, error) {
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
