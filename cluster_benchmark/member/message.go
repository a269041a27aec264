package member

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/millrace/millrace/codec"
)

// protocolVersion is the first byte from each end. Fault injection also drives nodes of older
// builds, which have version 1.
const protocolVersion = 1

// greet exchanges and compares versions.
func greet(conn net.Conn) error {
	if _, err := conn.Write([]byte{protocolVersion}); err != nil {
		return err
	}
	theirs := make([]byte, 1)
	if _, err := io.ReadFull(conn, theirs); err != nil {
		return err
	}
	if theirs[0] != protocolVersion {
		return fmt.Errorf("%v speaks version %d of the suite's protocol, this program version %d, want the same build on all machines: %w",
			conn.RemoteAddr(), theirs[0], protocolVersion, codec.ErrVersion)
	}
	return nil
}

// Kind is the kind of a message. Requests may use any number that answers don't.
type Kind uint8

// Kinds of answers.
const (
	Done   Kind = 15 + iota // the result, or its last piece
	Failed                  // an error; see appendFailure
	Piece                   // a part of the result; more follows
)

func (k Kind) answers() bool { return k >= Done && k <= Piece }

// Message is a request or an answer.
type Message struct {
	Number uint64
	Kind   Kind
	Body   []byte
}

const headerBytes = 8 + 1

// Bounds of a message: the largest are frames of writes.
const (
	messageBytesMax = 20 << 20
	pieceBytesMax   = 1 << 20 // longer answers are split
	bufferKeptMax   = 2 << 20 // larger buffers are not reused
)

// Append appends the message's bytes.
func (m Message) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(headerBytes+len(m.Body)))
	dst = binary.LittleEndian.AppendUint64(dst, m.Number)
	return append(append(dst, byte(m.Kind)), m.Body...)
}

// Reader reads messages. It reuses its buffer.
type Reader struct {
	from   *bufio.Reader
	prefix [prefixBytes]byte
	body   bytes.Buffer
}

// NewReader returns a reader of messages.
func NewReader(r io.Reader) *Reader { return &Reader{from: bufio.NewReaderSize(r, 64<<10)} }

// Next returns the next message, which is valid until the one after it. Errors: [codec.ErrCorrupt],
// before anything is allocated; those of the connection.
func (r *Reader) Next() (Message, error) {
	if _, err := io.ReadFull(r.from, r.prefix[:]); err != nil {
		return Message{}, err
	}
	m, size, err := readHeader(r.prefix[:])
	if err != nil {
		return Message{}, err
	}
	if r.body.Reset(); r.body.Cap() > bufferKeptMax {
		r.body = bytes.Buffer{}
	}
	if size <= r.from.Size() { // the common case
		if m.Body, err = r.from.Peek(size); err == nil {
			_, err = r.from.Discard(size)
		}
		return m, err
	}
	_, err = io.CopyN(&r.body, r.from, int64(size)) // allocate only as bytes arrive, whatever size was announced
	m.Body = r.body.Bytes()
	return m, err
}

// prefixBytes is the length of the size and the header that precede a message's body.
const prefixBytes = 4 + headerBytes

// readHeader returns a message without its body, and the size of that. Errors wrap
// [codec.ErrCorrupt].
func readHeader(prefix []byte) (m Message, bodyBytes int, err error) {
	size := int64(binary.LittleEndian.Uint32(prefix))
	if size < headerBytes || size > messageBytesMax {
		return m, 0, fmt.Errorf("a message of %d bytes, want %d to %d: %w", size, headerBytes, messageBytesMax, codec.ErrCorrupt)
	}
	return Message{Number: binary.LittleEndian.Uint64(prefix[4:]), Kind: Kind(prefix[12])}, int(size - headerBytes), nil
}

// cutMessage returns the message at the start of b, whose body is a part of b, and its size; 0 if
// it is not complete.
func cutMessage(b []byte) (m Message, size int, err error) {
	if len(b) < prefixBytes {
		return m, 0, nil
	}
	m, size, err = readHeader(b)
	if size += prefixBytes; err != nil || len(b) < size {
		return m, 0, err
	}
	m.Body = b[prefixBytes:size]
	return m, size, nil
}
