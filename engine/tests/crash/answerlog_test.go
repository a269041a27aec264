package crash

import (
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/millrace/millrace/codec"
)

// answerLog records the answers that clients got.
//
// Owner: none; mu guards everything, because clients and a test use it concurrently.
type answerLog struct {
	mu      sync.Mutex
	ack     map[identity]codec.LogID
	refuse  map[identity]bool
	open    map[identity]bool
	lost    int // answered with an unknown outcome
	changed chan struct{}
}

func newAnswerLog() *answerLog {
	return &answerLog{ack: map[identity]codec.LogID{}, refuse: map[identity]bool{}, open: map[identity]bool{}, changed: make(chan struct{})}
}

// asked is called before a put is proposed for the first time.
func (b *answerLog) asked(id identity) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open[id] = true
}

// acked is called when a put was answered with a result.
func (b *answerLog) acked(id identity, at codec.LogID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.open, id)
	b.ack[id] = at
	close(b.changed)
	b.changed = make(chan struct{})
}

// refused is called when a put certainly had no effect and won't be tried again.
func (b *answerLog) refused(id identity) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.open, id)
	b.refuse[id] = true
}

// unknown is called when the outcome of a put is unknown.
func (b *answerLog) unknown(id identity) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.open, id)
	b.lost++
}

// counts returns how many puts are acknowledged, and how many are in flight.
func (b *answerLog) counts() (acked, inFlight int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.ack), len(b.open)
}

// promises is what an answerLog had recorded at one moment.
type promises struct {
	ack    map[identity]codec.LogID
	refuse map[identity]bool
}

func (b *answerLog) promises() promises {
	b.mu.Lock()
	defer b.mu.Unlock()
	return promises{maps.Clone(b.ack), maps.Clone(b.refuse)}
}

// errLost marks a lost acknowledged put among the findings of the checker.
var errLost = errors.New("an acknowledged put is lost")

// check compares the promises with the nodes' logs.
func (p promises) check(logs map[codec.NodeID]diskLog) error {
	copies := make(map[identity]int, len(p.ack))
	sums := map[codec.LogID]uint32{}
	for node, l := range logs {
		if err := p.checkLog(l, copies, sums); err != nil {
			return fmt.Errorf("log of node %d: %w", node, err)
		}
	}
	quorum := len(logs)/2 + 1
	places := make(map[codec.LogID]identity, len(p.ack))
	for id, at := range p.ack {
		if other, ok := places[at]; ok {
			return fmt.Errorf("%v and %v were both acknowledged at %v", id, other, at)
		}
		places[at] = id
	}
	missing := 0
	var first error
	for id, at := range p.ack {
		if copies[id] < quorum {
			missing++
			first = fmt.Errorf("%v, acknowledged at %v, is in %d of %d logs (%s)", id, at, copies[id], len(logs), ends(logs))
		}
	}
	if missing > 0 {
		return fmt.Errorf("%w: %d of %d; one of them: %w", errLost, missing, len(p.ack), first)
	}
	return nil
}

// checkLog checks a single log, and counts in copies the acknowledged puts that it holds at their
// log ids.
func (p promises) checkLog(l diskLog, copies map[identity]int, sums map[codec.LogID]uint32) error {
	seen := make(map[identity]codec.LogID, len(l.entries))
	last := map[uint64]uint64{}
	for i, e := range l.entries {
		if e.ID.Index != codec.Index(i+1) {
			return fmt.Errorf("entry %v is at index %d", e.ID, i+1)
		}
		sum := codec.Checksum(e.Data)
		if other, ok := sums[e.ID]; ok && other != sum {
			return fmt.Errorf("entry %v differs from the one in another log", e.ID)
		}
		sums[e.ID] = sum
		if e.Kind != codec.EntryNormal {
			continue
		}
		id, err := readPut(e.Data)
		if err != nil {
			return fmt.Errorf("entry %v: %w", e.ID, err)
		}
		if at, ok := seen[id]; ok {
			return fmt.Errorf("%v appears twice, at %v and %v", id, at, e.ID)
		}
		if id.serial <= last[id.client] {
			return fmt.Errorf("%v at %v comes after serial %d", id, e.ID, last[id.client])
		}
		if p.refuse[id] {
			return fmt.Errorf("%v is at %v, but its client was told that it had no effect", id, e.ID)
		}
		seen[id], last[id.client] = e.ID, id.serial
		switch at, ok := p.ack[id]; {
		case ok && at == e.ID:
			copies[id]++
		case ok:
			return fmt.Errorf("%v was acknowledged at %v, but is at %v", id, at, e.ID)
		}
	}
	return nil
}

func ends(logs map[codec.NodeID]diskLog) string {
	var s []byte
	for node := codec.NodeID(1); node <= codec.NodeID(len(logs)); node++ {
		l := logs[node]
		at := codec.LogID{}
		if n := len(l.entries); n > 0 {
			at = l.entries[n-1].ID
		}
		s = fmt.Appendf(s, "log %d ends at %v; ", node, at)
	}
	return string(s[:max(len(s)-2, 0)])
}
