package hashicorp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
	"github.com/millrace/millrace/internal/loopback"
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
	responses, err := apply(fsm, logs)
	check(t, err)
	for i, response := range responses {
		if response != uint64(i) {
			t.Fatalf("command %d got the response %v", i, response)
		}
	}
	if want := raft.DefaultConfig().MaxAppendEntries; fsm.largest != want {
		t.Errorf("the largest batch has %d commands, want %d", fsm.largest, want)
	}
}

// terse is a [raft.BatchingFSM] that leaves out the response to its first command.
type terse struct{ batchingStore }

func (s terse) ApplyBatch(logs []*raft.Log) []any { return s.batchingStore.ApplyBatch(logs)[1:] }

func TestMissingResponseIsAnError(t *testing.T) {
	entries := []engine.Entry{{Data: []byte("12345678a=1")}, {Data: []byte("87654321b=2")}}
	err := NewMachine(terse{batchingStore{newStore()}}).Apply(entries, nil)
	if err == nil || !strings.Contains(err.Error(), "1 responses, want one for each of its 2 commands") {
		t.Errorf("Apply returns %v", err)
	}
}

func TestWritesBesideProposeAreRefused(t *testing.T) {
	fsm, cfg := newStore(), newConfig(t, loopback.Addresses(t, 1), 0)
	cfg.NodeID, cfg.Join, cfg.JoinExpect = 1, nil, 0
	machine := NewMachine(fsm)
	node, err := engine.Open(cfg, machine)
	check(t, err)
	defer node.Close()
	check(t, node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})))
	_, err = node.WaitLeader(t.Context())
	check(t, err)
	for _, command := range []string{"tenant-7/colour=green", "a=1"} {
		_, plain := node.Propose(t.Context(), []byte(command))
		_, pooled := engine.NewSessionPool(node).Do(t.Context(), []byte(command))
		_, _, foreign := NewMachine(newStore()).Propose(t.Context(), node, []byte(command))
		for _, err := range []error{plain, pooled, foreign} {
			if err == nil || !strings.Contains(err.Error(), "write through the Propose") {
				t.Errorf("%s: got %v, want a refusal", command, err)
			}
		}
	}
	_, _, err = machine.Propose(t.Context(), node, []byte("colour=red"))
	check(t, err)
	if all := fsm.all(); len(all) != 1 {
		t.Errorf("the FSM has %v, want only the colour", all)
	}
}
