package join

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
)

// largest returns the state of a node that has accepted the largest membership, with the longest
// addresses.
func largest() Saved {
	s := Saved{Added: true, Cluster: 1<<63 + 1}
	for i := range ExpectMax {
		id := codec.Incarnation(bytes.Repeat([]byte{255 - byte(i)}, len(codec.Incarnation{})))
		address := fmt.Sprintf("%s%02d:65535", strings.Repeat("a", codec.AddressBytesMax-8), i)
		s.Accepted.Nodes = append(s.Accepted.Nodes, codec.Node{ID: 1<<40 + codec.NodeID(i), Address: address, Incarnation: id})
		s.Accepted.Acceptors = append(s.Accepted.Acceptors, id)
	}
	s.Accepted.Ballot = Ballot{1 << 60, s.Accepted.Acceptors[0]}
	s.Ballot = s.Accepted.Ballot
	return s
}

// TestStateIsReadAsWritten, in files and messages, which fit into a request of netio.
func TestStateIsReadAsWritten(t *testing.T) {
	want := largest()
	if got, err := ReadFile(want.AppendFile(nil)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the file is read as %+v, %v", got, err)
	}
	sent := Message{Group: 1<<63 - 1, State: &State{ExpectMax, want}, You: "10.0.0.1:7001"}
	b := sent.Encode()
	if got, err := ReadMessage(b); err != nil || !reflect.DeepEqual(*got, sent) {
		t.Errorf("the message is read as %+v, %v", got, err)
	}
	if len(b) > 64<<10 {
		t.Errorf("the largest message has %d bytes, want at most 64 KiB", len(b))
	}
}

// TestDamagedStateIsRefused: every single changed byte of a file is noticed, and messages that
// contradict themselves.
func TestDamagedStateIsRefused(t *testing.T) {
	saved := Saved{Ballot: Ballot{Round: 3}}
	file := saved.AppendFile(nil)
	for i := range file {
		damaged := bytes.Clone(file)
		damaged[i] ^= 1
		if _, err := ReadFile(damaged); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("byte %d of %q is changed: %v", i, file, err)
		}
	}
	later := largest()
	later.Ballot = Ballot{}
	unsorted := largest()
	unsorted.Accepted.Nodes[0], unsorted.Accepted.Nodes[1] = unsorted.Accepted.Nodes[1], unsorted.Accepted.Nodes[0]
	for says, m := range map[string]Message{
		"either a state or":      {},
		"expects 65 nodes":       {State: &State{Expect: ExpectMax + 1}},
		"expects -1 nodes":       {State: &State{Expect: -1}},
		"takes part in ballot 0": {State: &State{Saved: later}},
		"not in order":           {State: &State{Saved: unsorted}},
	} {
		if _, err := ReadMessage(m.Encode()); !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q in it", err, says)
		}
	}
	if _, err := ReadMessage([]byte(`{"Version":4}`)); !errors.Is(err, codec.ErrVersion) {
		t.Errorf("a later version: %v", err)
	}
}

// FuzzReadMessage: bytes of other nodes never cause a panic, and no accepted state breaks a
// formation.
func FuzzReadMessage(f *testing.F) {
	s := largest()
	for _, m := range []Message{{State: &State{ExpectMax, s}}, {State: &State{Expect: 2}}, {Member: &Member{Refused: "no"}}} {
		f.Add(m.Encode())
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		m, err := ReadMessage(b)
		if err != nil || m.State == nil {
			return
		}
		self := codec.Node{ID: 1, Address: "node-1:1", Incarnation: codec.Incarnation{1}}
		part := New(self, m.State.Expect, Saved{})
		part.Hear(0, codec.Node{ID: 2, Address: "node-2:1", Incarnation: codec.Incarnation{2}}, m.State)
		for range 8 {
			part.Advance(0, nil)
			part.WasSaved()
			part.State()
		}
	})
}
