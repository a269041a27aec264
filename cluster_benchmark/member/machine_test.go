package member

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
)

// written returns a state's bytes.
func written(t testing.TB, s *state) string {
	t.Helper()
	var out strings.Builder
	if n, err := s.WriteTo(&out); err != nil || n != int64(out.Len()) {
		t.Fatalf("%d of %d bytes: %v", n, out.Len(), err)
	}
	return out.String()
}

func TestMachineConforms(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			return storagetest.MachinePlace{Open: func() (engine.StateMachine, error) { return new(machine), nil }}
		},
		Command: func(i int) []byte {
			return command(uint64(i + 1))
		},
		State: func(m engine.StateMachine) (string, error) { return written(t, m.(*machine).capture()), nil },
	})
}

// TestStates: states of any size survive encoding, and other bytes are rejected.
func TestStates(t *testing.T) {
	s := &state{7, make([]uint64, 200_000)}
	text := written(t, s)
	again, err := readState(strings.NewReader(text))
	if err != nil || written(t, again) != text {
		t.Fatalf("%v, %v", again, err)
	}
	small := written(t, &state{7, []uint64{5, 6}})
	for n := range small {
		if _, err := readState(strings.NewReader(small[:n])); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("cut at %d of %d: %v", n, len(small), err)
		}
	}
	if _, err := readState(strings.NewReader(small + "x")); !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("with more behind it: %v", err)
	}
	if _, err := readState(strings.NewReader("\x02" + small[1:])); !errors.Is(err, codec.ErrVersion) {
		t.Errorf("another version: %v", err)
	}
}

func FuzzReadState(f *testing.F) {
	f.Add([]byte(written(f, &state{7, []uint64{5, 6}})))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := readState(bytes.NewReader(b)); err == nil && len(written(t, s)) > len(b) {
			t.Errorf("%x made %+v", b, s)
		}
	})
}
