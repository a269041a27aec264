package pipeline

import (
	"bytes"
	"encoding/gob"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec/contract"
)

func gobbed(t *testing.T, values ...any) []byte {
	var b bytes.Buffer
	enc := gob.NewEncoder(&b)
	for _, v := range values {
		if err := enc.Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

// Two types with the same fields get different numbers, as one type does in two processes.
func TestGobIsSummedByItsValues(t *testing.T) {
	type line struct{ Text string }
	type reply struct {
		Used  int64
		Lines []line
	}
	type twinLine struct{ Text string }
	type twin struct {
		Used  int64
		Lines []twinLine
	}
	hash := func(values ...any) uint64 {
		data := gobbed(t, values...)
		sum, isGob := hashGob(7, data)
		if !isGob || !mayBeGob(data) {
			t.Fatalf("%x is not taken for gob", data)
		}
		return sum
	}
	for _, text := range []string{"", "short", strings.Repeat("long", 100), strings.Repeat("huge", 1<<22)} {
		first := hash(reply{5, []line{{text}}}, line{"next"})
		if first != hash(twin{5, []twinLine{{text}}}, twinLine{"next"}) {
			t.Errorf("with a text of %d bytes, the numbers of types count", len(text))
		}
		if first == hash(reply{6, []line{{text}}}, line{"next"}) || first == hash(reply{5, []line{{text}}}, line{"last"}) {
			t.Errorf("with a text of %d bytes, a changed value does not count", len(text))
		}
	}
	whole := gobbed(t, reply{Used: 5})
	for _, other := range [][]byte{whole[:len(whole)-1], append(whole, 0), []byte(`{"used": 5}`), gobbed(t, "a type that gob predefines")} {
		if _, isGob := hashGob(7, other); isGob {
			t.Errorf("%x is taken for a stream with definitions", other)
		}
	}
}

// Records are stored, so this hash must never change.
func TestHashOfGobStays(t *testing.T) {
	stream := []byte("\x1b\x7f\x03\x01\x01\x05reply\x01\xff\x80\x00\x01\x01\x01\x04Used\x01\x04\x00\x00\x00\x05\xff\x80\x01\x0a\x00")
	if sum, _ := hashGob(7, stream); sum != hashResult(7, []byte{1, 10, 0}, &checksummer{}) {
		t.Errorf("the sum is %#x, want that of the value", sum)
	}
}

// Version 0.19 hashed all bytes of a gob stream. Its other sums still count, also those in snapshots.
func TestSumsOfBothForms(t *testing.T) {
	stored := func(s sums, old bool) sumForm {
		data := s.appendTo(nil)
		if old {
			data[1] &^= flagNotOld
		}
		read, err := readSums(data, 20)
		if err != nil || read.by != contract.CompareResults {
			t.Fatalf("the sums are read as %+v, %v", read, err)
		}
		return read.form()
	}
	open := sums{by: contract.CompareResults, settled: 10, open: 1}
	withGob := open
	withGob.lastGob = 11
	plain, values, old := stored(open, false), stored(withGob, false), stored(open, true)
	if !plain.fits(old) || !plain.fits(values) || !values.fits(values) || !old.fits(old) {
		t.Error("sums that are equal for equal results are not compared")
	}
	if values.fits(old) || old.fits(values) {
		t.Error("a sum of gob's values is compared with one that may have all its bytes")
	}
	if empty := stored(sums{by: contract.CompareResults, settled: 10}, true); !empty.fits(values) {
		t.Error("an old snapshot without open results keeps the next record from being compared")
	}
}
