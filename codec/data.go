package codec

import (
	"encoding/binary"
	"fmt"
)

// DataHeaderSize is the number of bytes that [SealData] needs at the start of a buffer.
const DataHeaderSize = 4

// Data is the content of a message that has no frame. Its format depends on the message kind. Like
// a [Frame] it is immutable and can be shared. Layout, little endian:
//
//	0  4  CRC32C of the payload
//	4     payload, at least one byte
//
// The message provides version and size. The zero Data is empty.
type Data struct{ b []byte }

// SealData turns a buffer into data: [DataHeaderSize] unused bytes, followed by the payload. It
// writes the checksum into the unused bytes and takes ownership of buf. An empty payload panics.
func SealData(buf []byte) Data {
	if len(buf) <= DataHeaderSize {
		panic(fmt.Sprintf("BUG: data in a buffer of %d bytes, want more than %d", len(buf), DataHeaderSize))
	}
	binary.LittleEndian.PutUint32(buf, Checksum(buf[DataHeaderSize:]))
	return Data{buf}
}

// ReadData verifies src and returns it as data. The result aliases src. Errors wrap [ErrCorrupt].
func ReadData(src []byte) (Data, error) {
	if len(src) <= DataHeaderSize {
		return Data{}, fmt.Errorf("data of %d bytes, want more than %d: %w", len(src), DataHeaderSize, ErrCorrupt)
	}
	if got, want := Checksum(src[DataHeaderSize:]), binary.LittleEndian.Uint32(src); got != want {
		return Data{}, fmt.Errorf("data checksum %08x, stored %08x: %w", got, want, ErrCorrupt)
	}
	return Data{src}, nil
}

// Bytes returns the checksum and the payload, or nil for the zero Data. Do not modify the result.
func (d Data) Bytes() []byte { return d.b }

// IsZero reports whether d is empty.
func (d Data) IsZero() bool { return len(d.b) == 0 }

// Payload returns the payload, or nil for the zero Data. Do not modify the result.
func (d Data) Payload() []byte {
	if d.IsZero() {
		return nil
	}
	return d.b[DataHeaderSize:]
}
