package main

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"maps"
	"strings"
	"testing"
)

// inParts encodes a state as the program of 0.13 does.
func inParts(t *testing.T, parts ...map[string]string) []byte {
	b := bytes.NewBufferString(fmt.Sprintf("\x80 %d keys;", len(parts)))
	encoder := gob.NewEncoder(b)
	for _, part := range parts {
		if err := encoder.Encode(part); err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

// checkRestore checks that data restores a state, and that no part of it changes one.
func checkRestore(t *testing.T, data []byte, want map[string]string) {
	t.Helper()
	s := withOldSnapshots{&store{values: map[string]string{"kept": "yes"}}}
	for n := range min(len(data), 1000) {
		if s.Restore(bytes.NewReader(data[:n])) == nil || s.get("kept") == "" {
			t.Fatalf("the first %d of %d bytes pass for a whole state", n, len(data))
		}
	}
	if err := s.Restore(bytes.NewReader(data)); err != nil || s.values == nil || !maps.Equal(s.values, want) {
		t.Errorf("restored %d of %d keys: %v", len(s.values), len(want), err)
	}
}

func TestSnapshotLoadsInAllEditions(t *testing.T) {
	for _, keys := range []int{0, 1, 1000} {
		want := map[string]string{}
		for i := range keys {
			want[fmt.Sprint("\xfe", i)] = strings.Repeat("\xff", i%100*4)
		}
		source, err := (&store{values: want}).Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var data bytes.Buffer
		if _, err := source.WriteTo(&data); err != nil {
			t.Fatal(err)
		}
		checkRestore(t, data.Bytes(), want)

		// All earlier editions read a snapshot without a header as a single map.
		got := map[string]string{}
		if err := gob.NewDecoder(&data).Decode(&got); err != nil || !maps.Equal(got, want) {
			t.Errorf("an earlier edition restores %d of %d keys: %v", len(got), keys, err)
		}
	}
}

func TestReleasedSnapshotLoads(t *testing.T) {
	// The program of 0.12 wrote these bytes.
	const released = "\x80 3 keys;\x17\x7f\x04\x01\x01\bsnapshot\x01\xff\x80\x00\x01\f\x01\f\x00\x00\b\xff\x80\x00\x01\x01a\x011\b\xff\x80\x00\x01\x01b\x012\a\xff\x80\x00\x01\x01c\x00"
	want := map[string]string{"a": "1", "b": "2", "c": ""}
	checkRestore(t, []byte(released), want)
	checkRestore(t, inParts(t, map[string]string{"a": "1", "b": "2"}, map[string]string{"c": ""}), want)
	checkRestore(t, inParts(t), nil)
}
