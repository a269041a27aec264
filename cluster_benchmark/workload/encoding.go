package workload

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// encoding is UTF-16 or UTF-32. Package golang.org/x/text has both, but importing it would change
// the go.mod that users need.
type encoding struct {
	unitBytes int
	order     binary.ByteOrder
}

// toUTF8 converts UTF-16 and UTF-32, and returns all other data as it is.
func toUTF8(data []byte) []byte {
	// UTF-32 comes first, because its little-endian mark begins with that of UTF-16.
	for _, e := range []encoding{{4, binary.LittleEndian}, {4, binary.BigEndian}, {2, binary.LittleEndian}, {2, binary.BigEndian}} {
		if e.matches(data) {
			return e.decode(data)
		}
	}
	return data
}

func (e encoding) unit(data []byte) rune {
	if e.unitBytes == 2 {
		return rune(e.order.Uint16(data))
	}
	return rune(e.order.Uint32(data))
}

// matches reports whether data begins with the encoding's mark, or else is mostly ASCII in it and
// has no control codes. Neither UTF-8 nor lines of binary data look like that.
func (e encoding) matches(data []byte) bool {
	if len(data) >= e.unitBytes && string(e.unit(data)) == byteOrderMark {
		return true
	}
	if len(data)%e.unitBytes != 0 || bytes.IndexByte(data, 0) < 0 {
		return false
	}
	ascii := 0
	for at := 0; at < len(data); at += e.unitBytes {
		switch r := e.unit(data[at:]); {
		case r < ' ' && r != '\t' && r != '\n' && r != '\r':
			return false
		case r < utf8.RuneSelf:
			ascii++
		}
	}
	return 2*ascii > len(data)/e.unitBytes
}

// decode returns data in UTF-8, without an incomplete unit at its end.
func (e encoding) decode(data []byte) (text []byte) {
	for ; len(data) >= e.unitBytes; data = data[e.unitBytes:] {
		r := e.unit(data)
		if next := data[e.unitBytes:]; len(next) >= e.unitBytes {
			if pair := utf16.DecodeRune(r, e.unit(next)); pair != utf8.RuneError {
				r, data = pair, next
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text
}
