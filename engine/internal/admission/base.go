package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// probeTargets is how many target times may pass before a congested window is drained, to measure the base
// latency. That leaves the pipeline idle for one base latency, at most 3 % of the time.
const probeTargets = 10

// base estimates the latency of a write that waits behind no other. Any faster frame lowers it. Only a frame
// that entered an empty window can raise it, or the window would take its own backlog for distance, and
// grow. That takes two such frames in a row, since one may have met a stall. BBR measures its round trip in
// a similar way.
type base struct {
	latency time.Duration
	// previous is the latency of the last frame that entered an empty window, and at is when one last did.
	previous time.Duration
	at       consensus.Instant
	// inDoubt says that previous is much longer than latency, so another such frame should follow soon.
	inDoubt bool
}

// begin notes that a frame enters an empty window.
func (b *base) begin(now consensus.Instant) { b.at, b.inDoubt = now, false }

// sample records the latency of a frame. first says that it entered an empty window.
func (b *base) sample(d time.Duration, first bool, noise time.Duration) {
	if !first {
		b.latency, b.previous = min(b.latency, d), min(b.previous, d)
		return
	}
	b.latency, b.previous = min(d, b.previous), d
	b.inDoubt = d > b.latency+noise
}

// due reports whether the latency should be measured again.
func (b *base) due(now consensus.Instant, target time.Duration) bool {
	return b.inDoubt || now >= b.at.Add(probeTargets*target)
}
