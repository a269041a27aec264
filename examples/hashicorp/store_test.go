package hashicorp

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// store is a key-value store as programs on hashicorp/raft write it. The version of a value is the
// index of its entry.
type store struct {
	mu     sync.Mutex
	values map[string]versioned
}

type versioned struct {
	Value   string
	Version uint64
}

func newStore() *store { return &store{values: map[string]versioned{}} }

// Apply executes KEY=VALUE, and responds with the previous value or an error.
func (s *store) Apply(log *raft.Log) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, value, ok := strings.Cut(string(log.Data), "=")
	if !ok {
		return fmt.Errorf("%q has no =", log.Data)
	}
	previous := s.values[key]
	s.values[key] = versioned{value, log.Index}
	return previous
}

func (s *store) all() map[string]versioned {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.values)
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) { return frozen(s.all()), nil }

func (s *store) Restore(r io.ReadCloser) error {
	defer r.Close()
	values := map[string]versioned{}
	if err := json.NewDecoder(r).Decode(&values); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	return nil
}

type frozen map[string]versioned

func (f frozen) Persist(sink raft.SnapshotSink) error {
	b, err := json.Marshal(f)
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		return sink.Cancel() // hides the error, as real programs do
	}
	return sink.Close()
}

func (frozen) Release() {}

// batchingStore is a [raft.BatchingFSM].
type batchingStore struct{ *store }

func (s batchingStore) Apply(*raft.Log) any { panic("want ApplyBatch") }

func (s batchingStore) ApplyBatch(logs []*raft.Log) (responses []any) {
	for _, log := range logs {
		responses = append(responses, s.store.Apply(log))
	}
	return responses
}
