package wal

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/codec"
)

// aheadMax is the number of read-ahead runs per group, enough for the state machine and several
// lagging peers.
const aheadMax = 8

// readAhead caches frames that the reader read together with a requested one, so that small frames
// are not read one at a time.
//
// Owner: none; mu, because the reader adds frames while the group's loop takes them.
type readAhead struct {
	mu   sync.Mutex
	runs []readAheadRun // oldest first
}

type readAheadRun struct {
	epoch  uint64 // epoch of the group at the time of the request
	last   codec.Index
	frames []codec.Frame // not empty
}

func (a *readAhead) put(epoch uint64, frames []codec.Frame) {
	if len(frames) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.runs) == aheadMax {
		a.runs = slices.Delete(a.runs, 0, 1)
	}
	a.runs = append(a.runs, readAheadRun{epoch, frames[len(frames)-1].Meta().Last(), frames})
}

// take returns the frame that contains an entry, if cached. It drops the frames before it, since
// reads are sequential.
func (a *readAhead) take(epoch uint64, i codec.Index) (codec.Frame, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n := len(a.runs) - 1; n >= 0; n-- {
		r := &a.runs[n]
		if r.epoch != epoch || r.last+1 == i {
			a.runs = slices.Delete(a.runs, n, n+1)
			continue
		}
		if i > r.last || i < r.frames[0].Meta().First {
			continue
		}
		for r.frames[0].Meta().Last() < i {
			r.frames[0] = codec.Frame{}
			r.frames = r.frames[1:]
		}
		return r.frames[0], true
	}
	return codec.Frame{}, false
}

func (a *readAhead) clear() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.runs = nil
}
