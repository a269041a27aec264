package testbed

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Register is a state machine that stores every entry with its index, and answers with the number
// of entries.
type Register struct {
	Mu      sync.Mutex
	Changed chan struct{} // closed at the next Apply
	IDs     []codec.LogID
	Datas   []string
	Hashes  []uint32 // over the first entry, the first two and so on
	Fail    error    // returned by the next Apply
	Blind   bool     // keep nothing: for benchmarks
}

// NewRegister returns an empty register.
func NewRegister() *Register { return &Register{Changed: make(chan struct{})} }

// Apply implements [contract.StateMachine].
func (s *Register) Apply(entries []codec.Entry, results []contract.Result) error {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.Fail != nil || s.Blind {
		return s.Fail
	}
	var id []byte
	for i, e := range entries {
		s.IDs = append(s.IDs, e.ID)
		s.Datas = append(s.Datas, string(e.Data))
		hash := uint32(0)
		if n := len(s.Hashes); n > 0 {
			hash = s.Hashes[n-1]
		}
		id = binary.AppendUvarint(id[:0], uint64(e.ID.Leader.Term))
		id = binary.AppendUvarint(id, uint64(e.ID.Leader.Node))
		id = binary.AppendUvarint(id, uint64(e.ID.Index))
		hash = crc32.Update(hash, crc32.IEEETable, id)
		s.Hashes = append(s.Hashes, crc32.Update(hash, crc32.IEEETable, e.Data))
		results[i].Data = strconv.AppendInt(nil, int64(len(s.Datas)), 10)
	}
	close(s.Changed)
	s.Changed = make(chan struct{})
	return nil
}

// Len returns the number of entries.
func (s *Register) Len() int {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return len(s.Datas)
}

// Await waits until the register has n entries and returns the hash of those, ignoring later ones.
func (s *Register) Await(t testing.TB, n int) uint32 {
	t.Helper()
	timeout := time.After(20 * time.Second)
	for {
		s.Mu.Lock()
		changed, have, hash := s.Changed, len(s.Datas), uint32(0)
		if n > 0 && have >= n {
			hash = s.Hashes[n-1]
		}
		s.Mu.Unlock()
		if have >= n {
			return hash
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("%d of %d entries were applied in 20 s", have, n)
		}
	}
}

// Holds reports whether the register has the entry.
func (s *Register) Holds(data string) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, v := range slices.Backward(s.Datas) {
		if v == data {
			return true
		}
	}
	return false
}
