package result

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// TestOversizedFilesAreNotLoaded covers both readers, since a command tries one after the other.
func TestOversizedFilesAreNotLoaded(t *testing.T) {
	dir := t.TempDir()
	// padded returns a file in which zeros, which need no disk, follow a text.
	padded := func(name, text string, size int64) string {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(name, []byte(text), 0o644), os.Truncate(name, size)); err != nil {
			t.Fatal(err)
		}
		return name
	}
	// compressed returns a file with that many MiB of one text.
	compressed := func(name, text string, mebibytes int) string {
		var member bytes.Buffer
		w := gzip.NewWriter(&member)
		_, err := io.WriteString(w, strings.Repeat(text, (1<<20)/len(text)))
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		return padded(name, strings.Repeat(member.String(), mebibytes), int64(member.Len()*mebibytes))
	}
	for name, want := range map[string]string{
		padded("log", plainLog, logBytesMax+1):          "more than 268,435,456 bytes, want at most 256 MiB",
		compressed("log.gz", "HIST", logBytesMax>>20+1): "more than 268,435,456 bytes, want at most 256 MiB",
		padded("output", plainLog, fileBytesMax+1<<20):  "more than 64 MiB of text besides histograms",
		compressed("other.gz", "x", fileBytesMax>>20+1): "more than 64 MiB and no interval log",
		compressed("lines.gz", "HISTaaaaaaaaaaa\r", 65): "more than 4,000,000 lines",
	} {
		var errResults, err error
		used := allocatedBy(func() {
			_, errResults = ReadFile(name)
			_, err = ReadHistograms(name)
		})
		if errResults == nil || err == nil || !strings.Contains(err.Error(), want) || used > 4<<20 {
			t.Errorf("%s: %v after %d bytes of memory, want %q", filepath.Base(name), err, used, want)
		}
	}
}

func TestSurveyOfAnyParts(t *testing.T) {
	const text = "# " + ghzKey + "\n0,1,2,HISTabc=\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, data := range []string{text, wide} {
		for cut := range len(data) {
			var s survey
			_, _ = s.Write([]byte(data[:cut]))
			_, _ = s.Write([]byte(data[cut:]))
			if !s.hasGhzKey || s.histogramBytes != 8 || s.lineFeeds != 2 || s.size > len(text)+2 {
				t.Errorf("%q, cut at %d: %+v", data, cut, s)
			}
		}
	}
}
