package hashicorp

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

func TestMachine(t *testing.T) {
	for name, wrap := range map[string]func(*store) raft.FSM{
		"FSM":         func(s *store) raft.FSM { return s },
		"BatchingFSM": func(s *store) raft.FSM { return batchingStore{s} },
	} {
		t.Run(name, func(t *testing.T) {
			storagetest.StateMachine(t, storagetest.MachineConfig{
				New: func(testing.TB) storagetest.MachinePlace {
					return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return NewMachine(wrap(newStore())), nil }}
				},
				Command: func(i int) []byte { return fmt.Appendf(make([]byte, tokenBytes), "key%d=%d", i%7, i) },
				State: func(m engine.StateMachine) (string, error) {
					return fmt.Sprint(m.(*Machine).fsm.(interface{ all() map[string]versioned }).all()), nil
				},
			})
		})
	}
}

// sizing is a [raft.BatchingFSM] that responds with the index of each command.
type sizing struct {
	raft.FSM
	largest int
}

func (s *sizing) ApplyBatch(logs []*raft.Log) (responses []any) {
	s.largest = max(s.largest, len(logs))
	for _, log := range logs {
		responses = append(responses, log.Index)
	}
	return responses
}

func TestBatchesAreBounded(t *testing.T) {
	var logs []*raft.Log
	for i := range uint64(200) {
		logs = append(logs, &raft.Log{Index: i})
	}
	fsm := new(sizing)
	for i, response := range apply(fsm, logs) {
		if response != uint64(i) {
			t.Fatalf("command %d got the response %v", i, response)
		}
	}
	if want := raft.DefaultConfig().MaxAppendEntries; fsm.largest != want {
		t.Errorf("the largest batch has %d commands, want %d", fsm.largest, want)
	}
}
