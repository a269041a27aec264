package target

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/engine"
)

// Staged is a [Target] that measures the stages of writes.
type Staged interface {
	Target
	// TakeStages returns the time that writes spent in each stage since the last call, in
	// nanoseconds by stage. Stages without a measurement are left out.
	TakeStages() map[string]*hdrhistogram.Histogram
	// ResetStages discards those times, by the next call of Counters at the latest. Unlike
	// TakeStages it allocates no histograms. Their megabytes would start a garbage collection in
	// the leader's process just as the measured time begins, which lengthens the tail of a short
	// round.
	ResetStages()
}

// Stages has the histograms of the engine's stages for all nodes of a cluster; the leader fills
// them.
type Stages struct {
	// mu guards the histograms. There is no single owner: several goroutines of the engine report
	// thousands of times a second, and each may block only for the time that a recording takes.
	mu         sync.Mutex
	histograms [engine.StageEnd]*hdrhistogram.Histogram // nil where nothing was told
}

// Attach makes a node report its stages. Each group samples for itself, so together they get the
// interval of one.
func (s *Stages) Attach(cfg *engine.Config, groups int) {
	cfg.Stages, cfg.StageInterval = s.Observe, time.Duration(max(1, groups))*time.Millisecond
}

// Observe records a time. It is a function for [engine.Config].Stages.
func (s *Stages) Observe(st engine.StageTime) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.histograms[st.Stage]
	if *h == nil {
		*h = load.NewHistogram()
	}
	load.Record(*h, int64(st.Duration), 1)
}

// Reset discards the recorded times, and keeps their histograms for the next ones.
func (s *Stages) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.histograms {
		if h != nil {
			h.Reset()
		}
	}
}

// Take returns the histograms since the last call, by stage.
func (s *Stages) Take() map[string]*hdrhistogram.Histogram {
	s.mu.Lock()
	taken := s.histograms
	s.histograms = [engine.StageEnd]*hdrhistogram.Histogram{}
	s.mu.Unlock()
	all := map[string]*hdrhistogram.Histogram{}
	for stage, h := range taken {
		if h != nil && h.TotalCount() > 0 {
			all[engine.Stage(stage).String()] = h
		}
	}
	return all
}
