package own

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/brief"
)

const (
	// sampleSize answers give each share a standard error below one percentage point.
	sampleSize     = 4096
	answerBytesMax = 60
	commonestMax   = 8
)

// Answers summarizes what a workload's Apply has answered.
type Answers struct {
	// Sampled is the size of the uniform random sample that the counts refer to.
	Sampled int `json:"sampled"`
	// Commonest has up to eight answers, the most frequent first.
	Commonest []Answer `json:"commonest"`
}

// Answer is an answer with its frequency.
type Answer struct {
	// Text is escaped as in Go unless it is printable. A long answer is cut and ends with "...".
	Text  string `json:"text"`
	Count int    `json:"count"`
}

// Commonest returns the most frequent of the counted texts, in descending order.
func Commonest(counts map[string]int) (all []Answer) {
	for text, count := range counts {
		all = append(all, Answer{text, count})
	}
	slices.SortFunc(all, func(a, b Answer) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.Text, b.Text)) })
	return slices.Clone(all[:min(len(all), commonestMax)])
}

// Sampler keeps a uniform sample of answers in fixed memory. It uses reservoir sampling with skips
// (Li's Algorithm L), so it never looks at most answers. Its zero value is ready for use.
type Sampler struct {
	// mu guards the fields below. There is no single owner: all appliers of a process share a
	// sampler.
	mu     sync.Mutex
	sample []prefix
	skip   int64   // answers to pass over before the next one is sampled
	chance float64 // that an answer enters the full sample
}

// prefix is the start of an answer. Its extra byte shows that the answer is too long.
type prefix struct {
	bytes  [answerBytesMax + 1]byte
	length uint8
}

// Add offers the answers of a batch. It keeps no reference to them.
func (s *Sampler) Add(results []contract.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.skip < int64(len(results)) {
		var p prefix
		p.length = uint8(copy(p.bytes[:], results[s.skip].Data))
		results = results[s.skip+1:]
		if len(s.sample) < sampleSize {
			s.sample, s.chance = append(s.sample, p), 1
		} else {
			s.sample[rand.IntN(sampleSize)] = p
		}
		if len(s.sample) == sampleSize {
			s.chance *= math.Exp(-rand.ExpFloat64() / sampleSize)
			s.skip = int64(rand.ExpFloat64() / -math.Log1p(-s.chance))
		}
	}
	s.skip -= int64(len(results))
}

// Take returns the answers since the last call, or nil if there were none.
func (s *Sampler) Take() *Answers {
	s.mu.Lock()
	sample := s.sample
	s.sample, s.skip = make([]prefix, 0, len(sample)), 0
	s.mu.Unlock()
	if len(sample) == 0 {
		return nil
	}
	counts := map[string]int{}
	for i := range sample {
		counts[sample[i].text()]++
	}
	return &Answers{Sampled: len(sample), Commonest: Commonest(counts)}
}

func (p *prefix) text() string {
	if p.length <= answerBytesMax {
		return brief.Line(string(p.bytes[:p.length]))
	}
	end := answerBytesMax
	for end > answerBytesMax-utf8.UTFMax && !utf8.RuneStart(p.bytes[end]) {
		end--
	}
	return brief.Line(string(p.bytes[:end])) + "..."
}
