package snapshots

import (
	"bufio"
	"fmt"
	"io"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// stateBufferBytes is the size of the buffer that a source writes to. It is small, since a source
// may hold a lock while a flush waits for the write rate.
const stateBufferBytes = 32 << 10

// WriteState writes a captured state whole, or fails. It turns a panic into an error.
func WriteState(source contract.SnapshotSource, at codec.Index, to io.Writer) error {
	return pipeline.Guard("WriteTo", at, at, func() error {
		var reported int64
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
}

// WriteFlushed calls write with a buffer in front of to, flushes that, and returns the number of
// bytes that reached to. It fails if any write did, even if write ignored that.
//
// [bufio.NewWriter] returns its argument if that is a large enough [bufio.Writer]. So a function
// that makes a buffer of its own gets this one, and loses nothing if it forgets to flush.
func WriteFlushed(to io.Writer, bufferBytes int, write func(io.Writer) error) (int64, error) {
	out := &countingWriter{to: to}
	buffered := bufio.NewWriterSize(out, bufferBytes)
	err := write(buffered)
	if err == nil {
		err = buffered.Flush()
	}
	return out.written, err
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
