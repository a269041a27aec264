package snapshots

import (
	"sort"

	"github.com/millrace/millrace/codec"
)

// Two samples are at least sizesGrain units apart, and at least 1/sizesParts of the log's total.
const (
	sizesGrain = 16 << 10
	sizesParts = 4096
)

// logTotals keeps sampled running totals of a quantity over the log's frames, such as their bytes
// or their time in Apply. It estimates the total between two entries, which is enough for policies,
// where a few frames don't matter.
//
// Owner: the member's rounds.
type logTotals struct {
	total   int64        // of all frames that were added
	samples []sizeSample // ascending in both fields; the first stands for the start of the log
}

type sizeSample struct {
	last  codec.Index
	total int64 // up to this entry
}

func newLogTotals() logTotals { return logTotals{samples: make([]sizeSample, 1)} }

// add adds a frame by its last entry and size.
func (s *logTotals) add(last codec.Index, size int) {
	s.total += int64(size)
	sinceSample := s.total - s.samples[len(s.samples)-1].total
	inLog := s.total - s.samples[0].total
	if sinceSample >= max(sizesGrain, inLog/sizesParts) {
		s.samples = append(s.samples, sizeSample{last, s.total})
	}
}

// at returns the newest sample that ends no later than an entry.
func (s *logTotals) at(index codec.Index) int {
	return max(1, sort.Search(len(s.samples), func(i int) bool { return s.samples[i].last > index })) - 1
}

// upTo returns the size of all frames that were added up to an entry.
func (s *logTotals) upTo(index codec.Index) int64 { return s.samples[s.at(index)].total }

// behind returns the first entry after which, up to end, the total is at most limit.
func (s *logTotals) behind(end codec.Index, limit int64) codec.Index {
	last := s.at(end)
	from := s.samples[last].total - limit
	return s.samples[sort.Search(last, func(i int) bool { return s.samples[i].total >= from })].last
}

// forget is called when the log was purged up to an entry.
func (s *logTotals) forget(index codec.Index) {
	s.samples = append(s.samples[:0], s.samples[s.at(index):]...)
}
