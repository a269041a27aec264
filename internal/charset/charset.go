package charset

import (
	"bytes"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/transform"
)

// Mark is the byte order mark in UTF-8. Files that were joined have one at the start of each.
const Mark = "\ufeff"

// Decode converts UTF-16 and UTF-32 with a byte order mark to UTF-8, and returns all other data as
// it is. What is invalid after a mark becomes U+FFFD.
func Decode(data []byte) []byte {
	decoder := unicode.BOMOverride(transform.Nop) // knows only UTF-8 and UTF-16
	if bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff")) {
		decoder = utf32.UTF32(utf32.BigEndian, utf32.UseBOM).NewDecoder()
	}
	decoded, _, _ := transform.Bytes(decoder, data) // these decoders replace, and never fail
	return decoded
}
