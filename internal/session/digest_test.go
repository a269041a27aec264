package session

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// firstOf returns the first command of session 1, with the given data.
func firstOf(data string) Entry {
	return Entry{Op: OpCommand, Session: 1, Serial: 1, Data: []byte(data)}
}

func restored(t *testing.T, table *Table) *Table {
	t.Helper()
	again, err := ReadTable(table.AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	return again
}

func TestOtherDataUnderAUsedSerial(t *testing.T) {
	at := codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: 2}
	for bytesMax, want := range map[uint64]*contract.SerialReusedError{
		100: {Session: 1, Serial: 1, LogID: at, Result: []byte("a at 2")},
		1:   {Session: 1, Serial: 1, LogID: at, ResultLost: true},
	} {
		table := NewTable()
		table.SetLevel(DigestLevel)
		begin(t, table, 1, Entry{Op: OpRegister, Capacity: 1, BytesMax: bytesMax})
		begin(t, table, 2, firstOf("a"))
		for _, table := range []*Table{table, restored(t, table)} {
			if v := begin(t, table, 3, firstOf("b")); v.Do || !reflect.DeepEqual(v.Err, want) {
				t.Errorf("other data gets %+v, want %+v", v, want)
			}
			if v := begin(t, table, 4, firstOf("a")); v.Do || errors.As(v.Err, new(*contract.SerialReusedError)) {
				t.Errorf("a retry gets %+v", v)
			}
		}
	}
}

// A replica that was restored below the level knows less than the others, but must write the same
// snapshots.
func TestSnapshotsAgreeAcrossTheRise(t *testing.T) {
	running := NewTable()
	begin(t, running, 1, register(1))
	begin(t, running, 2, firstOf("a"))
	if old := running.AppendTo(nil); old[0] != TableVersion {
		t.Fatalf("below the level, the table has version %d", old[0])
	}
	other := restored(t, running)
	if v := begin(t, running, 3, firstOf("b")); !errors.As(v.Err, new(*contract.SerialReusedError)) {
		t.Errorf("a replica that has applied the command answers %+v", v)
	}
	if v := begin(t, other, 3, firstOf("b")); v.Do || string(v.Data) != "a at 2" {
		t.Errorf("a replica without the digest answers %+v, want the first answer", v)
	}

	// Version, 1 session, its ID, limit, acknowledged serial, 2 commands. Only the second has a
	// digest: the two checksums of "123456789", which their standards give.
	const want = "02 01 01 64 00 02  01 010102 02 06 612061742032" +
		"02 010105 06 2639f4cb 839206e3 0e 3132333435363738392061742035"
	for _, table := range []*Table{running, other} {
		table.SetLevel(DigestLevel)
		begin(t, table, 5, Entry{Op: OpCommand, Session: 1, Serial: 2, Data: []byte("123456789")})
		encoded := table.AppendTo(nil)
		if got := hex.EncodeToString(encoded); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("the table is %s, want %s", got, want)
		}
		if !bytes.Equal(restored(t, table).AppendTo(nil), encoded) {
			t.Error("the table has another encoding after it was read")
		}
		for n := range encoded {
			if _, err := ReadTable(encoded[:n]); !errors.Is(err, codec.ErrCorrupt) {
				t.Errorf("the first %d bytes: %v", n, err)
			}
		}
		encoded[0] = TableVersion
		if _, err := ReadTable(encoded); !errors.Is(err, codec.ErrCorrupt) {
			t.Errorf("a digest in version 1: %v", err)
		}
	}
}

func TestDigestTellsSealedCommandsApart(t *testing.T) {
	for _, checksum := range []func([]byte) uint32{codec.Checksum, crc32.ChecksumIEEE} {
		seal := func(s string) []byte { return binary.LittleEndian.AppendUint32([]byte(s), checksum([]byte(s))) }
		if digestOf(seal("pay 1")) == digestOf(seal("pay 2")) {
			t.Error("two commands that end with their own checksum have one digest")
		}
	}
}
