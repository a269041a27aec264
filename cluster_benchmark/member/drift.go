package member

import (
	"sync"
	"time"
)

// prepare sets the clock and plants the bug.
func (n *Node) prepare() error {
	c := &n.cfg
	if c.Drift != 0 {
		c.Clock = drifting(float64(c.Drift)/1e6, func() bool {
			if c.Groups > 1 {
				return c.NodeID%2 == 0
			}
			m := n.member(1)
			return m != nil && m.leads()
		})
	}
	return c.plant()
}

// drifting returns a clock that is fast or slow by a fraction of the true rate.
func drifting(part float64, slow func() bool) func() time.Duration {
	var mu sync.Mutex // the engine reads the clock from any goroutine
	asked, shows := time.Now(), time.Duration(0)
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		now, rate := time.Now(), 1+part
		if slow() {
			rate = 1 - part
		}
		shows, asked = shows+time.Duration(rate*float64(now.Sub(asked))), now
		return shows
	}
}
