package engine

import (
	"io"
	"strings"
	"testing"
)

func TestSnapshotFuncCountsBytesAndKeepsErrors(t *testing.T) {
	source := SnapshotFunc(func(w io.Writer) error {
		_, _ = io.WriteString(w, "one,")
		_, err := io.WriteString(w, "two")
		return err
	})
	var out strings.Builder
	if n, err := source.WriteTo(&out); n != 7 || err != nil || out.String() != "one,two" {
		t.Errorf("wrote %q, and returned %d and %v", &out, n, err)
	}

	r, closed := io.Pipe()
	_ = r.Close()
	if n, err := source.WriteTo(closed); n != 0 || err != io.ErrClosedPipe {
		t.Errorf("got %d and %v, want no bytes and the writer's error", n, err)
	}
}
