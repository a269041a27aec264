package setting

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/internal/charset"
)

// ReadFile reads a file or pipe of up to bytesMax bytes.
func ReadFile(name string, bytesMax int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err == nil && int64(len(data)) > bytesMax {
		return nil, &sizeError{bytesMax}
	}
	return data, err
}

// decompressed returns the content of a file that may be compressed with gzip or zstd, whatever its
// name, up to bytesMax bytes.
func decompressed(data []byte, bytesMax int64) ([]byte, error) {
	var content io.Reader
	var err error
	switch {
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}):
		content, err = gzip.NewReader(bytes.NewReader(data))
	case bytes.HasPrefix(data, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		var d *zstd.Decoder
		if d, err = zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(bytesMax))); err == nil {
			defer d.Close()
			content = d
		}
	default:
		return data, nil
	}
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(content, bytesMax+1))
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || int64(len(data)) > bytesMax {
		return nil, &sizeError{bytesMax}
	}
	if err != nil {
		return nil, fmt.Errorf("the compressed data is damaged or incomplete (%w)", err)
	}
	return data, nil
}

// ReadText reads a text file, which may be compressed. For data that is not text it returns a
// [FileError].
func ReadText(name string, bytesMax int64) ([]byte, error) {
	data, err := ReadFile(name, bytesMax)
	if err == nil {
		data, err = decompressed(data, bytesMax)
	}
	if err != nil {
		return nil, err
	}
	text, err := Text(name, data)
	if err != nil || utf8.Valid(text) {
		return text, err
	}
	return nil, &FileError{File: name, Line: Line(text, bytes.IndexRune(text, utf8.RuneError)), Problem: "not UTF-8, want the file saved in that encoding"}
}

// Text converts UTF-16 and UTF-32 with a byte order mark to UTF-8 and all line ends to "\n". It
// removes all marks: joined files have one at each beginning. For data that is not text it returns
// a [FileError].
func Text(file string, data []byte) ([]byte, error) {
	text := charset.Decode(data)
	if mark := []byte(charset.Mark); bytes.Contains(text, mark) {
		text = bytes.ReplaceAll(text, mark, nil)
	}
	if bytes.IndexByte(text, '\r') >= 0 {
		text = []byte(lineEnds.Replace(string(text)))
	}
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, &FileError{File: file, Line: Line(text, at), Problem: "a zero byte: this is not text, or is UTF-16 without a byte order mark, want UTF-8"}
	}
	return text, nil
}

// lineEnds replaces the line ends of Windows, also if they were converted twice, and of old Macs.
var lineEnds = strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n")

// Line returns the number of the line at an offset, from 1.
func Line(text []byte, at int) int { return 1 + bytes.Count(text[:at], []byte("\n")) }
