package pebblestate

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/millrace/millrace/engine"
)

// PairBytesMax is the greatest size of a key and its value together.
const PairBytesMax = 256 << 20

const (
	magic       = "pebblestate 1\n"
	logIDBytes  = 24
	bufferBytes = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checkSize(key, value uint64) error {
	if key > PairBytesMax || value > PairBytesMax-key {
		return fmt.Errorf("%w: %d and %d bytes, want at most %d together", ErrTooLarge, key, value, PairBytesMax)
	}
	return nil
}

func appendLogID(b []byte, id engine.LogID) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(id.Leader.Term))
	b = binary.BigEndian.AppendUint64(b, uint64(id.Leader.Node))
	return binary.BigEndian.AppendUint64(b, uint64(id.Index))
}

func decodeLogID(b []byte) (id engine.LogID) {
	id.Leader.Term = engine.Term(binary.BigEndian.Uint64(b))
	id.Leader.Node = engine.NodeID(binary.BigEndian.Uint64(b[8:]))
	id.Index = engine.Index(binary.BigEndian.Uint64(b[16:]))
	return id
}

// order checks that keys ascend.
type order struct {
	last  []byte
	begun bool
}

func (o *order) next(key []byte) error {
	if o.begun && bytes.Compare(key, o.last) <= 0 {
		return fmt.Errorf("%w: %.64q follows %.64q", ErrOrder, key, o.last)
	}
	o.last, o.begun = append(o.last[:0], key...), true
	return nil
}

// Writer writes keys and values as a state that [Store.Adopt] can load. It holds one key at a time
// in memory. After an error, every call returns that error, and the state remains incomplete.
//
// Owner: one goroutine.
type Writer struct {
	sink     sink
	buffered *bufio.Writer // keeps its first error, so only the last write of a call is checked
	order    order
	err      error
}

// sink counts and sums the bytes that pass through it.
type sink struct {
	w     io.Writer
	bytes int64
	sum   uint32
}

func (s *sink) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	s.bytes += int64(n)
	s.sum = crc32.Update(s.sum, castagnoli, p[:n])
	return n, err
}

// NewWriter begins a state without a log ID. Call [Writer.Add] for each key, and then
// [Writer.Close].
func NewWriter(w io.Writer) *Writer { return newWriter(w, engine.LogID{}) }

func newWriter(w io.Writer, id engine.LogID) *Writer {
	out := &Writer{sink: sink{w: w}}
	out.buffered = bufio.NewWriterSize(&out.sink, bufferBytes)
	_, out.err = out.buffered.Write(appendLogID([]byte(magic), id))
	return out
}

// Add writes a key and its value. Errors are those of the destination, or wrap [ErrOrder] or
// [ErrTooLarge].
func (w *Writer) Add(key, value []byte) error {
	if w.err == nil {
		w.err = w.add(key, value)
	}
	return w.err
}

func (w *Writer) add(key, value []byte) error {
	if err := checkSize(uint64(len(key)), uint64(len(value))); err != nil {
		return err
	}
	if err := w.order.next(key); err != nil {
		return err
	}
	lengths := binary.AppendUvarint(w.buffered.AvailableBuffer(), uint64(len(key))+1)
	w.buffered.Write(binary.AppendUvarint(lengths, uint64(len(value))))
	w.buffered.Write(key)
	_, err := w.buffered.Write(value)
	return err
}

// Close completes the state. It does not close the destination. If the source of the keys has
// failed, don't call Close: a store then refuses the state as incomplete.
func (w *Writer) Close() error {
	if w.err != nil {
		return w.err
	}
	w.err = io.ErrClosedPipe
	w.buffered.WriteByte(0)
	if err := w.buffered.Flush(); err != nil {
		return err
	}
	w.buffered.Write(binary.BigEndian.AppendUint32(nil, w.sink.sum))
	return w.buffered.Flush()
}

// readState reads a state to its end, calls add for each key, and returns the state's log ID. The
// state is valid only if it returns no error. add must not keep its arguments.
func readState(r io.Reader, add func(key, value []byte) error) (id engine.LogID, err error) {
	d := &decoder{r: bufio.NewReaderSize(r, bufferBytes)}
	header, err := d.read(len(magic) + logIDBytes)
	if err != nil {
		return id, err
	}
	if !bytes.HasPrefix(header, []byte(magic)) {
		return id, d.invalid("it begins with %q, want %q", header[:len(magic)], magic)
	}
	id = decodeLogID(header[len(magic):])
	for {
		key, value, more, err := d.pair()
		if err != nil {
			return id, err
		}
		if !more {
			return id, d.end()
		}
		if err := add(key, value); err != nil {
			return id, err
		}
	}
}

// decoder reads the parts of a state. Its results are valid until its next call.
type decoder struct {
	r      *bufio.Reader
	offset int64
	sum    uint32
	buffer []byte
	order  order
}

func (d *decoder) invalid(format string, args ...any) error {
	return fmt.Errorf("%w at byte %d: %s", ErrInvalidState, d.offset, fmt.Sprintf(format, args...))
}

// read returns the next n bytes. Its buffer grows only as they arrive, since n may be damaged.
func (d *decoder) read(n int) ([]byte, error) {
	d.buffer = d.buffer[:0]
	for len(d.buffer) < n {
		have, step := len(d.buffer), min(n-len(d.buffer), bufferBytes)
		d.buffer = slices.Grow(d.buffer, step)[:have+step]
		got, err := io.ReadFull(d.r, d.buffer[have:])
		d.offset += int64(got)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil, d.invalid("it is incomplete")
		}
		if err != nil {
			return nil, err
		}
	}
	d.sum = crc32.Update(d.sum, castagnoli, d.buffer)
	return d.buffer, nil
}

// length reads a uvarint. Five bytes hold every valid length.
func (d *decoder) length() (n uint64, err error) {
	for shift := 0; shift < 5*7; shift += 7 {
		b, err := d.read(1)
		if err != nil {
			return 0, err
		}
		n |= uint64(b[0]&0x7f) << shift
		if b[0] < 0x80 {
			return n, nil
		}
	}
	return 0, d.invalid("a length has more than 5 bytes")
}

// pair returns the next key and value; more is false after the last one.
func (d *decoder) pair() (key, value []byte, more bool, err error) {
	keyBytes, err := d.length()
	if err != nil || keyBytes == 0 {
		return nil, nil, false, err
	}
	keyBytes--
	valueBytes, err := d.length()
	if err != nil {
		return nil, nil, false, err
	}
	if err := checkSize(keyBytes, valueBytes); err != nil {
		return nil, nil, false, d.invalid("%v", err)
	}
	both, err := d.read(int(keyBytes + valueBytes))
	if err != nil {
		return nil, nil, false, err
	}
	if err := d.order.next(both[:keyBytes]); err != nil {
		return nil, nil, false, d.invalid("%v", err)
	}
	return both[:keyBytes], both[keyBytes:], true, nil
}

// end checks the sum and reads on to the end, where the engine's readers report damage.
func (d *decoder) end() error {
	want := d.sum
	sum, err := d.read(4)
	if err != nil {
		return err
	}
	if binary.BigEndian.Uint32(sum) != want {
		return d.invalid("its checksum is wrong")
	}
	switch _, err := d.r.ReadByte(); err {
	case io.EOF:
		return nil
	case nil:
		return d.invalid("data follows its end")
	default:
		return err
	}
}
