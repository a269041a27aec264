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
