package snapshots

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestRestoreEntryBytes: each step is read as it was written. Other lengths are corrupt, and
// entries of later versions are reported as such.
func TestRestoreEntryBytes(t *testing.T) {
	t.Parallel()
	for _, e := range []Entry{
		{Step: StepBegin, Token: Token{1}},
		{Step: StepPart, Token: Token{2}, Part: 3, Bytes: []byte("state")},
		{Step: StepEnd, Token: Token{3}, Part: 4, Size: 500, Hash: codec.SnapshotHash{7}},
		{Step: StepDrop, Token: Token{4}},
	} {
		b := e.Append(nil)
		if got, err := ReadEntry(b); err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("step %d reads back as %+v, %v", e.Step, got, err)
		}
		for n := range len(b) {
			if e.Step == StepPart && n > PartOverhead {
				break // a part may have any length
			}
			if _, err := ReadEntry(b[:n]); !errors.Is(err, codec.ErrCorrupt) {
				t.Errorf("step %d cut to %d of %d Bytes: %v, want ErrCorrupt", e.Step, n, len(b), err)
			}
		}
		if _, err := ReadEntry(append(bytes.Clone(b), 0)); e.Step != StepPart && !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("step %d with a byte behind it: %v, want ErrCorrupt", e.Step, err)
		}
		b[1] = 9
		if _, err := ReadEntry(b); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("a step that there is none of: %v, want ErrCorrupt", err)
		}
		b[0] = entryVersion + 1
		if _, err := ReadEntry(b); !errors.Is(err, codec.ErrVersion) || errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("a later version: %v, want ErrVersion alone", err)
		}
	}
}

func FuzzRestoreEntry(f *testing.F) {
	for _, e := range []Entry{
		{Step: StepBegin}, {Step: StepPart, Part: 7, Bytes: []byte("x")}, {Step: StepEnd, Part: 1, Size: 2, Hash: codec.SnapshotHash{3}}, {Step: StepDrop},
	} {
		f.Add(e.Append(nil))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		e, err := ReadEntry(src)
		switch {
		case err == nil && !bytes.Equal(e.Append(nil), src):
			t.Fatalf("%x reads as %+v, which is written as %x", src, e, e.Append(nil))
		case err != nil && !errors.Is(err, codec.ErrCorrupt) && !errors.Is(err, codec.ErrVersion):
			t.Fatalf("%x: %v", src, err)
		}
	})
}
