package main

import (
	"maps"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
)

func TestSnapshotReadsBothFormsAndKeepsItsMoment(t *testing.T) {
	for released, want := range map[string]string{
		`{}`:                     `[]`,
		`{"a":"1","b":"\u003c"}`: `[["YQ==","MQ=="],["Yg==","PA=="]]`,
		`[]`:                     `[]`,
		`[["/w==","MQ=="]]`:      `[["/w==","MQ=="]]`,
	} {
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
		if _, err := source.WriteTo(&written); err != nil || written.String() != want {
			t.Errorf("wrote %s, %v; want %s", &written, err, want)
		}
	}
}

func TestSnapshotKeepsBytesThatAreNotUTF8(t *testing.T) {
	for _, want := range []map[string]string{
		{"caf\xe9": "1", "caf\xe8": "2", "café": "3", "": ""},
		{"key": "\xff\x00"},
		{"\xc3": "\xa9"}, // valid only if they are joined
	} {
		var from, to shard
		for key, value := range want {
			from.values.Set(key, value)
		}
		var written strings.Builder
		if err := (saved{&from.values}).write(&written); err != nil {
			t.Fatal(err)
		}
		err := to.Restore(strings.NewReader(written.String()))
		if got := maps.Collect(to.values.Scan); err != nil || !maps.Equal(got, want) {
			t.Errorf("restored %q, %v; want %q", got, err, want)
		}
	}
}
