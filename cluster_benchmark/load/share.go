package load

import (
	"errors"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
)

// NodeSource is a [Source] whose nodes all accept writes, and forward them to the leader.
type NodeSource interface {
	// ProposerAt is Proposer for the clients of a node, counted from 1.
	ProposerAt(node int) (Proposer, error)
}

// atNode is the source of one node's clients.
type atNode struct {
	source NodeSource
	node   int
}

// Proposer implements [Source].
func (a atNode) Proposer() (Proposer, error) { return a.source.ProposerAt(a.node) }

// Share is the measurement of the clients of one node, in a form that its process can send as JSON.
type Share struct {
	Ops, Errors uint64
	FirstError  string
	Latency     string
	Series      []result.Interval
	Books       []*safety.Book
}

// Share returns the figures of a closed loop without reads.
func (m *Measurement) Share() Share {
	s := Share{Ops: m.Ops, Errors: m.Errors, Latency: result.Encode(m.Latency), Series: m.Series, Books: m.Books}
	if m.FirstError != nil {
		s.FirstError = m.FirstError.Error()
	}
	return s
}

// Add adds the share of other clients, which ran at the same time. Percentiles can't be added up,
// so both runs need [Config].Intervals.
func (m *Measurement) Add(s Share) {
	m.Ops += s.Ops
	m.Errors += s.Errors
	if s.FirstError != "" {
		note(&m.FirstError, errors.New(s.FirstError))
	}
	merge(m.Latency, s.Latency)
	m.Books = safety.JoinBooks(m.Books, s.Books)
	if len(m.Series) == 0 {
		return
	}
	for i, other := range s.Series {
		if other.Ops == 0 {
			continue
		}
		// After an interruption, the other clients may have run a little longer.
		p, h := &m.Series[min(i, len(m.Series)-1)], NewHistogram()
		merge(h, p.Histogram)
		merge(h, other.Histogram)
		p.Ops += other.Ops
		p.Max = max(p.Max, other.Max)
		p.P50, p.P99 = float64(result.ValueAt(h, 50))/1e3, float64(result.ValueAt(h, 99))/1e3
		p.Histogram = result.Encode(h)
	}
}

// merge adds an encoded histogram, which may be empty.
func merge(into *hdrhistogram.Histogram, text string) {
	if h := result.Decode(text); h != nil {
		into.Merge(h)
	}
}
