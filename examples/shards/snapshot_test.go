package main

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

func TestSnapshotKeepsItsFormatAndItsMoment(t *testing.T) {
	for _, released := range []string{`{}`, `{"a":"1","b":"\u003c"}`} {
		s := &shard{group: 1}
		if err := s.Restore(strings.NewReader(released)); err != nil {
			t.Fatal(err)
		}
		source, err := s.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Apply([]engine.Entry{{Data: []byte("a=later")}}, nil); err != nil {
			t.Fatal(err)
		}
		var written strings.Builder
		if _, err := source.WriteTo(&written); err != nil || written.String() != released {
			t.Errorf("wrote %s, %v; want %s", &written, err, released)
		}
	}
}
