package session

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/codec"
)

func TestSmallAnswersAllocateNothing(t *testing.T) {
	table, serial, answer := NewTable(), uint64(0), []byte("answer")
	begin(t, table, 1, register(1))
	allocations := testing.AllocsPerRun(100, func() {
		serial++
		table.Begin(codec.LogID{}, &Entry{Op: OpCommand, Session: 1, Serial: serial, Answered: serial - 1})
		table.Finish(1, serial, answer)
	})
	if allocations != 0 {
		t.Errorf("%v allocations for each command", allocations)
	}
}

// TestSlidingWindowKeepsItsAnswers, and those of a share, although buffers are reused.
func TestSlidingWindowKeepsItsAnswers(t *testing.T) {
	const window = 3 * movesMax
	table, serial := NewTable(), uint64(0)
	begin(t, table, 1, Entry{Op: OpRegister, Capacity: 1, BytesMax: 1 << 20})
	slide := func() {
		for range 3 * window {
			serial++
			answered := max(serial, window) - window
			begin(t, table, codec.Index(serial), put(1, serial, answered))
			if v := begin(t, table, 0, put(1, answered+1, answered)); string(v.Data) != fmt.Sprint("put at ", answered+1) {
				t.Fatalf("retry of %d: %+v", answered+1, v)
			}
		}
	}
	slide()
	want, share := table.AppendTo(nil), table.Share()
	slide()
	var got bytes.Buffer
	if _, err := share.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the share has changed; error: %v", err)
	}
	share.Release()
	slide()
}

func TestUvarintAgreesWithTheLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 100_000 {
		src, continued := make([]byte, random.IntN(14)), random.IntN(12)
		for i := range src {
			if src[i] = byte(random.Uint32()) >> random.IntN(8); i < continued {
				src[i] |= 0x80
			}
		}
		want, n := binary.Uvarint(src)
		valid := n == len(binary.AppendUvarint(nil, want))
		r := reader{src: src}
		if got := r.uvarint(); r.failed == valid || (valid && (got != want || len(r.src) != len(src)-n)) {
			t.Fatalf("%x: got %d and %+v, want %d of %d bytes", src, got, r, want, n)
		}
	}
}
