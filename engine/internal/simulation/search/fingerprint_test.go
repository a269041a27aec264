package search

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/replica"
)

// TestTreatedFieldsExist keeps the lists in step with the engine. After a renaming, a field would
// silently count in full, and multiply the states.
func TestTreatedFieldsExist(t *testing.T) {
	fields, seen := map[string]bool{}, map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(of reflect.Type) {
		if seen[of] {
			return
		}
		seen[of] = true
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(of.Elem())
		case reflect.Struct:
			for field := range of.Fields() {
				fields[of.Name()+"."+field.Name] = true
				visit(field.Type)
			}
		}
	}
	visit(reflect.TypeFor[replica.Replica]())
	for _, types := range treatments {
		for owner, names := range types {
			for name := range strings.FieldsSeq(names) {
				if !fields[owner+"."+name] {
					t.Errorf("a member has no field %s.%s", owner, name)
				}
			}
		}
	}
}

func TestMergesOnlyEqualStates(t *testing.T) {
	s := Scenario{cluster: three}
	m := newMemo(&s)
	after := func(steps string) world {
		s.start = steps
		return s.begin(m, nil).world
	}
	// The last two steps deliver the heartbeats that tell of the commit.
	if after("write2 talk12 talk23 talk12 talk23") != after("write2 talk23 talk12 talk12 talk23") {
		t.Error("the order of two acknowledgements tells states apart")
	}
	if after("write2 talk12").nodes[1] == after("write2 talk23").nodes[1] {
		t.Error("a leader's state does not show which follower has acknowledged")
	}
}
