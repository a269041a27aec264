package blocks

import (
	"encoding/binary"
	"math/bits"
	"reflect"
	"slices"
	"unsafe"
)

type packs uint8

const (
	packsUnknown packs = iota
	packsYes
	packsNo
)

// wordsMax is the largest number of words in an element that can be packed.
const wordsMax = 16

// packsOf reports whether a type consists of whole words without pointers.
func packsOf[T any]() packs {
	t := reflect.TypeFor[T]()
	if !plainBytes(t) || t.Size() == 0 || t.Size()%4 != 0 || t.Size() > 4*wordsMax || t.Align()%4 != 0 {
		return packsNo
	}
	return packsYes
}

func plainBytes(t reflect.Type) bool {
	switch k := t.Kind(); k {
	case reflect.Array:
		return plainBytes(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if !plainBytes(field.Type) {
				return false
			}
		}
		return true
	default:
		return k >= reflect.Bool && k <= reflect.Complex128 && k != reflect.Uintptr
	}
}

// words returns the elements as words. Their layout doesn't matter, because they are only read back
// into the same type in this process.
func words[T any](b []T) []uint32 {
	return unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b))*unsafe.Sizeof(b[0])/4)
}

// A packed element begins with two bits for each word, rounded up to whole bytes. They give the
// number of bytes that follow for the word, which encode how its difference to the previous element
// has changed: 0 if it hasn't, else 1, 2 or 4.
var wordBytes = [4]int{0, 1, 2, 4}

// kindOf maps the number of significant bits to an index into wordBytes.
var kindOf = [33]uint8{0, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3}

func pack[T any](b []T) []byte {
	w := words(b)
	n := len(w) / size
	head := (n + 3) / 4
	out := make([]byte, size*(head+4*n)+4) // the maximum, and room to write a word behind the last one
	pos := 0
	var last, step [wordsMax]uint32
	for ; len(w) > 0; w = w[n:] {
		kinds := uint32(0)
		at := pos
		pos += head
		for i, v := range w[:n] {
			went := v - last[i]
			off := went - step[i]
			last[i], step[i] = v, went
			if off == 0 { // as for most words
				continue
			}
			zigzag := off<<1 ^ uint32(int32(off)>>31)
			kind := kindOf[bits.Len32(zigzag)]
			binary.LittleEndian.PutUint32(out[pos:], zigzag)
			pos += wordBytes[kind]
			kinds |= uint32(kind) << (2 * i)
		}
		for i := range head {
			out[at+i] = byte(kinds >> (8 * i))
		}
	}
	return slices.Clone(out[:pos])
}

func unpack[T any](src []byte) []T {
	b := make([]T, size)
	w := words(b)
	n := len(w) / size
	head := (n + 3) / 4
	var last, step [wordsMax]uint32
	for ; len(w) > 0; w = w[n:] {
		kinds := src[:head]
		src = src[head:]
		for i := range w[:n] {
			bytes := wordBytes[kinds[i/4]>>(i%4*2)&3]
			zigzag := uint32(0)
			for k := range bytes {
				zigzag |= uint32(src[k]) << (8 * k)
			}
			src = src[bytes:]
			step[i] += zigzag>>1 ^ -(zigzag & 1)
			last[i] += step[i]
			w[i] = last[i]
		}
	}
	return b
}
