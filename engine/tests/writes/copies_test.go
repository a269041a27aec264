package writes

import (
	"bytes"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// careless overwrites each command, keeps it, and answers all of them from one buffer.
type careless struct {
	answer []byte
	kept   [][]byte
}

func (c *careless) Apply(entries []engine.Entry, results []engine.Result) error {
	for i, e := range entries {
		c.answer = append(c.answer[:0], e.Data...)
		results[i] = engine.Result{Data: c.answer}
		copy(e.Data, bytes.ToUpper(e.Data))
		c.kept = append(c.kept, e.Data)
	}
	return nil
}

// TestStateMachineSharesNoMemory with the log, with callers, or with later entries.
func TestStateMachineSharesNoMemory(t *testing.T) {
	t.Parallel()
	for _, compression := range []codec.Compression{codec.CompressionNone, codec.CompressionS2} {
		sm := &careless{answer: make([]byte, 0, 1<<20)}
		node := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.Compression = compression })
		session, err := node.OpenSession(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var commands [][]byte
		var results []engine.Result
		for i, size := range []int{1, 100, 1000, 1000, 1000, 1000, 1000, 100_000, 100_000, 1} {
			command, propose := bytes.Repeat([]byte{'a' + byte(i)}, size), node.Propose
			if i%2 == 1 {
				propose = session.Do
			}
			result, err := propose(t.Context(), command)
			if err != nil {
				t.Fatal(err)
			}
			commands, results = append(commands, command), append(results, result)
		}
		for i, command := range commands {
			if !bytes.Equal(results[i].Data, command) || !bytes.Equal(sm.kept[i], bytes.ToUpper(command)) {
				t.Errorf("%v: command %d has the result %.8q, and is kept as %.8q", compression, i, results[i].Data, sm.kept[i])
			}
			// The second read shows whether the first one could change the log.
			for range 2 {
				logged, err := testbed.ReadAll(t.Context(), node, results[i].LogID.Index, results[i].LogID.Index)
				if err != nil || !bytes.HasSuffix(logged[0].Data, command) {
					t.Fatalf("%v: the log lacks command %d at %v: %v", compression, i, results[i].LogID, err)
				}
				clear(logged[0].Data)
			}
		}
	}
}
