package histories

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"math/rand/v2"
	"sync/atomic"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

// state is a state machine that counts writes, and derives each result from the count. The history
// knows which write has each position, so the count stands for the whole sequence.
type state struct {
	history *history
	machine *site.Machine
	writes  atomic.Int64
	// last is the newest entry that the count includes. Only the node's applier uses it.
	last engine.LogID
	// restores counts the calls of Restore.
	restores atomic.Int64
	// sources counts the results of Snapshot that are not closed yet.
	sources atomic.Int64
}

func (s *state) count() int { return int(s.writes.Load()) }

func (s *state) get() stored { return stored{s.count(), s.last} }

func (s *state) set(to stored) {
	s.writes.Store(int64(to.Count))
	s.last = to.Last
}

func (s *state) Apply(entries []engine.Entry, results []engine.Result) error {
	s.machine.Cost.SpendApply(len(entries))
	for i, e := range entries {
		position := s.count() + 1
		size := s.history.apply(s.machine.ID, position, e)
		s.set(stored{position, e.ID})
		results[i].Data = bytes.Clone(resultAt(position, size))
	}
	return nil
}

type savedCount struct {
	engine.SnapshotFunc
	of *state
}

func (c savedCount) Close() error {
	c.of.sources.Add(-1)
	return nil
}

func (s *state) Snapshot() (engine.SnapshotSource, error) {
	s.sources.Add(1)
	saved := s.get()
	return savedCount{func(w io.Writer) error {
		return json.NewEncoder(w).Encode(saved)
	}, s}, nil
}

func (s *state) Restore(r io.Reader) error {
	s.machine.Cost.SpendApply(10)
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	var saved stored
	if err := json.Unmarshal(data, &saved); err != nil {
		return err
	}
	s.restores.Add(1)
	if s.count() == 0 {
		s.history.saw("start from a snapshot")
	} else {
		s.history.saw("snapshot installed")
	}
	s.set(saved)
	return nil
}

const wordBytes = 8

func encode(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// payload returns the data of a write: its number, repeated.
func payload(number, size int) []byte { return bytes.Repeat(encode(number), size/wordBytes) }

// numberOf returns the number in a payload, or 0 if the data is not a payload.
func numberOf(data []byte) uint64 {
	if len(data) < wordBytes || !bytes.HasPrefix(data, data[wordBytes:]) {
		return 0
	}
	return binary.BigEndian.Uint64(data)
}

// noise has the bytes of all results.
var noise = func() []byte {
	data := make([]byte, 2*answerBytesMax)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}()

// resultAt returns the result of the write at a position. It has no pattern, so any part that is
// moved, or taken from another result, differs.
func resultAt(position, size int) []byte { return noise[position:][:size] }
