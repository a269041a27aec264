package pebblestate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// stateOf returns a state with the log ID idAt(5), made as the package comment describes.
func stateOf(pairs string) []byte {
	state := []byte("pebblestate 1\n" +
		"\x00\x00\x00\x00\x00\x00\x00\x02\x80\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x05" +
		pairs + "\x00")
	return binary.BigEndian.AppendUint32(state, crc32.Checksum(state, crc32.MakeTable(crc32.Castagnoli)))
}

// TestFormat fails if the format changes, which would make existing backups unreadable.
func TestFormat(t *testing.T) {
	s := open(t, vfs.NewMem())
	set(t, s, 5, "=", "ab=xyz")
	if got, want := saved(t, s), stateOf("\x01\x00"+"\x03\x03abxyz"); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestKeysMustAscend(t *testing.T) {
	s := open(t, vfs.NewMem())
	for _, second := range []string{"a", "b"} {
		var state bytes.Buffer
		w := NewWriter(&state)
		check(t, w.Add([]byte("b"), nil))
		for i, err := range []error{w.Add([]byte(second), nil), w.Add([]byte("c"), nil), w.Close()} {
			if !errors.Is(err, ErrOrder) {
				t.Errorf("%s after b: call %d returned %v, want %v", second, i, err, ErrOrder)
			}
		}
		if err := s.CheckState(bytes.NewReader(stateOf("\x02\x00b\x02\x00" + second))); !errors.Is(err, ErrInvalidState) {
			t.Errorf("%s after b: CheckState returned %v, want %v", second, err, ErrInvalidState)
		}
	}
}
