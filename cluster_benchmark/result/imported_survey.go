package result

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// survey measures a histogram file as it streams by, so that one beyond a limit is refused without
// being held in memory. It is a [setting.Preview].
type survey struct {
	name string

	begun bool
	// wide is set for UTF-16 and UTF-32. Without their zero bytes, they are close enough to UTF-8.
	wide bool
	// window has the latest part of the file, after enough of the previous one to find a key that
	// lies across both.
	window    []byte
	hasGhzKey bool

	size, histogramBytes int
	lineFeeds, returns   int
	lastFour             uint32
	inHistogram          bool
}

// isBase64 marks the bytes of an encoded histogram.
var isBase64 = func() (is [256]bool) {
	for _, b := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=") {
		is[b] = true
	}
	return is
}()

// Write takes the next part of the file.
func (s *survey) Write(part []byte) (int, error) {
	if !s.begun && len(part) > 0 {
		s.begun = true
		s.wide = part[0] >= 0xfe || bytes.HasPrefix(part, []byte("\x00\x00\xfe\xff"))
	}
	kept := min(len(s.window), len(ghzKey))
	s.window = append(append(s.window[:0], s.window[len(s.window)-kept:]...), part...)
	if s.wide {
		s.window = slices.DeleteFunc(s.window, func(b byte) bool { return b == 0 })
	}
	s.hasGhzKey = s.hasGhzKey || bytes.Contains(s.window, []byte(ghzKey))
	s.count(s.window[kept:])
	return len(part), nil
}

func (s *survey) count(text []byte) {
	const histogramStart = 'H'<<24 | 'I'<<16 | 'S'<<8 | 'T'
	s.size += len(text)
	s.lineFeeds += bytes.Count(text, []byte("\n"))
	s.returns += bytes.Count(text, []byte("\r"))
	for _, b := range text {
		s.lastFour = s.lastFour<<8 | uint32(b)
		switch {
		case s.inHistogram && isBase64[b]:
			s.histogramBytes++
		case s.lastFour == histogramStart:
			s.inHistogram = true
			s.histogramBytes += len("HIST")
		default:
			s.inHistogram = false
		}
	}
}

// Check refuses a file that is beyond the limits, unless it may be a report of ghz, which has its
// own.
func (s *survey) Check() error {
	if s.hasGhzKey {
		return nil
	}
	return s.checkLimits()
}

// checkLimits returns a [setting.FileError] for a file beyond the limits of tables and logs.
func (s *survey) checkLimits() error {
	textMax := setting.Count(fileBytesMax>>20) + " MiB"
	problem := ""
	switch {
	case s.size > fileBytesMax && s.histogramBytes == 0:
		problem = "more than " + textMax + " and no interval log, want at most that much of " + textFormats +
			", or else an interval log or the output of ghz --format json"
	case s.size-s.histogramBytes > fileBytesMax:
		problem = "more than " + textMax + " of text besides histograms, want less in one file"
	case max(s.lineFeeds, s.returns) > linesMax:
		problem = "more than " + setting.Plural(linesMax, "line") + ", want fewer in one file"
	default:
		return nil
	}
	return &setting.FileError{File: s.name, Problem: problem}
}
