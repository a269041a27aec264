package setting

import (
	"bufio"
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
	return readAll(f, bytesMax)
}

func readAll(f *os.File, bytesMax int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err == nil && int64(len(data)) > bytesMax {
		return nil, &SizeError{bytesMax}
	}
	return data, err
}

// rereadable returns the bytes of a file, up to bytesMax, in a form that can be read twice. Only a
// pipe is held in memory for that.
func rereadable(f *os.File, bytesMax int64) (io.ReaderAt, error) {
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		data, err := readAll(f, bytesMax)
		return bytes.NewReader(data), err
	case info.Size() > bytesMax:
		return nil, &SizeError{bytesMax}
	}
	return f, nil
}

// copyContent copies up to bytesMax bytes of the content of a file, which may be compressed with
// gzip or zstd, whatever its name.
func copyContent(to io.Writer, file io.ReaderAt, bytesMax int64) (size int64, err error) {
	stored := bufio.NewReader(io.NewSectionReader(file, 0, bytesMax+1))
	start, _ := stored.Peek(4) // the copy meets any error again
	content, isCompressed := io.Reader(stored), true
	switch {
	case bytes.HasPrefix(start, []byte{0x1f, 0x8b}):
		content, err = gzip.NewReader(stored)
	case bytes.HasPrefix(start, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		var d *zstd.Decoder
		if d, err = zstd.NewReader(stored, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(bytesMax))); err == nil {
			defer d.Close()
			content = d
		}
	default:
		isCompressed = false
	}
	if err == nil {
		size, err = io.Copy(to, io.LimitReader(content, bytesMax+1))
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) || size > bytesMax {
		return 0, &SizeError{bytesMax}
	}
	if err != nil && isCompressed {
		return 0, fmt.Errorf("the compressed data is damaged or incomplete (%w)", err)
	}
	return size, err
}

// Preview sees the content of a file before that is loaded: decompressed, but in its own encoding.
type Preview interface {
	// Write takes the next part, which it may not keep. It never fails.
	io.Writer
	// Check is called after the last part. An error refuses the file.
	Check() error
}

type noPreview struct{ io.Writer }

func (noPreview) Check() error { return nil }

// readContent returns the content of a file. It measures the content first, so that a refusal needs
// no memory, and an accepted file no more than its size.
func readContent(name string, bytesMax int64, preview Preview) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	file, err := rereadable(f, bytesMax)
	if err != nil {
		return nil, err
	}
	size, err := copyContent(preview, file, bytesMax)
	if err != nil {
		return nil, err
	}
	if err := preview.Check(); err != nil {
		return nil, err
	}
	content := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = copyContent(content, file, bytesMax)
	return content.Bytes(), err
}

// ReadText reads a text file of up to bytesMax bytes, which may be compressed. For data that is not
// text it returns a [FileError].
func ReadText(name string, bytesMax int64) ([]byte, error) {
	return ReadTextAfter(noPreview{io.Discard}, name, bytesMax)
}

// ReadTextAfter is [ReadText] for a file that must pass a preview.
func ReadTextAfter(preview Preview, name string, bytesMax int64) ([]byte, error) {
	data, err := readContent(name, bytesMax, preview)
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
	text := data
	// Decode copies even UTF-8, so it gets only data that may begin with a mark.
	if len(data) > 0 && (data[0] == 0 || data[0] >= utf8.RuneSelf) {
		text = charset.Decode(data)
	}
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
